package asyncq

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/zonesched/async"
)

// serverClock is a time of the server, on which all leaders agree, and the local time when it was read. Neither clock
// needs to be right.
type serverClock struct{ server, local time.Time }

func (c *serverClock) toLocal(t time.Time) time.Time  { return c.local.Add(t.Sub(c.server)) }
func (c *serverClock) toServer(t time.Time) time.Time { return c.server.Add(t.Sub(c.local)) }

func idOf(subject string) string { return subject[strings.LastIndexByte(subject, '.')+1:] }

func (q *Queue) decode(raw *jetstream.RawStreamMsg) (*async.Message, error) {
	inv, err := wire.DecodeStored(raw.Data)
	if err != nil {
		return nil, err
	}
	if inv.Qualifier != "" { // 0.2.0 has stored the version in the name
		inv.Function, _, _ = strings.Cut(inv.Function, "@")
	}
	m := &async.Message{Seq: raw.Sequence, Call: inv, ReadAt: time.Now(), Bytes: len(raw.Data)}
	m.Accepted = m.ReadAt.Add(-max(m.ReadAt.Sub(q.clock.Load().toLocal(raw.Time)), 0))
	m.Depth, _ = strconv.Atoi(raw.Header.Get(depthHeader)) // 0 without the header
	m.Call.Depth = m.Depth
	return m, nil
}

// Load carries out async.ActLoad. The event has its own copy of the call.
func (q *Queue) Load(ctx context.Context, a *async.Action) *async.Event {
	ev := &async.Event{Kind: async.EvLoaded, Op: a.Op}
	for _, filter := range a.Filters {
		if ev.Cancellation, ev.Err = q.loadCancellation(ctx, filter); ev.Err != nil {
			return ev
		}
		if ev.Cancellation != nil {
			break
		}
	}
	if a.Peek && a.Bytes > smallRead {
		if ev.Skipped = q.untouched(ctx, a.Tenant, a.Op.ID); ev.Skipped {
			return ev
		}
	}
	if m := a.Message; m != nil && !m.ReadAt.IsZero() {
		ev.Message = new(*m)
		ev.Message.Call = new(*m.Call)
	} else if ev.Message, ev.Err = q.loadMessage(ctx, a); ev.Message == nil {
		return ev
	}
	inv := ev.Message.Call
	if ev.Record, ev.Err = q.record(ctx, inv.Tenant, inv.ID); ev.Err == nil && a.WithBackoff {
		ev.Backoff, ev.Err = q.loadBackoff(ctx, inv)
	}
	if ev.Err == nil && a.WithGroup {
		ev.GroupPending, ev.GroupFailure, ev.Err = q.checkGroup(ctx, inv)
	}
	return ev
}

// untouched reports whether a call certainly has neither a record nor a backoff.
func (q *Queue) untouched(ctx context.Context, tenant, id string) bool {
	for _, key := range [...]string{recordKey(tenant, id), backoffKey(&api.Invocation{Tenant: tenant, ID: id})} {
		if _, err := q.records.Get(ctx, key); !errors.Is(err, jetstream.ErrKeyNotFound) {
			return false
		}
	}
	return true
}

// loadMessage returns nil if the call has left the stream. It removes one that is corrupt. One of a newer version
// stays, for a scheduler that can read it.
func (q *Queue) loadMessage(ctx context.Context, a *async.Action) (*async.Message, error) {
	raw, err := q.getCall(ctx, a.Seq, a.Op.ID, a.Bytes)
	if raw == nil {
		return nil, err
	}
	m, err := q.decode(raw)
	if err != nil && !errors.Is(err, wire.ErrVersion) {
		q.log.Error("unreadable asynchronous call removed", "subject", raw.Subject, "err", err)
		return nil, q.stream.DeleteMsg(ctx, a.Seq)
	}
	return m, err
}

// Save carries out async.ActSave.
func (q *Queue) Save(ctx context.Context, a *async.Action) *async.Event {
	ev, inv := &async.Event{Kind: async.EvSaved, Op: a.Op}, a.Message.Call
	final, written := a.Backoff.Retries == 0, false
	if !final {
		written, ev.Err = q.storeBackoff(ctx, inv, a.Backoff)
	} else if written, ev.Err = q.createRecord(ctx, inv.Tenant, inv.ID, a.Response); written {
		ev.Record = async.Record{Response: a.Response, Written: time.Now()}
	} else if ev.Err == nil {
		if ev.Record, ev.Err = q.record(ctx, inv.Tenant, inv.ID); ev.Err == nil && ev.Record.Response == nil {
			ev.Err = fmt.Errorf("%w: the result of call %s has just expired", api.ErrUnavailable, inv.ID)
		}
	}
	if written && q.Attempted != nil {
		q.Attempted(inv, a.Response, final)
	}
	return ev
}

// storedBackoff is async.Backoff in the bucket of records. DueMs is by the server's clock.
type storedBackoff struct {
	Retries int   `msgpack:"r"`
	DueMs   int64 `msgpack:"d"`
}

func backoffKey(inv *api.Invocation) string { return recordKey(inv.Tenant, inv.ID) + ".retry" }

// loadBackoff rewrites a backoff that is getting old. If one expires in an outage, the next leader counts from zero.
func (q *Queue) loadBackoff(ctx context.Context, inv *api.Invocation) (async.Backoff, error) {
	e, err := q.records.Get(ctx, backoffKey(inv))
	if errors.Is(err, jetstream.ErrKeyNotFound) {
		return async.Backoff{}, nil
	}
	clock := q.clock.Load()
	if err == nil && time.Since(clock.toLocal(e.Created())) > q.cfg.Keep/8 {
		if _, err = q.records.Update(ctx, e.Key(), e.Value(), e.Revision()); errors.Is(err, jetstream.ErrKeyExists) {
			err = nil // another leader has written it
		}
	}
	if err != nil {
		return async.Backoff{}, unavailable("look up retries of", inv.ID, err)
	}
	var b storedBackoff
	err = wire.Decode(e.Value(), &b)
	rewound := max(time.Until(clock.toLocal(e.Created())), 0) // the server's clock has gone back by at least this
	return async.Backoff{Retries: b.Retries, Due: clock.toLocal(time.UnixMilli(b.DueMs)).Add(-rewound)}, err
}

// storeBackoff writes nothing if another leader has got as far.
func (q *Queue) storeBackoff(ctx context.Context, inv *api.Invocation, b async.Backoff) (written bool, err error) {
	if stored, err := q.loadBackoff(ctx, inv); err != nil || stored.Retries >= b.Retries {
		return false, err
	}
	value, err := wire.Encode(&storedBackoff{b.Retries, q.clock.Load().toServer(b.Due).UnixMilli()})
	if err == nil {
		_, err = retryWrite(ctx, func(ctx context.Context) (uint64, error) {
			return q.records.Put(ctx, backoffKey(inv), value)
		})
	}
	if err != nil {
		return false, unavailable("store retries of", inv.ID, err)
	}
	q.Counters.Retries.Add(1)
	return true, nil
}

// maxDeletes limits concurrent deletions. A server without replicas does them one by one, and each occupies one of the
// few workers of its API while it waits for the disk. More than the round trip needs would only delay other requests.
func maxDeletes(nc *nats.Conn, replicas int) int64 {
	rtt, err := nc.RTT()
	if replicas > 1 || err != nil {
		return maxReads
	}
	return min(1+rtt.Milliseconds(), maxReads)
}

// remove deletes a call and its payload. The payload goes first, so that a crash leaves none without a call.
func (q *Queue) remove(ctx context.Context, m *async.Message) error {
	if m.Call.PayRef != "" {
		if err := q.bodies.Delete(ctx, m.Call.PayRef); err != nil {
			return fmt.Errorf("asyncq remove payload of %s: %w", m.Call.ID, err)
		}
	}
	if q.keepsSeq(m) && q.deleteSeq(ctx, m.Seq) == nil {
		return nil
	}
	raw, err := q.getCall(ctx, m.Seq, m.Call.ID, m.Bytes) // the deletion also fails if the call is gone
	if raw == nil {
		return err
	}
	return q.deleteSeq(ctx, m.Seq)
}

func (q *Queue) deleteSeq(ctx context.Context, seq uint64) error {
	if err := q.deletes.Acquire(ctx, 1); err != nil {
		return err
	}
	defer q.deletes.Release(1)
	return q.stream.DeleteMsg(ctx, seq)
}
