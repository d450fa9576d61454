package spool

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/broker"
)

// Log has the messages of one source. Fetch, Commit and State are those of broker.Consumer. Another goroutine may call
// Wait, Add, Filters and SetFilters.
type Log struct {
	store          *Store
	stream         jetstream.Stream
	tenant, prefix string
	writer         int64
	log            *slog.Logger
	stored         func(messages int)
	filters        []string

	ctx          context.Context // its cause says why the log has stopped
	stop         context.CancelCauseFunc
	running      sync.WaitGroup
	work, purges chan struct{} // wake the two goroutines

	mu      sync.Mutex
	changed chan struct{} // closed and replaced when a waiting caller may continue
	state                 // as the next record will have it
	head    uint64        // the sequence of the last record
	saved   int64         // committed, as that record has it
	floor   uint64        // records before this sequence are not needed
	full    bool
	// The errors of the latest write, read and check of the disks.
	writeErr, readErr, spaceErr error
	accounted                   int64 // what the Store counts for this log

	queue    []broker.Message // added, and not in a batch yet
	writing  *batch           // admitted, and not stored completely
	unstored int              // the footprint of both

	reader
}

// Open opens the log of a source, and stops all earlier writers. The log calls stored with the number of added messages
// that have become durable, in order, before Fetch can return them.
func (s *Store) Open(ctx context.Context, tenant, id string, log *slog.Logger, stored func(int)) (*Log, error) {
	l := &Log{
		store: s, tenant: tenant, prefix: s.prefix(tenant, id), writer: rand.Int64(), log: log, stored: stored,
		work: make(chan struct{}, 1), purges: make(chan struct{}, 1), changed: make(chan struct{}),
	}
	if err := s.do(ctx, l.load); err != nil {
		return nil, err
	}
	l.saved, l.offset, l.returned = l.committed, l.committed, l.committed
	l.ctx, l.stop = context.WithCancelCause(context.Background())
	l.update(l.releaseLocked)
	l.running.Go(l.write)
	l.running.Go(l.purge)
	return l, nil
}

// load reads the state, and appends a record with it, which fails the next write of any other writer.
func (l *Log) load(ctx context.Context) (err error) {
	if l.stream, err = l.store.create(ctx); err != nil {
		return err
	}
	for err = errReplaced; errors.Is(err, errReplaced); {
		err = l.claim(ctx)
	}
	if err != nil {
		return err
	}
	m, err := last(ctx, l.stream, l.prefix+filtersToken)
	if err == nil && m.Sequence > 0 {
		l.filters, err = decodeFilters(m.Data)
	}
	return err
}

func (l *Log) claim(ctx context.Context) error {
	m, err := last(ctx, l.stream, l.prefix+recordsToken)
	var r record
	if err == nil && m.Sequence > 0 {
		r, err = decodeRecord(m.Data)
	}
	if err != nil {
		return err
	}
	l.state, l.head = r.state, m.Sequence
	seq, err := l.publish(ctx, l.head, (&record{writer: l.writer, state: l.state}).encode())
	if err == nil {
		l.head = seq
	} else if transient(err) || fatal(err) {
		return err
	}
	return nil // a full spool must be read; of two writers, the one that finds space first stops the other
}

// Filters returns what SetFilters has last stored for the source.
func (l *Log) Filters() []string { return l.filters }

// SetFilters stores the topic filters that the source's session has at the broker.
func (l *Log) SetFilters(ctx context.Context, filters []string) error {
	subject := l.prefix + filtersToken
	err := l.store.do(ctx, func(ctx context.Context) error {
		if _, err := l.store.js.PublishMsg(ctx, &nats.Msg{Subject: subject, Data: encodeFilters(filters)}); err != nil {
			return err
		}
		return l.stream.Purge(ctx, jetstream.WithPurgeSubject(subject), jetstream.WithPurgeKeep(1))
	})
	if err == nil {
		l.filters = filters
	}
	return err
}

// State implements broker.Consumer.
func (l *Log) State() broker.State {
	l.mu.Lock()
	defer l.mu.Unlock()
	return broker.State{
		Err: cmp.Or(context.Cause(l.ctx), l.writeErr, l.readErr, l.spaceErr), Unfetched: l.next - l.offset,
		SpoolBytes: l.written - l.freed, SpoolFull: l.full,
	}
}

// Done is closed when the log has failed permanently, or is closed.
func (l *Log) Done() <-chan struct{} { return l.ctx.Done() }

// Close discards the messages that are not stored yet. It can be called again.
func (l *Log) Close() {
	l.fail(errClosed)
	l.running.Wait()
	l.update(func() {})
}

func (l *Log) fail(err error) { l.stop(l.store.unavailable(err)) }

// update calls change under the lock, and passes on its effects.
func (l *Log) update(change func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	change()
	bytes := l.written - l.freed
	if l.writing != nil {
		bytes += l.writing.bytes
	}
	if l.ctx.Err() != nil {
		bytes = 0
	}
	l.store.account(l.tenant, bytes-l.accounted)
	l.accounted = bytes
	close(l.changed)
	l.changed = make(chan struct{})
}

// await waits until ready, which it calls under the lock, returns true.
func (l *Log) await(ctx context.Context, ready func() bool) error {
	for l.ctx.Err() == nil {
		l.mu.Lock()
		ok, changed := ready(), l.changed
		l.mu.Unlock()
		if ok {
			return nil
		}
		select {
		case <-changed:
		case <-l.ctx.Done():
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return context.Cause(l.ctx)
}

// retry calls f until its outcome is known, or ctx is done. Meanwhile it keeps the error in problem, a field of l. It
// stops the log after a fatal error.
func (l *Log) retry(ctx context.Context, problem *error, f func(context.Context) error) error {
	for timeout := attemptTimeout; ; timeout = min(timeout+attemptTimeout, maxAttemptTimeout) {
		attempt, cancel := context.WithTimeout(ctx, timeout)
		err := f(attempt)
		if errors.Is(err, jetstream.ErrNoStreamResponse) { // it has no leader, or was deleted
			if _, infoErr := l.store.js.Stream(attempt, StreamName(l.store.cfg.Zone)); fatal(infoErr) {
				err = infoErr
			}
		}
		cancel()
		if fatal(err) {
			l.fail(err)
		}
		if err == nil || ctx.Err() != nil {
			return err
		}
		l.update(func() { *problem = l.store.unavailable(err) })
		if !transient(err) || !tasks.Sleep(ctx, retryInterval) {
			return err
		}
	}
}

// purgeInterval is the least time between two purges of a log. A purge holds up the writes of all logs.
const purgeInterval = 500 * time.Millisecond

// purge deletes the records below the floor, except for the last one.
func (l *Log) purge() {
	purged := uint64(1) // to JetStream, 1 would mean all
	for tasks.Await(l.ctx, l.purges) {
		l.mu.Lock()
		below := min(l.floor, l.head)
		l.mu.Unlock()
		if below <= purged {
			continue
		}
		ctx, cancel := context.WithTimeout(l.ctx, maxAttemptTimeout)
		err := l.stream.Purge(ctx, jetstream.WithPurgeSubject(l.prefix+recordsToken), jetstream.WithPurgeSequence(below))
		cancel()
		if err == nil {
			purged = below
		} else {
			l.log.Debug("cannot purge the spool", "err", err)
			tasks.Notify(l.purges)
		}
		tasks.Sleep(l.ctx, purgeInterval)
	}
}
