package zoned

import (
	"context"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/membership"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/zonesched"
	"github.com/rubato-faas/rubato/zonesched/asyncq"
	"github.com/rubato-faas/rubato/zonesched/callers"
	"github.com/rubato-faas/rubato/zonesched/courier"
)

// subscribe opens the subscriptions that leader and standbys share.
func (d *Daemon) subscribe() ([]messaging.Subscription, error) {
	subs, err := d.open([]route{
		{wire.SubjectHeartbeat(d.cfg.Zone), d.onHeartbeat},
		{wire.SubjectSamples(d.cfg.Zone), d.learn.onBatch},
		{wire.SubjectGrants(d.cfg.Zone), d.onGrant},
		{wire.SubjectAllNodes(d.cfg.Zone, "hello"), d.onHello},
		{wire.SubjectAnnounce, d.catalog.onAnnounce},
		{wire.SubjectLeader(d.cfg.Zone, "kept"), d.onAnswer},
		{wire.SubjectForwardKept(d.cfg.Zone), d.onAnswer},
		{wire.SubjectLeader(d.cfg.Zone, "standby"), d.onStandby},
	})
	if err != nil {
		return nil, err
	}
	pulls, err := d.deps.Bus.Subscribe(wire.SubjectForwardPull(d.cfg.Zone), "pull", d.onPull)
	if err != nil {
		stopAll(subs, d.deps.Log)
		return nil, err
	}
	return append(subs, pulls), nil
}

type route struct {
	subject string
	handle  messaging.Handler
}

func (d *Daemon) open(routes []route) ([]messaging.Subscription, error) {
	var subs []messaging.Subscription
	for _, r := range routes {
		s, err := d.deps.Bus.Subscribe(r.subject, "", r.handle)
		if err != nil {
			stopAll(subs, d.deps.Log)
			return nil, err
		}
		subs = append(subs, s)
	}
	return subs, nil
}

// decode reads a message. If it is invalid, decode logs the reason.
func decode[T any](d *Daemon, m *messaging.Msg) (*T, bool) {
	v := new(T)
	if handed, ok := m.Value.(*T); ok {
		*v = *handed
		return v, true
	}
	if err := wire.Decode(m.Data, v); err != nil {
		d.deps.Log.Warn("invalid message ignored", "zone", d.cfg.Zone, "subject", m.Subject, "err", err)
		return nil, false
	}
	return v, true
}

func (d *Daemon) onHeartbeat(m *messaging.Msg) {
	if hb, ok := decode[wire.Heartbeat](d, m); ok {
		d.post(zonesched.Event{Kind: zonesched.EvHeartbeat, Heartbeat: hb})
	}
}

func (d *Daemon) onDone(m *messaging.Msg) {
	if c, ok := decode[wire.Completion](d, m); ok {
		ev := zonesched.Event{Kind: zonesched.EvCompletion, Completion: c}
		if c.Keyed == nil {
			d.post(ev)
			return
		}
		d.call(func() {
			if c.Outcome != api.OutcomeRefused {
				d.tend(&callers.Event{Kind: callers.EvEnded, Epoch: c.Epoch, Keyed: c.Keyed, Answer: zonesched.AnswerTo(c)})
			}
			d.step(&ev)
		})
	}
}

func (d *Daemon) onGrant(m *messaging.Msg) {
	if g, ok := decode[wire.Grant](d, m); ok {
		d.peers.heard(g.From, g.Epoch)
		d.post(zonesched.Event{Kind: zonesched.EvGrant, Grant: g})
	}
}

// onHello tells the elector who leads. The leader sends this message to nodes and schedulers.
func (d *Daemon) onHello(m *messaging.Msg) {
	if h, ok := decode[wire.Hello](d, m); ok {
		d.deps.Elector.Heard(membership.Leadership{Leader: h.Leader, Epoch: h.Epoch})
		if h.Leader != d.cfg.Name {
			d.hello.Store(&membership.Leadership{Leader: h.Leader, Epoch: h.Epoch})
			select {
			case d.greeting <- struct{}{}:
			default: // an earlier signal is still waiting, and is enough
			}
		}
		if !h.Check {
			d.role.learn(func(s *courier.Seat) *courier.Seat { return s.Greeted(h.Epoch) })
		}
	}
}

// busEvery is the interval at which a scheduler checks its connection to the bus.
const busEvery = 200 * time.Millisecond

// elect takes part in elections while the bus is connected. Without the bus, a scheduler reaches neither nodes nor
// other gateways, and must not keep others from leading. So it resigns after zone.scheduler.node_timeout,
// when its nodes count as failed anyway.
//
// It waits for a catalogue first: a leader without one would answer "not found" to every call.
func (d *Daemon) elect() {
	ctx := d.electing
	select {
	case <-d.catalog.there:
	case <-ctx.Done():
		return
	}
	for {
		with, leave := context.WithCancel(ctx)
		watched := make(chan struct{})
		go func() {
			defer close(watched)
			if d.await(with, d.cfg.Sched.NodeTimeout, false) {
				d.deps.Log.Warn("no connection to the bus: no part in elections until it is back", "zone", d.cfg.Zone)
				leave()
			}
		}()
		err := d.deps.Elector.Run(with, d.roleChanged)
		cut := with.Err() != nil && ctx.Err() == nil
		leave()
		<-watched
		if err != nil && ctx.Err() == nil && !cut {
			d.deps.Log.Error("election ended", "err", err)
		}
		if !cut || !d.await(ctx, 0, true) {
			return
		}
		d.deps.Log.Info("connected to the bus again", "zone", d.cfg.Zone)
	}
}

// follow learns from hellos who leads. That is enough for a scheduler that is no candidate any more, because it stops.
func (d *Daemon) follow() {
	v := membership.NewView(d.roleChanged)
	for {
		select {
		case <-d.greeting:
			v.Heard(*d.hello.Load())
		case <-d.ctx.Done():
			return
		}
	}
}

// await returns true when the bus has been connected (there) or away (not there) for a while.
// It returns false if ctx ends first.
func (d *Daemon) await(ctx context.Context, long time.Duration, there bool) bool {
	t := time.NewTicker(busEvery)
	defer t.Stop()
	since := time.Now()
	for {
		select {
		case now := <-t.C:
			if connected := d.deps.Connected == nil || d.deps.Connected(); connected != there {
				since = now
			}
			if now.Sub(since) > long {
				return true
			}
		case <-ctx.Done():
			return false
		}
	}
}

// roleChanged handles a change of leadership. It runs on the elector's goroutine.
func (d *Daemon) roleChanged(l membership.Leadership) {
	saw := func(s *courier.Seat) (*courier.Seat, bool) { return s.Saw(time.Now(), l.Leader, l.Epoch, l.Mine) }
	old := d.role.Load()
	seat, anew := saw(old.Seat)
	if seat == old.Seat {
		return
	}
	d.deps.Log.Info("leadership", "zone", d.cfg.Zone, "leader", l.Leader, "epoch", l.Epoch.String(),
		"mine", l.Mine)
	if anew && old.Mine {
		d.call(func() { d.stepDown() })
	}
	d.call(func() { d.noteLeader(l) })
	if anew && l.Mine {
		d.call(func() { d.batchFrom = d.learn.at.Load(); d.lead(l.Epoch, old.Known()) })
	}
	d.role.learn(func(s *courier.Seat) *courier.Seat { s, _ = saw(s); return s })
	if anew && !l.Mine {
		d.task(func() { d.askLeaders(l.Epoch) })
	}
	d.ready.Store(true)
}

// lead begins to schedule under epoch. after: another scheduler has led before.
func (d *Daemon) lead(epoch api.Epoch, after bool) {
	if d.draining.Load() && !d.standsBy() {
		return
	}
	d.batch = nil
	d.tries.clear() // tries under an earlier leadership do not count
	subs, err := d.open([]route{
		{wire.SubjectDone(d.cfg.Zone), d.onDone},
		{wire.SubjectLeader(d.cfg.Zone, "invoke"), d.onInvoke},
		{wire.SubjectLeader(d.cfg.Zone, "resume"), d.onInvoke},
		{wire.SubjectLeader(d.cfg.Zone, "cancel"), d.onCancel},
		{wire.SubjectUnheard(d.cfg.Zone) + ".>", d.onUnheard},
		{wire.SubjectLeader(d.cfg.Zone, "query"), d.onQuery},
		{wire.SubjectLeader(d.cfg.Zone, "checkpoint"), d.learn.onCheckpoint},
		{wire.SubjectForward(d.cfg.Zone), d.onInvoke},
		{wire.SubjectForwardResume(d.cfg.Zone), d.onInvoke},
		{wire.SubjectForwardCancel(d.cfg.Zone), d.onCancel},
	})
	if err != nil {
		d.deps.Log.Error("leader cannot subscribe", "zone", d.cfg.Zone, "err", err)
		return
	}
	d.forSubs = subs
	ctx, cancel := context.WithCancel(d.ctx)
	d.leadEnd = cancel
	d.tend(&callers.Event{Kind: callers.EvLead, Epoch: epoch})
	d.step(&zonesched.Event{Kind: zonesched.EvLead, Epoch: epoch, Resumed: after})
	d.useShares()
	if d.deps.Async != nil {
		taking, cancel := context.WithCancel(ctx)
		d.takeNoMore = cancel
		d.task(func() { d.deps.Async.Serve(taking, func(it *asyncq.Item) { d.runAsync(ctx, it) }) })
	}
	d.task(func() { d.learn.offer(ctx) })
}

// unlead ends the leader's subscriptions and tasks.
func (d *Daemon) unlead() {
	stopAll(d.forSubs, d.deps.Log)
	d.forSubs = nil
	if d.leadEnd != nil {
		d.leadEnd() // this also stops fetching asynchronous calls
		d.leadEnd, d.takeNoMore = nil, nil
	}
}

// stepDown ends the leadership. Gateways resume the calls of this scheduler at the next leader.
func (d *Daemon) stepDown() {
	d.led = d.leaders()
	for _, stop := range d.forwards {
		stop(errMoved)
	}
	d.step(&zonesched.Event{Kind: zonesched.EvDepose})
	d.tend(&callers.Event{Kind: callers.EvDepose})
	d.unlead()
	d.batch, d.ahead = nil, nil
	d.figures.Store(nil) // the next leader reports the zone's figures
	d.apply()
}

// onQuery answers queries that other schedulers send to the leader.
func (d *Daemon) onQuery(m *messaging.Msg) {
	if m.Reply == "" {
		return
	}
	reply := m.Reply
	q, ok := decode[wire.Query](d, m)
	if !ok {
		return
	}
	d.task(func() {
		ctx, cancel := context.WithTimeout(d.ctx, queryTimeout-time.Second) // time for an error to reach the sender
		defer cancel()
		b, err := d.queryHere(ctx, q.Kind, q.Arg)
		d.send(reply, wire.NewQueryReply(q, b, err))
	})
}
