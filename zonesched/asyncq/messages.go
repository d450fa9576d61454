package asyncq

import (
	"context"
	"errors"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/rubato-faas/rubato/internal/base/stall"
	"github.com/rubato-faas/rubato/zonesched/async"
)

const (
	// maxReads limits the concurrent reads of calls. Further ones wait: the server disconnects a client for which it
	// has to buffer too much.
	maxReads = 64
	// seqTTL is how long after a read a sequence certainly means the same call. A stream that is created again reuses
	// its sequences.
	seqTTL = 5 * time.Second
)

// request asks the server for one message of the stream.
type request func(context.Context) (*jetstream.RawStreamMsg, error)

func (q *Queue) bySeq(seq uint64, opts ...jetstream.GetMsgOpt) request {
	return func(ctx context.Context) (*jetstream.RawStreamMsg, error) { return q.stream.GetMsg(ctx, seq, opts...) }
}

func (q *Queue) byID(tenant, id string) request {
	return func(ctx context.Context) (*jetstream.RawStreamMsg, error) {
		return q.stream.GetLastMsgForSubject(ctx, q.subject("*", tenant, id))
	}
}

// fetch is the only way to read a message. It returns nil if there is none. bytes is its size, or 0 if that is unknown.
func (q *Queue) fetch(ctx context.Context, bytes int, get request) (*jetstream.RawStreamMsg, error) {
	f, err := q.window.acquire(ctx, bytes)
	if err != nil {
		return nil, err
	}
	delivered := 0
	defer func() { q.window.release(f, delivered) }()
	if err := q.reads.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer q.reads.Release(1)
	raw, err := get(ctx)
	if errors.Is(err, jetstream.ErrMsgNotFound) {
		return nil, nil
	}
	if err == nil {
		delivered = len(raw.Data)
		stall.Progress(ctx)
	}
	return raw, err
}

// getCall returns the message at seq if it is that of the call id, or nil.
func (q *Queue) getCall(ctx context.Context, seq uint64, id string, bytes int) (*jetstream.RawStreamMsg, error) {
	raw, err := q.fetch(ctx, bytes, q.bySeq(seq))
	if raw == nil || idOf(raw.Subject) != id {
		return nil, err
	}
	return raw, nil
}

// has reports whether a call is in the stream. Callers poll for that, so large messages are counted instead of read.
// Only a read proves that one is missing: a replica may reply to the count.
func (q *Queue) has(ctx context.Context, tenant, id string) (bool, error) {
	if bytes, _ := q.window.estimate(); bytes > smallRead {
		info, err := q.stream.Info(ctx, jetstream.WithSubjectFilter(q.subject("*", tenant, id)))
		if err != nil || len(info.State.Subjects) > 0 {
			return err == nil, err
		}
	}
	raw, err := q.fetch(ctx, smallRead, q.byID(tenant, id))
	return raw != nil, err
}

// stablePeriod is a time in which the leader's polls have shown that the stream was not created again.
type stablePeriod struct {
	from, to time.Time
	created  time.Time // by the server's clock
	lastSeq  uint64
}

// extend returns the period after one more poll. p may be nil.
func (p *stablePeriod) extend(now time.Time, info *jetstream.StreamInfo) *stablePeriod {
	next := &stablePeriod{now, now, info.Created, info.State.LastSeq}
	if p != nil && now.Sub(p.to) < seqTTL && p.created.Equal(next.created) && p.lastSeq <= next.lastSeq {
		next.from = p.from
	}
	return next
}

// keepsSeq reports whether no other call can have the sequence of m.
func (q *Queue) keepsSeq(m *async.Message) bool {
	p := q.stable.Load()
	return time.Since(m.ReadAt) < seqTTL || p != nil && m.ReadAt.After(p.from) && time.Since(p.to) < seqTTL
}
