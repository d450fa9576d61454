package asyncq

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/callid"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/objectstore/deadletter"
	"github.com/rubato-faas/rubato/internal/objectstore/memstore"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/zonesched/async"
	"github.com/rubato-faas/rubato/zonesched/followup"
)

// drained waits for an empty queue, and returns the dead letters.
func (b *bed) drained() []deadletter.Letter {
	b.t.Helper()
	polltest.Until(b.t, "the queue is empty", func() bool {
		n, err := b.q.Pending(b.ctx)
		return n == 0 && err == nil
	})
	letters, _, err := b.q.Letters.List(b.ctx, deadletter.Filter{Tenant: "t"}, "", 100)
	b.must(err)
	return letters
}

func (b *bed) acceptLarge(id string, payload []byte) {
	inv := call(id)
	inv.Payload, inv.PayRef = nil, objectstore.BodyKey("t", id)
	store := b.q.bodies
	if f, ok := store.(faultyStore); ok {
		store = f.Store
	}
	_, err := store.Put(b.ctx, inv.PayRef, bytes.NewReader(payload))
	b.must(errors.Join(err, b.q.Accept(b.ctx, inv)))
}

func recordOf(t *testing.T, inv *api.Invocation) (r followup.Record) {
	t.Helper()
	if err := json.Unmarshal(inv.Payload, &r); err != nil {
		t.Fatal(err)
	}
	return r
}

var boom = wire.Response{Code: api.CodeFunction, Message: "boom", Result: []byte(`{"errorMessage":"boom"}`)}

func TestRetriesThenDestinationAndDeadLetter(t *testing.T) {
	t.Parallel()
	// The delay outlasts the retention of records.
	p := policies{"f": {Retries: 1, RetryDelayMs: 2500, OnFailure: "g"}, "g": {}}
	c := newBed(t, func(c *Config) { c.Keep, c.MaxRunning = 2*time.Second, 1 }).lead(p)
	c.accept("i1")
	began := time.Now()
	first := c.run("f", boom)
	other := call("other") // the backoff holds no place
	other.Function = "g"
	c.must(c.q.Accept(c.ctx, other))
	c.run("g", wire.Response{})
	if _, pending, err := c.result("i1"); !pending {
		t.Errorf("not pending during its backoff: %v", err)
	}
	polltest.Until(t, "the first backoff would have expired", func() bool { return time.Since(began) > 2*time.Second })
	c.stop()
	c = c.lead(p) // it neither repeats the failed attempt, nor starts the retry early
	second := c.run("f", boom)
	if first.ID != "i1" || second.ID == "i1" || string(second.Payload) != "p" ||
		time.Since(began) < 2450*time.Millisecond {
		t.Errorf("attempts %+v and %+v, after %v", first, second, time.Since(began))
	}
	r := recordOf(t, c.run("g", wire.Response{}))
	if a, _, err := c.result("i1"); a == nil || a.Message != "boom" {
		t.Errorf("final result %+v, %v", a, err)
	}
	if x := r.RequestContext; x.RequestID != "i1" || x.InvokeCount != 2 || x.Condition != "RetriesExhausted" ||
		string(r.RequestPayload) != `"p"` || !bytes.Equal(r.ResponsePayload, boom.Result) {
		t.Errorf("record %s", r.Encode())
	}
	if l := c.drained(); len(l) != 1 || l[0].ID != "i1" || l[0].Attempts != 2 || l[0].Reason != "boom" {
		t.Errorf("dead letters %+v", l)
	}
}

func TestCancelDuringBackoff(t *testing.T) {
	t.Parallel()
	c := newBed(t, nil).lead(policies{"f": {Retries: 1, RetryDelayMs: 3_600_000, OnFailure: "f"}})
	c.accept("i1")
	c.run("f", boom)
	c.must(c.q.Cancel(c.ctx, "t", "i1", &wire.Response{ID: "i1", Code: api.CodeCanceled}))
	if l := c.drained(); len(l) != 0 {
		t.Errorf("dead letters %+v", l)
	}
}

func TestMaxAge(t *testing.T) {
	t.Parallel()
	b := newBed(t, nil)
	b.accept("i1")
	c := b.lead(policies{"f": {MaxAgeMs: 1, OnFailure: "g"}, "g": {}}, func(s *async.Settings) {
		if s.Async.MaxAgeMs > 0 {
			s.MaxRunning = new(0)
		}
	})
	if r := recordOf(t, c.run("g", wire.Response{})); r.RequestContext.Condition != "EventAgeExceeded" {
		t.Errorf("record %s", r.Encode())
	}
	if l := c.drained(); len(l) != 1 || l[0].Attempts != 0 || l[0].Code != api.CodeDeadline {
		t.Errorf("dead letters %+v", l)
	}
}

func TestCycleEndsInADeadLetter(t *testing.T) {
	t.Parallel()
	c := newBed(t, nil).lead(policies{"f": {OnSuccess: "f"}})
	c.accept("i1")
	for range followup.MaxDepth + 1 {
		c.run("f", wire.Response{})
	}
	if l := c.drained(); len(l) != 1 || !strings.Contains(l[0].Reason, "exceeds 16 destinations") {
		t.Errorf("dead letters %+v", l)
	}
}

// A destination that cannot be called leaves a dead letter, and the queue drains.
func TestDestinationThatCannotBeCalled(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		change                        func(*Config)
		destination, function, reason string
		a                             wire.Response
	}{
		"missing": {func(*Config) {}, "gone", "gone", "no function gone", wire.Response{}},
		"queue and quota full": {
			func(c *Config) { c.MaxPending, c.DeadLetters.MaxCount = 1, 0 }, "g", "g", "queue is full", wire.Response{},
		},
		"result expired": {func(*Config) {}, "g", "f", "expired", wire.Response{ResultRef: "t/t/b/gone"}},
		"handoffs full": {
			func(c *Config) { c.DeadLetters.MaxHandoffBytes = 1 }, "g", "f", "quota",
			wire.Response{Result: []byte("\xff\xff")},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newBed(t, tc.change)
			b.q.cfg.Keep = 0 // shortens only the wait for capacity
			c := b.lead(policies{"f": {OnSuccess: tc.destination}, "g": {}})
			c.accept("i1")
			c.run("f", tc.a)
			l := c.drained()
			if len(l) != 1 || l[0].Function != tc.function || !strings.Contains(l[0].Reason, tc.reason) {
				t.Errorf("dead letters %+v", l)
			}
		})
	}
}

// crash lets a leader do a number of writes, and fails all further ones.
type crash struct{ left atomic.Int64 }

func (c *crash) write() error {
	if c.left.Add(-1) < 0 {
		return nats.ErrConnectionClosed
	}
	return nil
}

type faultyStore struct {
	objectstore.Store
	*crash
}

func (f faultyStore) Create(ctx context.Context, key string, r io.Reader) (objectstore.Info, error) {
	if err := f.write(); err != nil {
		return objectstore.Info{}, err
	}
	return f.Store.Create(ctx, key, r)
}

func (f faultyStore) Delete(ctx context.Context, key string) error {
	if err := f.write(); err != nil {
		return err
	}
	return f.Store.Delete(ctx, key)
}

// faultyStream also has no duplicate window, as after two minutes.
type faultyStream struct {
	jetstream.JetStream
	*crash
}

func (f faultyStream) PublishMsg(
	ctx context.Context, m *nats.Msg, _ ...jetstream.PublishOpt,
) (*jetstream.PubAck, error) {
	if err := f.write(); err != nil {
		return nil, err
	}
	return f.JetStream.PublishMsg(ctx, m)
}

// faultyQueue fails to delete messages.
type faultyQueue struct {
	jetstream.Stream
	*crash
}

func (f faultyQueue) DeleteMsg(ctx context.Context, seq uint64) error {
	if err := f.write(); err != nil {
		return err
	}
	return f.Stream.DeleteMsg(ctx, seq)
}

// After the record come six writes: two handoffs, the destination's call, the dead letter, and the removals of the
// payload and of the call. The leader crashes before each of them.
func TestCrashAfterTheRecord(t *testing.T) {
	t.Parallel()
	request, response := bytes.Repeat([]byte("q"), api.InlineBytes+1), bytes.Repeat([]byte("r"), api.InlineBytes+1)
	var fault crash
	b, p, results := newBed(t, nil), policies{"f": {OnFailure: "g"}, "g": {}}, memstore.New(1<<20)
	q := b.q
	q.js, q.bodies, q.stream = faultyStream{q.js, &fault}, faultyStore{q.bodies, &fault}, faultyQueue{q.stream, &fault}
	q.Letters = deadletter.New(q.cfg.DeadLetters, "z", q.bodies)
	_, err := results.Put(b.ctx, "result", bytes.NewReader(response))
	b.must(err)
	stored := func(id string) *async.Message {
		raw, err := q.stream.GetLastMsgForSubject(b.ctx, q.subject("*", "t", id))
		b.must(err)
		m, err := q.decode(raw)
		b.must(err)
		return m
	}
	finish := func(m *async.Message, a *wire.Response) error {
		_, err := q.createRecord(b.ctx, "t", m.Call.ID, a)
		b.must(err)
		facts := followup.Call{ID: m.Call.ID, Policy: p[m.Call.Function]}
		return q.Finish(b.ctx, &async.Action{
			Message: m, Response: a, FollowUp: &async.FollowUp{Plan: facts.After(a), Call: facts},
		}, p, results).Err
	}
	for writes := range 6 {
		id := string(rune('a' + writes))
		fault.left.Store(100)
		b.acceptLarge(id, request)
		failure := &wire.Response{ID: id, Code: api.CodeFunction, ResultRef: "result"}
		fault.left.Store(int64(writes))
		if finish(stored(id), failure) == nil {
			t.Fatalf("no crash after %d writes", writes)
		}
		if fault.left.Store(100); writes < 4 { // else the destination completes first
			b.must(finish(stored(id), failure))
		}
		next := stored(callid.Derive(id, "next"))
		r := recordOf(t, next.Call)
		got, err := load(b.ctx, q.bodies, objectstore.ObjectKey("t", r.ResponseRef.Key), nil)
		if !bytes.Equal(got, response) || r.RequestContext.RequestID != id || r.RequestRef.File != "01-request" ||
			len(next.Call.Inputs) != 2 {
			t.Errorf("after %d writes: record %s, %v", writes, r.Encode(), err)
		}
		if b.must(finish(next, &wire.Response{ID: next.Call.ID})); writes >= 4 {
			b.must(finish(stored(id), failure))
		}
		letters := b.drained()
		_, payload, err := q.Letters.Get(b.ctx, "t", id)
		if !bytes.Equal(payload, request) || len(letters) != writes+1 {
			t.Errorf("after %d writes: %d dead letters, %v", writes, len(letters), err)
		}
	}
	all, err := objectstore.List(b.ctx, q.bodies, "t/", 100)
	if len(all) != 6 || q.Counters.Destinations.Load() != 6 || q.Counters.Dropped.Load() != 0 {
		t.Errorf("objects %v, %v; %d destination calls", all, err, q.Counters.Destinations.Load())
	}
}
