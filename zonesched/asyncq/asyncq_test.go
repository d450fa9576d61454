package asyncq

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/objectstore/memstore"
	"github.com/rubato-faas/rubato/internal/testkit/natstest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/zonesched/async"
)

type bed struct {
	t   *testing.T
	ctx context.Context
	q   *Queue
}

func newBed(t *testing.T, change func(*Config)) *bed {
	t.Helper()
	return newBedAt(t, natstest.JetStream(t), change)
}

func newBedAt(t *testing.T, js jetstream.JetStream, change func(*Config)) *bed {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	t.Cleanup(cancel)
	cfg := DefaultConfig()
	cfg.Zone = "z"
	if change != nil {
		change(&cfg)
	}
	q, err := Open(ctx, js, memstore.New(4<<20), cfg, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return &bed{t, ctx, q}
}

func call(id string) *api.Invocation {
	return &api.Invocation{ID: id, Tenant: "t", Function: "f", Async: true, Payload: []byte("p")}
}

func (b *bed) accept(id string) {
	b.t.Helper()
	if err := b.q.Accept(b.ctx, call(id)); err != nil {
		b.t.Fatal(err)
	}
}

func (b *bed) result(id string) (*wire.Response, bool, error) { return b.q.Result(b.ctx, "t", id) }

func TestAcceptServeDone(t *testing.T) {
	t.Parallel()
	b := newBed(t, nil)
	if _, _, err := b.result("i1"); !errors.Is(err, api.ErrNotFound) {
		t.Fatalf("an unknown call: %v", err)
	}
	b.accept("i1")
	b.accept("i1") // the gateway repeated itself
	if a, pending, err := b.result("i1"); a != nil || !pending || err != nil {
		t.Fatalf("before it ran: %v %v %v", a, pending, err)
	}
	polltest.Until(t, "Pending replies within its short timeout", func() bool {
		n, err := b.q.Pending(b.ctx)
		if n != 1 && err == nil {
			t.Fatalf("%d calls are pending, want 1", n)
		}
		return err == nil
	})
	l := b.lead(nil)
	inv := l.run("f", wire.Response{Result: []byte("first")})
	if inv.ID != "i1" || !inv.Async || string(inv.Payload) != "p" {
		t.Fatalf("%+v runs", inv)
	}
	b.empty()
	if a, pending, err := b.result("i1"); pending || err != nil || string(a.Result) != "first" {
		t.Fatalf("after it ran: %+v %v %v", a, pending, err)
	}
	b.accept("i2")
	l.expect("i2")
}

func TestFirstRecordWins(t *testing.T) {
	t.Parallel()
	b := newBed(t, nil)
	var attempts []string
	b.q.Attempted = func(_ *api.Invocation, a *wire.Response, _ bool) { attempts = append(attempts, string(a.Result)) }
	b.accept("i1")
	for _, r := range []string{"first", "second"} {
		ev := b.q.Save(b.ctx, &async.Action{
			Message: &async.Message{Call: call("i1")}, Response: &wire.Response{Result: []byte(r)},
		})
		if ev.Err != nil || string(ev.Record.Response.Result) != "first" {
			t.Fatalf("after the %s write: %+v", r, ev)
		}
	}
	b.must(b.q.Cancel(b.ctx, "t", "i1", &wire.Response{Code: api.CodeCanceled}))
	if a, _, err := b.result("i1"); err != nil || string(a.Result) != "first" || len(attempts) != 1 {
		t.Errorf("record %+v, %v; counted %q", a, err, attempts)
	}
}

// empty waits until the queue has no call left.
func (b *bed) empty() {
	b.t.Helper()
	polltest.Until(b.t, "the queue is empty", func() bool {
		info, err := b.q.stream.Info(b.ctx)
		if err != nil {
			b.t.Fatal(err)
		}
		return info.State.Msgs == 0
	})
}

func TestCanceledCallDoesNotRun(t *testing.T) {
	t.Parallel()
	b := newBed(t, nil)
	canceled := &wire.Response{ID: "i1", Code: api.CodeCanceled}
	if err := b.q.Cancel(b.ctx, "t", "i1", canceled); !errors.Is(err, api.ErrNotFound) {
		t.Fatalf("cancel of an unknown call: %v", err)
	}
	b.accept("i1")
	if err := b.q.Cancel(b.ctx, "other", "i1", canceled); !errors.Is(err, api.ErrNotFound) {
		t.Fatalf("cancel of another tenant's call: %v", err)
	}
	for range 2 {
		if err := b.q.Cancel(b.ctx, "t", "i1", canceled); err != nil {
			t.Fatal(err)
		}
	}
	b.empty() // its record may be gone when its turn comes
	b.accept("i2")
	b.lead(nil).expect("i2")
	if a, _, err := b.result("i1"); err != nil || a.Code != api.CodeCanceled {
		t.Fatalf("record %+v: %v", a, err)
	}
}

func TestFullQueueRefuses(t *testing.T) {
	t.Parallel()
	b := newBed(t, func(c *Config) { c.MaxPending = 3 })
	for i := range 3 {
		b.accept(fmt.Sprint("i", i))
	}
	if err := b.q.Accept(b.ctx, call("i3")); !errors.Is(err, api.ErrOverloaded) {
		t.Fatalf("above the limit: %v", err)
	}
}

// Small payloads lie in the queue: it is bounded in bytes, too.
func TestQueueOfLargeCallsRefuses(t *testing.T) {
	t.Parallel()
	b := newBed(t, func(c *Config) { c.MaxBytes = 1 << 20 })
	n, err := 0, error(nil)
	for ; n < 100 && err == nil; n++ {
		inv := call(fmt.Sprint("i", n))
		inv.Payload = make([]byte, 100<<10)
		err = b.q.Accept(b.ctx, inv)
	}
	if !errors.Is(err, api.ErrOverloaded) || n < 8 || n > 11 {
		t.Errorf("%d calls of 100 KiB in 1 MiB, then %v", n-1, err)
	}
	inv := call("other")
	inv.Tenant = "other"
	if err := b.q.Accept(b.ctx, inv); err != nil {
		t.Errorf("another tenant's call beside them: %v", err)
	}
}

func TestATenantLeavesRoomForOthers(t *testing.T) {
	t.Parallel()
	b := newBed(t, func(c *Config) { c.MaxPending = 80 })
	fill := func(q *Queue, tenant string) (accepted int) {
		for i := range 100 {
			inv := call(fmt.Sprint(tenant, i))
			inv.Tenant = tenant
			switch err := q.Accept(b.ctx, inv); {
			case err == nil:
				accepted++
			case !errors.Is(err, api.ErrOverloaded):
				t.Fatal(err)
			}
		}
		return accepted
	}
	if n := fill(b.q, "greedy"); n != 70 {
		t.Errorf("a tenant alone had %d calls accepted of at most 80, want 7/8 of them", n)
	}
	// Another gateway has accepted none of those, and must find them.
	other, err := Open(b.ctx, b.q.js, b.q.bodies, b.q.cfg, b.q.log)
	if err != nil {
		t.Fatal(err)
	}
	if n := fill(other, "late"); n != 9 {
		t.Errorf("one that came late had %d calls accepted, want 9: seven times what it leaves free", n)
	}
	if n := fill(other, "greedy"); n != 0 {
		t.Errorf("the first had %d more accepted", n)
	}
	if n := fill(other, "third"); n != 1 {
		t.Errorf("a third had %d accepted, want the last place", n)
	}
}

// While a gateway counts the calls again, a tenant that had its part is still rejected. Otherwise some calls of a flood
// would get in each time, until the queue is full.
func TestAFloodStaysOutWhileCallsAreCounted(t *testing.T) {
	t.Parallel()
	b := newBed(t, func(c *Config) { c.MaxPending = 80 })
	var err error
	for i := 0; err == nil; i++ {
		err = b.q.Accept(b.ctx, call(fmt.Sprint("i", i)))
	}
	b.q.usage.at = time.Time{}
	b.q.recount(b.ctx, "other", 1)
	b.q.counting.TryAcquire(1) // somebody else's call has the server count
	if err := b.q.Accept(b.ctx, call("more")); !errors.Is(err, api.ErrOverloaded) {
		t.Errorf("one more: %v", err)
	}
}

func TestAFloodStaysOutDuringItsFirstCount(t *testing.T) {
	t.Parallel()
	b := newBed(t, func(c *Config) { c.MaxPending = 80 })
	for i := range 70 {
		b.accept(fmt.Sprint("i", i))
	}
	var flood sync.WaitGroup
	for i := range 16 {
		flood.Go(func() {
			if err := b.q.Accept(b.ctx, call(fmt.Sprint("more", i))); !errors.Is(err, api.ErrOverloaded) {
				t.Errorf("one more: %v", err)
			}
		})
	}
	flood.Wait()
}

func TestUnreadableCallIsDroppedAndTheNextServed(t *testing.T) {
	t.Parallel()
	b := newBed(t, nil)
	if _, err := b.q.js.Publish(b.ctx, b.q.subject(lane("t"), "t", "bad"), []byte{wire.Version, 0xff}); err != nil {
		t.Fatal(err)
	}
	b.accept("i1")
	b.lead(nil).expect("i1")
	b.empty()
}

// While schedulers are upgraded, one that does not read a call's version leads: the call stays.
func TestCallOfANewerVersionWaitsForWhoReadsIt(t *testing.T) {
	t.Parallel()
	b := newBed(t, nil)
	newer, err := wire.Encode(&wire.Invoke{Call: *call("new")})
	if err != nil {
		t.Fatal(err)
	}
	newer[0] = wire.Version + 2 // the next one is that of groups
	if _, err := b.q.js.Publish(b.ctx, b.q.subject(lane("t"), "t", "new"), newer); err != nil {
		t.Fatal(err)
	}
	b.accept("i1")
	b.lead(nil).expect("i1")
	if _, pending, err := b.result("new"); !pending || err != nil {
		t.Errorf("the newer call: pending %v, %v: want it kept", pending, err)
	}
	// A record of a newer version is an error that says so, not a call that never was.
	if _, err := b.q.records.Create(b.ctx, recordKey("t", "old"), []byte{wire.Version + 1, 0x80}); err != nil {
		t.Fatal(err)
	}
	if _, _, err := b.result("old"); !errors.Is(err, wire.ErrVersion) {
		t.Errorf("a newer record: %v, want an unknown version", err)
	}
}

// A large payload leaves with its call, also if that is canceled, or its leader crashes after the record.
func TestPayloadsLeaveWithTheirCalls(t *testing.T) {
	t.Parallel()
	b := newBed(t, nil)
	for _, id := range []string{"crashed", "canceled", "completed"} {
		b.acceptLarge(id, []byte("large"))
	}
	_, err := b.q.createRecord(b.ctx, "t", "crashed", &wire.Response{ID: "crashed"})
	b.must(errors.Join(err, b.q.Cancel(b.ctx, "t", "canceled", &wire.Response{ID: "canceled", Code: api.CodeCanceled})))
	b.lead(nil).expect("completed")
	b.empty()
	if left, err := objectstore.List(b.ctx, b.q.bodies, "", 10); err != nil || len(left) != 0 {
		t.Fatalf("left behind: %v, %v", left, err)
	}
}

func TestFullRecordsForgetTheOldest(t *testing.T) {
	t.Parallel()
	b := newBed(t, func(c *Config) { c.MaxRecordBytes = 64 << 10 })
	const n = 20
	for i := range n {
		id := fmt.Sprint("i", i)
		if _, err := b.q.createRecord(b.ctx, "t", id, &wire.Response{ID: id, Result: make([]byte, 8<<10)}); err != nil {
			t.Fatalf("record %d: %v", i, err)
		}
	}
	if _, _, err := b.result("i0"); !errors.Is(err, api.ErrNotFound) {
		t.Errorf("the oldest record: %v, want ErrNotFound", err)
	}
	if a, _, err := b.result(fmt.Sprint("i", n-1)); err != nil || a == nil {
		t.Errorf("the latest record: %+v, %v", a, err)
	}
}

func TestConfigFaultsAllAtOnce(t *testing.T) {
	err := (&Config{}).Validate()
	if !errors.Is(err, api.ErrInvalid) {
		t.Fatalf("error %v, want ErrInvalid", err)
	}
	for _, part := range []string{
		"replicas", "keep", "max_bytes", "max_record_bytes", "max_pending", "max_running", "ack_wait",
	} {
		if !strings.Contains(err.Error(), part) {
			t.Errorf("error does not tell of %q: %v", part, err)
		}
	}
}

func TestZoneMustBeNamed(t *testing.T) {
	if _, err := Open(
		context.Background(), nil, nil, DefaultConfig(), slog.New(slog.DiscardHandler),
	); !errors.Is(err, api.ErrInvalid) {
		t.Fatalf("no zone: %v", err)
	}
}

// The schedulers of a new zone start together. Each can read records then.
func TestOpenTogether(t *testing.T) {
	t.Parallel()
	js := natstest.JetStream(t)
	cfg := DefaultConfig()
	cfg.MaxBytes, cfg.MaxRecordBytes = 1<<20, 1<<20 // since there are many zones
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for i := range 10 {
		cfg.Zone = fmt.Sprint("z", i)
		queues := make(chan *Queue, 3)
		for range cap(queues) {
			go func() {
				q, err := Open(ctx, js, memstore.New(1<<20), cfg, slog.New(slog.DiscardHandler))
				if err != nil {
					t.Error(err)
				}
				queues <- q
			}()
		}
		var all []*Queue
		for range cap(queues) {
			all = append(all, <-queues)
		}
		for _, q := range all {
			if q == nil {
				continue
			}
			if _, _, err := q.Result(ctx, "t", "unknown"); !errors.Is(err, api.ErrNotFound) {
				t.Fatalf("zone %d: %v", i, err)
			}
		}
	}
}

// Schedulers start while others use the queue: what is as it should be is not configured again, what is not is.
func TestOpenLeavesAloneWhatIsRight(t *testing.T) {
	t.Parallel()
	js := natstest.JetStream(t)
	sub, err := js.Conn().SubscribeSync("$JS.EVENT.ADVISORY.STREAM.UPDATED.>")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cfg := DefaultConfig()
	cfg.Zone = "z"
	// the bucket of records is made, left alone, updated; then the stream
	for stage, want := range []int{0, 0, 1, 1} {
		q, err := Open(ctx, js, memstore.New(1<<20), cfg, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		for range want { // advisories come after the replies
			if _, err := sub.NextMsgWithContext(ctx); err != nil {
				t.Fatalf("stage %d: %v", stage, err)
			}
		}
		s, err := q.js.Stream(ctx, "KV_rb_records_z")
		if err != nil || s.CachedInfo().Config.Discard != jetstream.DiscardOld || s.CachedInfo().Config.AllowDirect {
			t.Errorf("records: %v, %v", s, err)
		}
		switch stage {
		case 1:
			cfg.MaxRecordBytes *= 2
		case 2:
			cfg.MaxPending *= 2
		}
	}
	// The advisory of a needless update would have been received in place of an expected one, which is then left.
	if n, _, err := sub.Pending(); err != nil || n != 0 {
		t.Errorf("%d updates more than needed (%v)", n, err)
	}
}
