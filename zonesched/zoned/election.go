package zoned

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/membership"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/zonesched/delivery"
	"github.com/rubato-faas/rubato/zonesched/takeover"
	"github.com/rubato-faas/rubato/zonesched/zoned/session"
)

// busCheckInterval is how often a candidate checks its connection to the bus.
const busCheckInterval = 200 * time.Millisecond

// election takes part in the zone's elections and handovers, and keeps env.leader up to date.
type election struct {
	*env
	sched *scheduler
	// changed is called before env.leader changes.
	changed func(old *session.LeaderState, l membership.Leadership, newTerm bool)
	// unlinked reports that another scheduler of the zone reaches the hub, and this one does not.
	unlinked func() bool
	// candidates lists the schedulers that take part in the election, as far as etcd responds.
	candidates func(context.Context) []string
	candidacy  context.Context
	resign     context.CancelFunc
	hello      atomic.Pointer[membership.Leadership] // the latest one of another scheduler
	newHello   chan struct{}
}

func newElection(e *env, s *scheduler, changed func(*session.LeaderState, membership.Leadership, bool)) *election {
	el := &election{env: e, sched: s, changed: changed, newHello: make(chan struct{}, 1)}
	el.candidacy, el.resign = context.WithCancel(e.tasks.Ctx)
	return el
}

func (e *election) routes() []messaging.Route {
	return []messaging.Route{
		messaging.On(e.conn, wire.SubjectAllNodes(e.cfg.Zone, "hello"), e.onHello),
		{Pattern: wire.SubjectLeader(e.cfg.Zone, "standby"), Handler: e.onHandOver},
	}
}

// run waits for a catalog, since a leader without one would respond "not found" to every call. Then it campaigns until
// the scheduler resigns. From then on, hellos are enough to know who leads.
func (e *election) run(catalogLoaded <-chan struct{}) {
	if tasks.Await(e.candidacy, catalogLoaded) {
		loopResponds := func() bool { return e.sched.Wait(e.candidacy, func() {}) == nil }
		for e.campaign() && loopResponds() && awaitFor(e.candidacy, e.deps.Connected, 0) {
			e.deps.Log.Info("taking part in elections again")
		}
	}
	view := membership.NewView(e.observe)
	for tasks.Await(e.tasks.Ctx, e.newHello) {
		view.Observe(*e.hello.Load())
	}
}

// campaign takes part in elections, and reports whether it has withdrawn so that another scheduler can lead. It does
// that after zone.scheduler.node_timeout in one of these states:
//   - Without the bus, it reaches neither nodes nor other gateways. Its nodes count as failed by then anyway.
//   - As a leader that alone has no link to the hub, it can neither copy code nor forward calls.
//   - As a leader whose loop hangs, it still renews its lease. Its standbys may be in doubt, see package takeover.
func (e *election) campaign() (withdrawn bool) {
	ctx, withdraw := context.WithCancel(e.candidacy)
	var watching sync.WaitGroup
	withdrawIf := func(unfit func() bool, message string) {
		watching.Go(func() {
			if awaitFor(ctx, unfit, e.cfg.Sched.NodeTimeout) {
				e.deps.Log.Warn(message)
				withdraw()
			}
		})
	}
	withdrawIf(func() bool { return !e.deps.Connected() },
		"no connection to the bus: withdrawing from elections until it is back")
	withdrawIf(func() bool { return e.leader.Mine() && e.unlinked() },
		"only other schedulers of the zone reach the hub: resigning")
	watching.Go(func() {
		if e.awaitHang(ctx) {
			e.deps.Log.Error("the loop of this leader hangs: resigning")
			withdraw()
		}
	})
	err := e.deps.Elector.Run(ctx, e.observe)
	if err != nil && ctx.Err() == nil {
		e.deps.Log.Error("election ended", "err", err)
	}
	withdrawn = ctx.Err() != nil && e.candidacy.Err() == nil
	withdraw()
	watching.Wait()
	return withdrawn
}

// awaitHang returns true once the loop of this leader has completed no step for zone.scheduler.node_timeout, and a
// standby exists. An overloaded loop still completes steps. It counts checks instead of time, since a pause of the
// whole process is no hang. It returns false if ctx is done.
func (e *election) awaitHang(ctx context.Context) bool {
	isOther := func(name string) bool { return name != e.cfg.Name }
	var steps uint64
	var stalled time.Duration
	for tasks.Sleep(ctx, busCheckInterval) {
		stalled += busCheckInterval
		if current := e.sched.busy.steps.Load(); current != steps {
			steps = current
			stalled = 0
		}
		hangs := stalled > max(e.cfg.Sched.NodeTimeout, e.cfg.LeaderTimeout, pauseThreshold)
		if hangs && e.leader.Mine() && slices.ContainsFunc(e.candidates(ctx), isOther) {
			return true
		}
	}
	return false
}

// awaitFor returns true once a condition has held for longer than d, and false if ctx is done.
func awaitFor(ctx context.Context, holds func() bool, d time.Duration) bool {
	for since := time.Now(); tasks.Sleep(ctx, busCheckInterval); {
		if !holds() {
			since = time.Now()
		} else if time.Since(since) > d {
			return true
		}
	}
	return false
}

// observe handles a change of leadership. It runs in the elector's goroutine.
func (e *election) observe(l membership.Leadership) {
	old := e.leader.Load()
	view, newTerm := old.Saw(time.Now(), l.Leader, l.Epoch, l.Mine)
	if view == old.LeaderView {
		return
	}
	e.deps.Log.Info("leadership", "leader", l.Leader, "epoch", l.Epoch.String(), "mine", l.Mine)
	e.changed(old, l, newTerm)
	e.leader.Update(func(v *delivery.LeaderView) *delivery.LeaderView {
		v, _ = v.Saw(time.Now(), l.Leader, l.Epoch, l.Mine)
		return v
	})
	e.life.started.Store(true)
}

// onHello tells the elector who leads. The leader sends this message to nodes and schedulers.
func (e *election) onHello(h *wire.Hello) {
	l := membership.Leadership{Leader: h.Leader, Epoch: h.Epoch}
	e.deps.Elector.Observe(l)
	if h.Leader != e.cfg.Name {
		e.hello.Store(&l)
		tasks.Notify(e.newHello)
	}
	if !h.Check {
		e.leader.Update(func(v *delivery.LeaderView) *delivery.LeaderView { return v.Greeted(h.Epoch) })
	}
}

// latest returns the newest epoch that etcd or a hello has named. It is valid even with an error from etcd.
func (e *election) latest() (api.Epoch, error) {
	ctx, cancel := context.WithTimeout(e.tasks.Ctx, latestTimeout)
	defer cancel()
	latest, err := e.deps.Elector.Latest(ctx)
	if h := e.hello.Load(); h != nil && h.Epoch.Compare(latest) > 0 {
		latest = h.Epoch
	}
	return latest, err
}

// handOver resigns; a leader first waits for a standby that offers to take over.
func (e *election) handOver(ctx context.Context) {
	e.life.leave()
	for started := time.Now(); e.leader.Mine(); {
		resign, retry := e.askStandby(ctx).Resigns(time.Since(started))
		if resign {
			// Nodes ignore acknowledgements of an earlier term. If this fails, they resend to the next leader.
			_ = e.sched.Wait(ctx, e.sched.outbox.flushAcks)
			e.resign()
		}
		if !retry || !tasks.Sleep(ctx, takeover.RetryInterval) {
			return
		}
	}
	if !e.life.hasPromised() {
		e.resign()
	}
}

func (e *election) askStandby(ctx context.Context) takeover.Offer {
	ctx, cancel := context.WithTimeout(ctx, takeover.OfferTimeout)
	defer cancel()
	b, err := wire.Encode(&wire.Query{Kind: "standby"})
	if err == nil {
		b, err = e.deps.Bus.Request(ctx, wire.SubjectLeader(e.cfg.Zone, "standby"), b)
	}
	if err != nil {
		return takeover.No
	}
	return takeover.Offer(b)
}

// onHandOver replies to askStandby.
func (e *election) onHandOver(m *messaging.Msg) {
	ctx, replyTo := e.tasks.Ctx, m.Reply
	e.tasks.Go(func() {
		busy, knowsNodes := e.leader.Mine() || e.life.leaving.Load(), false
		if !busy && e.sched.Wait(ctx, func() { knowsNodes = e.sched.view.KnowsNodes(time.Now()) }) != nil {
			return
		}
		offer, delay := takeover.OfferOf(busy, knowsNodes)
		if offer == takeover.Yes && !e.life.promise() {
			return
		}
		tasks.Sleep(ctx, delay)
		if err := e.deps.Bus.Publish(replyTo, []byte(offer)); err != nil {
			e.deps.Log.Debug("cannot reply to a leader that shuts down", "err", err)
		}
	})
}
