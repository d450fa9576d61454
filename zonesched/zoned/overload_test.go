package zoned

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/zonesched"
	"github.com/rubato-faas/rubato/zonesched/admin"
)

// loopCost is what a call costs a slowed loop, half on arrival and half on completion.
const loopCost = 4 * time.Millisecond

func (b *bed) slowed(_ *Config, d *Deps) {
	d.Tap = func(_ time.Time, ev *zonesched.Event, _ []zonesched.Action) {
		if ev.Kind == zonesched.EvArrive || ev.Kind == zonesched.EvCompletion {
			tasks.Sleep(b.ctx, loopCost/2)
		}
	}
}

// outcomes counts the responses to a tenant's calls.
type outcomes struct {
	mu               sync.Mutex
	served, rejected int
	other            []*wire.Response
	slowest          time.Duration // of the served calls
	slowestRejection time.Duration
}

// load calls the function f of a tenant at the gateways in turn, and waits for all responses.
func (b *bed) load(tenant string, gap, length time.Duration, gateways ...*instance) *outcomes {
	o := &outcomes{}
	var calls sync.WaitGroup
	defer calls.Wait()
	for i := range int(length / gap) {
		calls.Go(func() {
			began := time.Now()
			inv := invocation(fmt.Sprint(tenant, began.UnixMicro()), func(inv *api.Invocation) { inv.Tenant = tenant })
			a := gateways[i%len(gateways)].Sessions.Invoke(b.ctx, inv)
			o.mu.Lock()
			defer o.mu.Unlock()
			switch {
			case a.Code == api.CodeOK:
				o.served++
				o.slowest = max(o.slowest, time.Since(began))
			case a.Code == api.CodeOverloaded && a.Rejected && a.RetryMs > 0:
				o.rejected++
				o.slowestRejection = max(o.slowestRejection, time.Since(began))
			default:
				o.other = append(o.other, a)
			}
		})
		tasks.Sleep(b.ctx, gap)
	}
	return o
}

func TestZoneStaysUpAtTwiceItsLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		quietFn := b.fn
		quietFn.Tenant = "quiet"
		b.deploy(quietFn)
		b.memMB = 1 << 20
		leader, standby := b.scheduler("a", b.slowed), b.scheduler("b", b.slowed)
		b.worker("n1", 256, leader, standby)
		_, epoch, _ := leader.Leader()

		const length = 20 * time.Second
		began := time.Now()
		quietDone := make(chan *outcomes)
		go func() { quietDone <- b.load("quiet", 100*time.Millisecond, length, leader, standby) }()
		flood := b.load("t", loopCost/2, length, leader, standby)
		quiet := <-quietDone
		limit := int(time.Since(began) / loopCost)

		if _, now, leads := leader.Leader(); !leads || now != epoch || leader.Stats().NodesLost > 0 {
			t.Errorf("the leader of epoch %v is at %v, and has lost %d nodes", epoch, now, leader.Stats().NodesLost)
		}
		if served := flood.served + quiet.served; served < limit*9/10 || len(flood.other) > 0 {
			t.Errorf("%d calls were served, of %d that the loop can; %d failed", served, limit, len(flood.other))
		}
		if flood.slowestRejection > loopCost || uint64(flood.rejected) != leader.Sessions.Shed() {
			t.Errorf("%d rejections took up to %v, and %d were counted", flood.rejected, flood.slowestRejection,
				leader.Sessions.Shed())
		}
		if quiet.rejected+len(quiet.other) > 0 || quiet.slowest > flood.slowest/3 {
			t.Errorf("the quiet tenant had %d rejections, and waited up to %v beside %v", quiet.rejected, quiet.slowest,
				flood.slowest)
		}
		view, err := standby.Admin.Zone(b.ctx, "z")
		if err != nil || view.LoopBusy < 0.4 || leader.LoopBusy() < length*9/10 {
			t.Errorf("the loop has worked for %v, and reports a share of %v (%v)", leader.LoopBusy(), view.LoopBusy, err)
		}
		after := b.load("t", 4*loopCost, time.Second, leader, standby)
		if after.rejected+len(after.other) > 0 || after.slowest > 2*loopCost {
			t.Errorf("afterwards, %d calls are rejected, and one takes %v", after.rejected, after.slowest)
		}
	})
}

// A caller that leaves must not be overtaken by its own call, which still waits for the loop.
func TestCallerLeavesWhileItsCallWaitsForTheLoop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		leader := b.scheduler("a", b.slowed)
		w := b.worker("n1", 1, leader)
		w.holdAll()
		ctx, leave := context.WithCancel(b.ctx)
		var callers []chan *wire.Response
		for i := range 200 {
			callers = append(callers, b.ask(ctx, leader, invocation(fmt.Sprint("i", i))))
		}
		synctest.Wait()
		leave()
		for _, got := range callers {
			b.answer(got)
		}
		polltest.Until(t, "no call is left", func() bool {
			left, err := read(b.ctx, leader.sched, leader.Sessions.Callers.Core.Len)
			return err == nil && left == 0
		})
	})
}

// queryCounter is a bus that counts queries about calls.
type queryCounter struct {
	messaging.Bus
	single, batch atomic.Int64
}

func (c *queryCounter) Request(ctx context.Context, subject string, data []byte) ([]byte, error) {
	var q wire.Query
	if subject == wire.SubjectLeader("z", "query") && wire.Decode(data, &q) == nil {
		switch {
		case q.Kind == admin.QueryHasCall.Name && q.Arg != "":
			c.single.Add(1)
		case q.Kind == admin.QueryHasCalls.Name:
			c.batch.Add(1)
		}
	}
	return c.Bus.Request(ctx, subject, data)
}

func TestLongCallsShareTheirProbes(t *testing.T) {
	runInBubble(t, "a hundred calls", func(t *testing.T) {
		b := newBed(t)
		b.memMB = 1 << 20
		bus := &queryCounter{}
		leader := b.scheduler("a", nil)
		standby := b.scheduler("b", func(_ *Config, d *Deps) { bus.Bus, d.Bus = d.Bus, bus })
		w := b.worker("n1", 100, leader)
		w.holdAll()
		var callers []chan *wire.Response
		for i := range 100 {
			callers = append(callers, b.ask(b.ctx, standby, invocation(fmt.Sprint("i", i))))
		}
		tasks.Sleep(b.ctx, 7*standby.cfg.AskAfter/2)
		w.holdNone()
		for _, id := range w.ran() {
			w.finish(id)
		}
		for _, got := range callers {
			if a := b.answer(got); a.Code != api.CodeOK {
				t.Fatalf("a call got %+v", a)
			}
		}
		if bus.single.Load() != 0 || bus.batch.Load() != 3 {
			t.Errorf("%d single probes, and %d for many calls", bus.single.Load(), bus.batch.Load())
		}
	})
}
