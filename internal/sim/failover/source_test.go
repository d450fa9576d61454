package failover

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/broker"
	"github.com/rubato-faas/rubato/internal/source"
	"github.com/rubato-faas/rubato/internal/source/batch"
)

// The first zone of some runs consumes eventSource. topic_test.go has its broker, and the checks.
var (
	eventSource = &api.EventSource{ID: "abcd1234", Function: "consume"}
	format      = batch.NewFormat(broker.MQTT, eventSource, "a", nil)
)

// hasSource is true for a quarter of the seeds, with one zone and with two.
func hasSource(seed uint64) bool { return seed%8 >= 6 }

const (
	drainTimeout = 2 * time.Second
	reopenDelay  = 100 * time.Millisecond
)

// consumer models the shell of a source, package sourced. It runs the production source.Core and source.Holds.
type consumer struct {
	*scheduler
	source *source.Core // nil until it has subscribed
	holds  *source.Holds
	next   int64 // the offset of its next fetch
	timer  int   // number of the last one
	closed bool
}

// consume starts a consumer, if this scheduler leads the source's zone.
func (s *scheduler) consume() {
	if s.topic != nil && s.zone == s.zones[0] && s.serves && !s.leaving {
		s.consumer = &consumer{scheduler: s}
		s.consumer.open()
	}
}

func (s *scheduler) closeConsumer() {
	if s.consumer != nil {
		s.consumer.closed, s.consumer = true, nil
	}
}

// drainSource starts no further call, waits until the running ones are committed, and closes the consumer.
func (s *scheduler) drainSource(then func()) {
	c, end := s.consumer, s.now.Add(drainTimeout)
	if c == nil || c.source == nil {
		s.closeConsumer()
		then()
		return
	}
	c.post(source.Event{Kind: source.EvPause})
	var poll func()
	poll = func() {
		if !c.closed && !c.source.Idle() && s.now.Before(end) {
			s.in(10*time.Millisecond, poll)
			return
		}
		if !c.closed {
			s.closeConsumer()
		}
		then()
	}
	poll()
}

// later runs f after d, unless the consumer is closed before.
func (c *consumer) later(d time.Duration, f func()) {
	c.in(d, func() {
		if !c.closed {
			f()
		}
	})
}

// request runs f at the broker, even if the consumer is gone by then, and passes on its error. Only a machine that is
// cut off from everything does not reach the broker. Sometimes a reply is lost.
func (c *consumer) request(f func() error, then func(error)) {
	life, reaches := c.life, c.partition == 0 || !c.noEtcd
	c.after(c.latency(), func() {
		err := api.ErrUnavailable
		if reaches {
			if err = f(); c.rng.IntN(200) == 0 {
				err = api.ErrUnavailable
			}
		}
		if c.life == life {
			c.later(c.latency(), func() { then(err) })
		}
	})
}

func (c *consumer) open() {
	c.request(func() error {
		c.topic.owner, c.next = c, c.topic.committed
		return nil
	}, func(err error) {
		if err != nil {
			c.later(reopenDelay, c.open)
			return
		}
		c.note(eventSource.ID, "%s subscribes at offset %d", c.name, c.next)
		c.source = source.New(source.Config{
			BatchSize: 4, BatchBytes: format.MaxBytes(), BufferBytes: 1 << 20, RetryFor: 8 * time.Second,
		})
		c.holds = source.NewHolds(c.now)
		c.releaseLanes()
	})
}

func (c *consumer) post(ev source.Event) {
	if c.closed {
		return
	}
	for _, a := range c.source.Step(c.now, &ev, nil) {
		switch a.Kind {
		case source.ActFetch:
			c.fetch()
		case source.ActCall:
			c.call(a.Batch)
		case source.ActStore:
			c.storeLetter(a.Letter)
		case source.ActCommit:
			c.commit(a.Positions[0].Next, func(err error) { c.post(source.Event{Kind: source.EvCommitted, Err: err}) })
		}
	}
	c.timer++
	if timer, d := c.timer, c.source.Until(c.now, time.Hour); d < time.Hour {
		c.later(d, func() {
			if c.timer == timer {
				c.post(source.Event{Kind: source.EvTimer})
			}
		})
	}
}

// fetch waits for messages. After an error, a new consumer replaces this one.
func (c *consumer) fetch() {
	t := c.topic
	if t.owner == c && c.next == int64(len(t.messages)) {
		c.later(50*time.Millisecond, c.fetch)
		return
	}
	var records []source.Record
	c.request(func() error {
		if t.owner != c {
			return api.ErrUnavailable
		}
		for _, m := range t.messages[c.next:] {
			records = append(records, format.Record(&m.Message))
		}
		c.next = int64(len(t.messages))
		return nil
	}, func(err error) {
		if err != nil {
			c.note(eventSource.ID, "%s cannot fetch", c.name)
			c.drainSource(func() { c.in(reopenDelay, c.reopen) })
			return
		}
		if c.bug == commitsAtFetch {
			c.commit(c.next, func(error) {})
		}
		c.post(source.Event{Kind: source.EvFetched, Records: records})
	})
}

func (s *scheduler) reopen() {
	if s.consumer == nil { // otherwise a new term has begun
		s.consume()
	}
}

// commit moves the position. If the consumer was replaced, the broker may reject that, or accept it late.
func (c *consumer) commit(next int64, then func(error)) {
	c.request(func() error {
		if c.topic.owner != c && c.rng.IntN(2) == 0 {
			return api.ErrUnavailable
		}
		c.commitAt(next)
		return nil
	}, then)
}

// storeLetter writes to the disk. Sometimes that succeeds, but the reply is lost.
func (c *consumer) storeLetter(l *source.Letter) {
	c.later(c.latency(), func() {
		ev := source.Event{Kind: source.EvStored, Letter: l}
		if c.partition == 0 {
			for _, r := range l.Records {
				c.addLetter(r.Offset)
			}
		}
		if c.partition != 0 || c.rng.IntN(10) == 0 {
			ev.Err = api.ErrUnavailable
		}
		c.post(ev)
	})
}

// call runs a batch. The call outlives its consumer.
func (c *consumer) call(b *source.Batch) {
	c.topic.batches++
	inv := &api.Invocation{Tenant: "t", Function: eventSource.Function}
	b.Describe(inv, fmt.Sprintf("b%015d0000000000", c.topic.batches), eventSource)
	inv.Batch = inv.Batch && c.bug != batchMoves
	sent := &sentBatch{at: c.now, by: c.scheduler, epoch: c.core.Epoch(), ledAt: c.ledAt, silences: c.silences}
	for _, r := range b.Records {
		sent.messages = append(sent.messages, c.topic.messages[r.Offset])
	}
	c.named[inv.ID] = &call{
		name: inv.ID, zone: c.zone, fn: inv.Function, began: c.now, batch: sent,
		fails: slices.ContainsFunc(sent.messages, func(m *message) bool { return m.poison }),
	}
	c.note(inv.ID, "%s sends the batch %s with %v", c.name, inv.ID, sent.messages)
	c.in(c.between(0, time.Millisecond), func() {
		c.deliver(&transit{to: c.zone, respond: func(a *wire.Response) {
			ev := source.Event{Kind: source.EvCalled, Batch: b, Result: format.Result(b.Records, a)}
			c.in(0, func() { c.post(ev) })
		}}, inv, false)
	})
}

func (c *consumer) releaseLanes() {
	calls, complete := c.core.Inspect().Unfinished(eventSource.ID), c.KnowsRunning(c.now)
	switch c.bug {
	case releasesAtOnce:
		calls, complete = nil, true
	case ignoresForwarded:
		maps.DeleteFunc(calls, func(_, zone string) bool { return zone != "" })
	}
	lanes, forwarded := c.holds.Update(c.now, calls, complete)
	for _, id := range forwarded {
		c.askAbout(c.world.zone(calls[id]), id)
	}
	if lanes != 0 {
		c.note(eventSource.ID, "%s releases lanes, and knows of %v, complete %v", c.name, calls, complete)
	}
	if c.post(source.Event{Kind: source.EvRelease, Lanes: lanes}); !c.holds.Released() {
		c.later(source.HoldInterval, c.releaseLanes)
	}
}

// askAbout asks another zone whether it still has a call.
func (c *consumer) askAbout(z *zone, id string) {
	replied := false
	reply := func(running bool) {
		switch {
		case replied:
		case c.holds.Replied(id, running):
			c.later(source.ForwardedInterval, func() { c.askAbout(z, id) })
		default:
			c.note(id, "%s no longer waits for %s in zone %s", c.name, id, z.name)
		}
		replied = true
	}
	c.toLeader(z, "query", func(l *scheduler) {
		known := l.callers.Knows(id)
		l.send(&c.process, "reply", func() { reply(known) })
	}, func() { reply(false) })
	c.later(source.ForwardedTimeout, func() { reply(false) })
}
