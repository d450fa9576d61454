package asyncq

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/sync/errgroup"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/zonesched/async"
)

// The leader reads the stream by sequence, without a consumer. A consumer could hold calls back only as unacknowledged
// deliveries, and the server rewrites and scans all of those whenever one changes.

const (
	// pollInterval is how soon a leader finds a call whose notification was lost.
	// idlePollInterval replaces it while the stream is empty.
	pollInterval, idlePollInterval = 250 * time.Millisecond, time.Second
	// A batch covers up to batchSpan sequences, which batchReaders read concurrently.
	batchSpan, batchReaders = 256, 16
	// previewSpan is how many of the newest inherited sequences are read ahead of their turn.
	previewSpan = 32 * batchSpan
	// maxRescanInterval limits the backoff between scans that look for unlisted calls.
	maxRescanInterval = 10 * time.Minute
)

// span is the sequences from next to last that are still to be read.
type span struct{ next, last uint64 }

func (s span) empty() bool { return s.next > s.last }

// cursor is a span that is read in batches.
type cursor struct {
	span
	// batch is at the start of the span. It stays after an error, so that the next attempt reads only what is missing.
	batch   []part
	batchAt time.Time
}

func newCursor(first, last uint64) cursor { return cursor{span: span{first, last}} }

// part is one reader's share of a batch.
type part struct {
	span
	found []*async.Message
}

// reader lists the stream during one term.
type reader struct {
	*Queue
	step func(*async.Event) (known int)
	// inherited is the part that earlier leaders may have seen, and tail the rest. They are read in turns, so that a
	// large backlog does not delay new calls.
	inherited, tail cursor
	// previewed counts the sequences at the end of inherited that were read ahead. Calls of a failover are among them.
	previewed uint64

	started        bool
	rescanAt       time.Time
	rescanInterval time.Duration
}

// Read lists the calls in the stream, and then each new one, until ctx is done. step gives the core an event, and
// returns how many calls it knows afterwards. Read retries after errors.
func (q *Queue) Read(ctx context.Context, step func(*async.Event) (known int)) {
	r := &reader{Queue: q, step: step, inherited: newCursor(1, 0), tail: newCursor(1, 0)}
	var announced atomic.Uint64
	notified := make(chan struct{}, 1)
	if sub, err := q.js.Conn().Subscribe(q.notificationSubject(), func(m *nats.Msg) {
		seq, _ := strconv.ParseUint(string(m.Data), 10, 64) // 0 if it is invalid
		announced.Store(max(announced.Load(), seq))
		tasks.Notify(notified)
	}); err == nil { // both fail only if the connection is closed
		defer func() { _ = sub.Unsubscribe() }()
	}
	var polling sync.WaitGroup
	defer polling.Wait()
	polled, pollDue := make(chan *pollResult, 1), time.NewTimer(0)
	defer pollDue.Stop()
	for {
		var err error
		select {
		case <-notified:
		case <-pollDue.C: // in the background, since a busy server replies to it last
			p := &pollResult{known: step(&async.Event{Kind: async.EvTick}), next: r.tail.next, complete: r.inherited.empty()}
			polling.Go(func() { p.info, p.err = q.info(ctx); polled <- p })
		case p := <-polled:
			if pollDue.Reset(pollInterval); p.err == nil {
				if r.apply(p); p.known == 0 && p.info.State.Msgs == 0 {
					pollDue.Reset(idlePollInterval)
				}
			}
			err = p.err
		case <-ctx.Done():
			return
		}
		if r.started {
			r.tail.last = max(r.tail.last, announced.Swap(0))
			err = errors.Join(err, r.read(ctx, &r.tail, &async.Event{}), r.readInherited(ctx))
		}
		if err != nil && ctx.Err() == nil { // the next poll continues
			q.unreachable.Do(func() {
				q.log.Warn("cannot read the asynchronous queue; retrying", "zone", q.cfg.Zone, "err", err)
			})
		} else if !r.tail.empty() || !r.inherited.empty() {
			tasks.Notify(notified)
		}
	}
}

func (q *Queue) notificationSubject() string { return wire.SubjectLeader(q.cfg.Zone, "queued") }

// pollResult is the state of the stream, and what the reader had listed before it asked for that.
type pollResult struct {
	info     *jetstream.StreamInfo
	err      error
	known    int
	next     uint64 // of the tail
	complete bool   // no inherited part was left
}

// info also updates what the queue knows of the server's clock and of the stream.
func (q *Queue) info(ctx context.Context) (*jetstream.StreamInfo, error) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	info, err := q.stream.Info(ctx)
	if err == nil {
		q.clock.Store(&serverClock{info.TimeStamp, time.Now()})
		q.stable.Store(q.stable.Load().extend(time.Now(), info))
		q.window.setMean(int(info.State.Bytes / max(info.State.Msgs, 1)))
	}
	return info, err
}

// apply finds the end of the stream. It scans the stream again if that has calls which the core does not know: a server
// that has just been elected can miss some, and an ID can be queued twice.
func (r *reader) apply(p *pollResult) {
	now, s := time.Now(), &p.info.State
	first := max(s.FirstSeq, 1)
	switch {
	case !r.started || s.LastSeq+1 < p.next: // or the stream was created again
		r.started, r.inherited, r.tail = true, newCursor(first, s.LastSeq), newCursor(s.LastSeq+1, s.LastSeq)
		if r.inherited.empty() {
			r.step(&async.Event{Kind: async.EvScanned})
		}
	case !p.complete:
	case s.Msgs <= uint64(p.known)+s.LastSeq+1-p.next:
		r.rescanInterval = 0
	case !now.Before(r.rescanAt):
		r.rescanInterval = min(max(2*r.rescanInterval, time.Second), maxRescanInterval)
		r.inherited, r.rescanAt = newCursor(first, p.next-1), now.Add(r.rescanInterval)
	}
	r.tail.last = max(r.tail.last, s.LastSeq)
}

// readInherited lists the oldest batch that is left, and previews the newest.
func (r *reader) readInherited(ctx context.Context) error {
	s := &r.inherited
	if s.empty() {
		return nil
	}
	switch err := r.read(ctx, s, &async.Event{Inherited: true}); {
	case err != nil:
		return err
	case s.empty():
		r.step(&async.Event{Kind: async.EvScanned})
	case r.previewed < previewSpan && s.next+batchSpan+r.previewed <= s.last:
		last, size := s.last-r.previewed, r.batchSize()
		r.previewed += size
		return r.read(ctx, new(newCursor(last-size+1, last)), &async.Event{Inherited: true, Preview: true})
	}
	return nil
}

// batchSize keeps a batch of large calls short, since its calls, the polls and the other cursor wait for its end.
func (r *reader) batchSize() uint64 {
	_, fit := r.window.estimate()
	return uint64(min(fit, batchSpan))
}

// read lists the next batch of a cursor, as ev.
func (r *reader) read(ctx context.Context, c *cursor, ev *async.Event) error {
	if c.empty() {
		return nil
	}
	if c.batch == nil || time.Since(c.batchAt) > r.cfg.Keep/4 { // an old one may have canceled calls without a record
		c.batch, c.batchAt = split(c.next, min(c.last-c.next+1, r.batchSize())), time.Now()
	}
	var readers errgroup.Group
	for i := range c.batch {
		readers.Go(func() error { return r.readPart(ctx, &c.batch[i], c.last) })
	}
	if err := readers.Wait(); err != nil {
		return fmt.Errorf("asyncq read: %w", err)
	}
	for _, p := range c.batch {
		ev.Messages, c.next = append(ev.Messages, p.found...), p.next
	}
	ev.Kind, c.batch = async.EvQueued, nil
	r.step(ev)
	return nil
}

// split divides size sequences among the readers.
func split(first, size uint64) []part {
	n := min(size, batchReaders)
	parts := make([]part, n)
	for i := range n {
		parts[i].span = span{first + size*i/n, first + size*(i+1)/n - 1}
	}
	return parts
}

// readPart reads the rest of a part. It moves p.next beyond the part, and over the gap that follows it up to end.
func (r *reader) readPart(ctx context.Context, p *part, end uint64) error {
	for !p.empty() {
		raw, err := r.fetch(ctx, 0, r.bySeq(p.next, jetstream.WithGetMsgSubject(subjects(r.cfg.Zone))))
		switch {
		case err != nil:
			return err
		case raw == nil:
			p.next = end + 1
		case raw.Sequence > p.last:
			p.next = min(raw.Sequence, end+1)
		default:
			m, err := r.decode(raw)
			if err != nil { // Load handles it
				m = &async.Message{Seq: raw.Sequence, Call: &api.Invocation{ID: idOf(raw.Subject)}, Accepted: time.Now()}
			}
			p.found, p.next = append(p.found, m), raw.Sequence+1
		}
	}
	return nil
}
