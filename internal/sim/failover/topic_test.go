package failover

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/broker"
	"github.com/rubato-faas/rubato/zonesched"
)

// topic is the source's broker: a log with a committed position. It also records what has become of its messages.
type topic struct {
	messages  []*message // by offset
	committed int64
	owner     *consumer // that has subscribed last
	batches   int
	runs      []*run // of batches; some have completed
}

type message struct {
	broker.Message
	previous *message // of its key
	poison   bool     // every batch with it fails
	// delivered: a batch with it has started on a node. finished: one has succeeded, or it is a dead letter.
	delivered, finished bool
}

func (m *message) String() string { return fmt.Sprint(m.Topic, "@", m.Offset) }

// sentBatch is what a call of the source has.
type sentBatch struct {
	messages []*message
	at       time.Time
	by       *scheduler
	epoch    api.Epoch           // of its term
	ledAt    time.Time           // when that began
	silences map[string]*silence // of that scheduler, which loses them when it restarts
}

const (
	keys = 3
	// consumed is more time for the source: a key's poison takes 8 s, one message after the other.
	consumed = time.Minute
)

// publish adds messages until the last fault has ended. Poison needs another message's success to become a dead
// letter, and again if it is redelivered. So a further key continues until all of it is committed.
func (w *world) publish() {
	switch t := w.topic; {
	case w.now.Sub(start) < trouble:
		t.add(fmt.Sprint("k", w.rng.IntN(keys)), w.rng.IntN(60) == 0)
		w.after(w.between(0, 200*time.Millisecond), w.publish)
	case slices.ContainsFunc(t.messages[t.committed:], func(m *message) bool { return m.poison }):
		t.add("healthy", false)
		w.after(2*time.Second, w.publish)
	}
}

func (t *topic) add(key string, poison bool) {
	m := &message{Topic: key, Offset: int64(len(t.messages)), poison: poison}
	for _, earlier := range t.messages {
		if earlier.Topic == key {
			m.previous = earlier
		}
	}
	t.messages = append(t.messages, m)
}

func (b *sentBatch) handled() {
	for _, m := range b.messages {
		m.finished = true
	}
}

func (w *world) addLetter(offset int64) {
	m := w.topic.messages[offset]
	w.note(eventSource.ID, "%v is a dead letter", m)
	if m.finished = true; !m.poison || !m.delivered {
		w.violated(eventSource.ID, "%v is a dead letter, but has not failed by itself", m)
	}
}

func (w *world) commitAt(next int64) {
	for t := w.topic; t.committed < next; t.committed++ {
		if m := t.messages[t.committed]; !m.finished {
			w.violated(eventSource.ID, "the position %d passes %v, which is not finished", next, m)
		}
	}
}

// checkConsumed waits until all messages are committed, and so finished.
func (w *world) checkConsumed() {
	t := w.topic
	if t == nil {
		return
	}
	for end := w.now.Add(consumed); w.violation == "" && t.committed < int64(len(t.messages)); w.runFor(time.Second) {
		if w.now.After(end) {
			w.violated(eventSource.ID, "%v is not committed, %v after the last fault", t.messages[t.committed], consumed)
		}
	}
}

// checkBatch is called when a batch starts on a node.
func (w *world) checkBatch(b *sentBatch, r *run) {
	for _, m := range b.messages {
		if m.delivered = true; m.previous != nil && !m.previous.delivered {
			w.violated(eventSource.ID, "%v overtakes %v", m, m.previous)
		}
	}
	t := w.topic
	t.runs = slices.DeleteFunc(t.runs, func(e *run) bool { return !e.on.up || e.on.running[e.id] != e })
	for _, e := range t.runs {
		other := w.named[e.id].batch
		if b.sharesKey(other) && !w.mayOverlap(e, r) {
			w.violated(eventSource.ID, "%s with %v starts on %s, while %s with %v runs on %s", r.id, b.messages,
				r.on.name, e.id, other.messages, e.on.name)
		}
	}
	t.runs = append(t.runs, r)
}

func (b *sentBatch) sharesKey(other *sentBatch) bool {
	return slices.ContainsFunc(b.messages, func(m *message) bool {
		return slices.ContainsFunc(other.messages, func(o *message) bool { return o.Topic == m.Topic })
	})
}

// mayOverlap reports whether two batches of a key may run concurrently. The later one, by term and then by time, must
// wait for the earlier one, unless its leader cannot know of it:
//   - The earlier one's node was silent for so long that it counts as lost.
//   - The earlier one is in another zone, and that zone's leader or the link to it has failed.
func (w *world) mayOverlap(r, other *run) bool {
	earlier, later := w.named[r.id].batch, w.named[other.id].batch
	if cmp.Or(earlier.epoch.Compare(later.epoch), earlier.at.Compare(later.at)) > 0 {
		r, earlier, later = other, later, earlier
	}
	s, since := later.by, earlier.at
	if earlier.epoch != later.epoch && later.ledAt.Before(since) { // a leader that does not know that it was replaced
		since = later.ledAt
	}
	if r.on.zone == s.zone {
		return s.hasLost(later.silences[r.on.name], r.on, since)
	}
	for _, l := range r.on.zone.schedulers {
		if l.leads() && l.ledAt.Before(since) && !l.failedSince(since) {
			return s.cutSince(since) || s.onAt.After(since) || l.hasLost(l.silences[r.on.name], r.on, since)
		}
	}
	return true
}

// silence is when a scheduler has had no reports of a node. Those for an earlier leader than itself do not count.
type silence struct {
	since time.Time // the last report
	ended time.Time // the first report, or the last one that came after the node's timeout
}

var nodeTimeout = zonesched.DefaultConfig().NodeTimeout

func (s *scheduler) noteSilence(hb *wire.Heartbeat) {
	if hb.Epoch.Compare(s.core.Epoch()) < 0 {
		return
	}
	q := s.silences[hb.Node]
	if q == nil || s.now.Sub(q.since) >= nodeTimeout {
		q = &silence{ended: s.now}
		s.silences[hb.Node] = q
	}
	q.since = s.now
}

// hasLost reports whether a node was silent at some time after t, because it or the scheduler had a fault.
func (s *scheduler) hasLost(q *silence, n *node, t time.Time) bool {
	before := t.Add(-nodeTimeout)
	return (q == nil || q.ended.After(t) || s.now.Sub(q.since) >= nodeTimeout) &&
		(n.failedSince(before) || s.cutSince(before) || s.paused || s.onAt.After(before))
}
