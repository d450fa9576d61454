package zoned

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/objectstore/memstore"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/zonesched/callers"
)

// largeResult is the zone "far" at another site. It completes each call with a result in its own store.
type largeResult struct {
	*far
	local, remote *memstore.Store
	failures      atomic.Int64 // further reads that the link fails
	runs          atomic.Int64
}

const largeResultKey = "t/t/b/result-1"

func newLargeResult(b *bed) *largeResult {
	l := &largeResult{far: &far{b: b, revision: 1}, local: memstore.New(1 << 20), remote: memstore.New(1 << 20)}
	b.fn.Sites = []string{"far"}
	_, err := l.remote.Put(b.ctx, largeResultKey, strings.NewReader("large"))
	b.must(err)
	sub, err := b.bus.Subscribe(wire.SubjectForward("far"), "", func(m *messaging.Msg) {
		var i wire.Invoke
		b.must(wire.Decode(m.Data, &i))
		l.runs.Add(1)
		a := &wire.Response{ID: i.Call.ID, ResultRef: largeResultKey, Timing: wire.Timing{Zone: "far", Site: "far"}}
		if i.Call.Keyed != nil {
			b.send(b.bus, wire.SubjectForwardKept("z"), &wire.Kept{Call: i.Call.Keyed, Response: a})
		}
		b.send(b.bus, m.Reply, a)
	})
	b.must(err)
	l.subs = append(l.subs, sub)
	b.t.Cleanup(l.vanish)
	return l
}

// link gives a scheduler the stores of both sites.
func (l *largeResult) link(_ *Config, d *Deps) {
	d.Results = l.local
	d.ResultsAt = func(context.Context, string) (objectstore.Store, error) {
		if l.failures.Add(-1) >= 0 {
			return nil, api.ErrUnavailable
		}
		return l.remote, nil
	}
}

// call retries until the grant has arrived.
func (l *largeResult) call(s *instance, change ...func(*api.Invocation)) (a *wire.Response) {
	polltest.Until(l.b.t, "the call is accepted", func() bool {
		l.grant(1)
		a = s.Sessions.Invoke(context.Background(), invocation("i1", change...))
		return !a.Rejected
	})
	return a
}

func (l *largeResult) wantArrived(a *wire.Response) {
	l.b.t.Helper()
	_, err := l.local.Stat(context.Background(), a.ResultRef)
	if a.Code != api.CodeOK || err != nil || l.runs.Load() != 1 {
		l.b.t.Errorf("after %d runs: %+v, %v", l.runs.Load(), a, err)
	}
}

func TestLargeResultOutlastsAShortOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		l := newLargeResult(b)
		l.failures.Store(8)
		l.wantArrived(l.call(b.scheduler("a", l.link)))
	})
}

func TestLargeResultIsNotAwaitedAfterTheDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		l := newLargeResult(b)
		l.failures.Store(8)
		a := l.call(b.scheduler("a", l.link), func(i *api.Invocation) { i.BudgetMs = (3 * time.Second).Milliseconds() })
		if a.Code != api.CodeUnavailable || !strings.Contains(a.Message, "has run at site far") {
			t.Errorf("%+v", a)
		}
	})
}

func TestLargeResultReachesARetryAfterALongOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		l := newLargeResult(b)
		lead := b.scheduler("a", l.link)
		keyed := func(i *api.Invocation) { i.IdemKey = "k" }
		l.failures.Store(1000)
		if a := l.call(lead, keyed); a.Code != api.CodeUnavailable {
			t.Fatalf("without a link: %+v", a)
		}
		l.failures.Store(0)
		l.wantArrived(l.call(lead, keyed))
	})
}

// The other zone has reported the result, but the leader that forwarded the call has never copied it.
func TestLargeResultReachesAnAsynchronousCall(t *testing.T) {
	t.Parallel() // NATS needs real time
	b := newBed(t)
	l, q := newLargeResult(b), b.queue(nil)
	lead := b.scheduler("a", func(c *Config, d *Deps) {
		l.link(c, d)
		d.Async = q
	})
	call := invocation("i1", func(i *api.Invocation) { i.Async = true })
	l.runs.Store(1)
	b.send(b.bus, wire.SubjectForwardKept("z"), &wire.Kept{
		Call:     callers.KeyedByID(call).Keyed,
		Response: &wire.Response{ID: "i1", ResultRef: largeResultKey, Timing: wire.Timing{Zone: "far", Site: "far"}},
	})
	b.must(lead.Sessions.InvokeAsync(b.ctx, call))
	l.wantArrived(b.ended(lead, "i1"))
}
