package failover

import (
	"cmp"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/membership"
	"github.com/rubato-faas/rubato/internal/meter"
	"github.com/rubato-faas/rubato/internal/nodeagent"
	"github.com/rubato-faas/rubato/zonesched"
	"github.com/rubato-faas/rubato/zonesched/async"
	"github.com/rubato-faas/rubato/zonesched/callers"
	"github.com/rubato-faas/rubato/zonesched/delivery"
	"github.com/rubato-faas/rubato/zonesched/takeover"
)

type zone struct {
	name       string
	schedulers []*scheduler
	nodes      []*node
	queue      []*queued
	paused     bool // the function serial has the limit 0
	terms      int  // of all its leaders
	usage
}

// scheduler models the shell of a scheduler, package zoned, with its gateway. It runs the production cores.
type scheduler struct {
	process
	zone *zone
	memory
}

// memory is what a scheduler loses when it is killed.
type memory struct {
	core        *zonesched.Zone
	elector     *elector
	watcher     *takeover.Machine
	watched     int // number of the watcher's last ActWake
	missedPings int
	views       map[*zone]*delivery.LeaderView // who leads, as far as it knows
	serves      bool                           // it listens to what is for the leader
	book        *meter.Book                    // of its term
	callers     *callers.Callers
	async       *async.Queue
	// fetching: it reads its queue. scanned: it has done so in this term, up to the call at listed.
	fetching, scanned bool
	listed            int
	cutAtFinish       time.Duration                // of that fault, if it is due
	wakes             map[string]*zonesched.Action // the last ActWake of each call
	ledAt             time.Time
	confirmedAt       time.Time            // when etcd last replied that it leads
	nodeLostAt        map[string]time.Time // when each node last counted as lost
	transits          []*transit           // calls of its gateway, and those that it has forwarded
	consumer          *consumer            // of the source; nil unless it leads
	silences          map[string]*silence
	// leaving: it stops. draining: it takes no new calls. promised: when it has said that it can lead.
	leaving, draining bool
	promised          time.Time
}

func (s *scheduler) start() {
	cfg := zonesched.DefaultConfig()
	cfg.Zone, cfg.Seed, cfg.Records = s.zone.name, s.rng.Uint64(), 64
	cfg.HomeZones = s.homes
	core, err := zonesched.New(cfg)
	if err != nil {
		panic(err)
	}
	s.up, s.upAt, s.returnedAt = true, s.now, s.now
	s.memory = memory{
		core: core, callers: callers.New(), wakes: map[string]*zonesched.Action{}, views: map[*zone]*delivery.LeaderView{},
		watcher: takeover.New(takeover.Config{Name: s.name, Silence: time.Second, Lease: leaseTTL, Lost: 6 * time.Second}),
	}
	s.nodeLostAt = map[string]time.Time{}
	s.async, s.silences = async.New(asyncConfig, s), map[string]*silence{}
	for _, z := range s.zones {
		s.views[z] = &delivery.LeaderView{}
	}
	s.note("", "%s starts", s.name)
	s.elector = &elector{s: s}
	s.elector.view = membership.NewView(s.roleChanged)
	s.readCatalog()
	s.elector.campaign(false)
	s.repeat(leaseTTL/3, s.elector.keep)
	s.repeat(zonesched.TickInterval, s.tick)
	s.repeat(50*time.Millisecond, s.readQueue)
	s.repeat(time.Second, s.keepUsage)
}

func (s *scheduler) readCatalog() {
	s.step(&zonesched.Event{Kind: zonesched.EvFunctions, Functions: s.functions(),
		MaxRunning: map[string]int{"t/" + serial: s.zone.serialLimit()}})
}

// tick also asks etcd who leads, if at least half of the nodes are silent.
func (s *scheduler) tick() {
	s.step(&zonesched.Event{Kind: zonesched.EvTick})
	if !s.core.Inspect().InMinority(s.now) {
		return
	}
	epoch := s.core.Epoch()
	s.elector.ask(func(e *etcd) func() {
		k := e.first(s.zone)
		return func() {
			if s.core.Epoch() == epoch && (k == nil || epochOf(k).Compare(epoch) <= 0) {
				s.note("", "etcd confirms %s", s.name)
				s.confirmedAt = s.now
				s.step(&zonesched.Event{Kind: zonesched.EvConfirmed})
			}
		}
	})
}

func (s *scheduler) leads() bool { return !s.core.Epoch().IsZero() }

// roleChanged takes what the election says.
func (s *scheduler) roleChanged(l membership.Leadership) {
	old := s.views[s.zone]
	view, newTerm := old.Saw(s.now, l.Leader, l.Epoch, l.Mine)
	if view == old {
		return
	}
	s.note("", "%s sees leader %s, epoch %v", s.name, l.Leader, l.Epoch)
	if newTerm && old.Mine {
		s.stepDown()
	}
	if newTerm && l.Mine && (!s.draining || s.standsBy()) {
		s.serves, s.ledAt = true, s.now
		s.zone.terms++
		s.stepCallers(&callers.Event{Kind: callers.EvLead, Epoch: l.Epoch})
		s.step(&zonesched.Event{Kind: zonesched.EvLead, Epoch: l.Epoch, Resumed: true})
		if s.bug != ignoresIsolation {
			s.step(&zonesched.Event{Kind: zonesched.EvConfirmed})
		}
		if !s.draining {
			s.startQueue()
		}
		s.consume()
		if len(s.zones) > 1 {
			s.step(&zonesched.Event{Kind: zonesched.EvShares, Shares: shares})
		}
	}
	s.sees(s.zone, view)
	s.watch(takeover.Event{Kind: takeover.EvLeader, Leader: s.leader(), Mine: l.Mine})
}

// sees tells all calls on their way to a zone who leads it.
func (s *scheduler) sees(z *zone, view *delivery.LeaderView) {
	if view == s.views[z] {
		return
	}
	s.views[z] = view
	for _, t := range slices.Clone(s.transits) {
		if t.to == z {
			t.step(delivery.Event{})
		}
	}
}

// leader names the leader for the watcher.
func (s *scheduler) leader() string {
	if r := s.views[s.zone]; !r.Mine && !r.Epoch.IsZero() {
		return cmp.Or(r.Leader, r.Epoch.String())
	}
	return ""
}

func (s *scheduler) stepDown() {
	s.transits = slices.DeleteFunc(s.transits, func(t *transit) bool { return t.grant != nil })
	s.step(&zonesched.Event{Kind: zonesched.EvDepose})
	s.stepCallers(&callers.Event{Kind: callers.EvDepose})
	s.stopQueue()
	s.closeConsumer()
	s.serves, s.book = false, nil
}

// wake continues after a pause. A leader first asks etcd whether it still leads (Daemon.awake).
func (s *scheduler) wake() {
	long := s.now.Sub(s.pausedAt) > 500*time.Millisecond
	if long {
		s.returnedAt = s.now
		s.watch(takeover.Event{Kind: takeover.EvDisconnected})
	}
	if long && s.leads() && !s.noEtcd && !s.etcd.away {
		if k := s.etcd.first(s.zone); k != nil && epochOf(k).Compare(s.core.Epoch()) > 0 {
			s.stepDown()
		}
	}
	s.step(&zonesched.Event{Kind: zonesched.EvTick})
	s.process.wake()
}

func (s *scheduler) onHello(h *wire.Hello) {
	s.elector.news(membership.Leadership{Leader: h.Leader, Epoch: h.Epoch})
	if !h.Check {
		s.sees(s.zone, s.views[s.zone].Greeted(h.Epoch))
	}
}

func (s *scheduler) onHeartbeat(hb *wire.Heartbeat) {
	s.noteSilence(hb)
	s.step(&zonesched.Event{Kind: zonesched.EvHeartbeat, Heartbeat: hb})
}

func (s *scheduler) onDone(m *wire.Completion) {
	if !s.serves {
		return
	}
	if c := s.callOf(m.ID); c != nil { // otherwise it was a prewarm
		for _, r := range c.runs {
			r.reported = r.reported || r.on.name == m.Node && m.Outcome != api.OutcomeRefused
		}
	}
	if m.Keyed != nil && m.Outcome != api.OutcomeRefused {
		s.stepCallers(&callers.Event{
			Kind: callers.EvCompleted, Epoch: m.Epoch, Keyed: m.Keyed, Response: zonesched.ResultOf(m),
		})
	}
	s.step(&zonesched.Event{Kind: zonesched.EvCompletion, Completion: m})
}

// stepCallers gives package callers an event.
func (s *scheduler) stepCallers(ev *callers.Event) {
	for _, a := range s.callers.Step(s.now, ev, nil) {
		switch a.Kind {
		case callers.ActBegin:
			ar := a.Arrival
			s.step(&zonesched.Event{Kind: zonesched.EvArrive, Call: ar.Call, GrantID: ar.Grant, GrantEpoch: ar.GrantEpoch,
				Epoch: ar.Sender, Resumed: ar.Resumed, Remote: ar.Remote, FirstLeader: ar.FirstLeader})
		case callers.ActRespond:
			a.Respond(a.Response)
		case callers.ActCancel:
			s.step(&zonesched.Event{Kind: zonesched.EvCancel, ID: a.ID, Reason: "the caller went away"})
		case callers.ActWake: // simulated callers have no deadlines
		case callers.ActReplicate:
			kept := &callers.Event{Kind: callers.EvRemember, Keyed: a.Keyed, Response: a.Response}
			for _, z := range s.zones {
				for _, to := range z.schedulers {
					if to != s && (z == s.zone || z.name == a.To) {
						s.send(&to.process, "kept", func() { to.stepCallers(kept) })
					}
				}
			}
		}
	}
}

func (s *scheduler) step(ev *zonesched.Event) {
	for _, a := range s.core.Step(s.now, ev, nil) {
		s.act(&a)
	}
}

func (s *scheduler) act(a *zonesched.Action) {
	id := a.ID
	to := s.zone.node(a.Node)
	switch a.Kind {
	case zonesched.ActRun:
		m := a.Run
		s.note(id, "%s sends it to %s, epoch %v", s.name, to.name, m.Epoch)
		if c := s.callOf(id); c != nil && s.partition < 0 {
			c.delayed = true
		}
		s.checkRetry(m, to)
		s.checkAge(m)
		s.send(&to.process, "run", func() { to.onRun(m) })
	case zonesched.ActWake:
		s.wakes[id] = a
		s.in(max(a.At.Sub(s.now), 0), func() {
			if s.wakes[id] == a {
				s.step(&zonesched.Event{Kind: zonesched.EvWake, ID: id, Gen: a.Gen})
			}
		})
	case zonesched.ActRespond:
		delete(s.wakes, id)
		s.note(id, "%s responds %s %s, rejected %v, moved %v", s.name, a.Response.Code, a.Response.Message,
			a.Response.Rejected,
			a.Response.Moved)
		if !s.callers.Knows(id) {
			s.violated(id, "%s responds to the call twice", s.name)
			return
		}
		s.stepCallers(&callers.Event{Kind: callers.EvResponse, ID: id, Response: a.Response})
	case zonesched.ActCancelRun:
		ev := &nodeagent.Event{Kind: nodeagent.EvCancel, Epoch: s.core.Epoch(), ID: id, Left: a.Left}
		s.send(&to.process, "cancel", func() { to.step(ev) })
	case zonesched.ActAck:
		if s.callers.Unsettled(id) || s.core.Inspect().MayKeep(a.Node, id) && s.async.MayResume(id) && s.bug != waitsForTurn {
			return
		}
		s.in(s.between(0, 20*time.Millisecond), func() {
			ev := &nodeagent.Event{Kind: nodeagent.EvAck, Epoch: s.core.Epoch(), IDs: []string{id}}
			s.send(&to.process, "ack", func() { to.step(ev) })
		})
	case zonesched.ActForward:
		s.note(id, "%s sends it to zone %s, resumed %v", s.name, a.To, a.Resumed)
		s.forward(a)
	case zonesched.ActCancelForward:
		for _, t := range slices.Clone(s.transits) {
			if t.grant != nil && t.id == id {
				t.step(delivery.Event{Kind: delivery.EvLeave})
			}
		}
	case zonesched.ActGrant:
		g := a.Grant
		for _, o := range s.world.zone(a.To).schedulers {
			s.send(&o.process, "grants", func() { o.onGrant(g) })
		}
	case zonesched.ActAskHeld:
		zone := a.To
		s.in(max(a.At.Sub(s.now), 0), func() { s.askHeld(zone) })
	case zonesched.ActHello:
		s.hello(a.Node, &wire.Hello{Epoch: s.core.Epoch(), Leader: s.name, Partial: true, Horizon: true})
	case zonesched.ActAskSandboxes:
		if s.bug != neverRelists {
			s.hello(a.Node, &wire.Hello{Epoch: a.Epoch, Check: true, Relist: true})
		}
	case zonesched.ActNodeLost:
		s.note("", "%s counts %s as lost", s.name, a.Node)
		s.nodeLostAt[a.Node] = s.now
	case zonesched.ActFenced:
		s.elector.news(membership.Leadership{Epoch: a.Epoch})
	case zonesched.ActRename:
		delete(s.wakes, id)
		s.stepCallers(&callers.Event{Kind: callers.EvRename, ID: id, To: a.To})
		s.note(id, "%s knows it as %s", s.name, a.To)
	}
}

// hello greets a node, or all nodes and schedulers if node is empty.
func (s *scheduler) hello(node string, h *wire.Hello) {
	for _, n := range s.zone.nodes {
		if node == "" || node == n.name {
			ev := &nodeagent.Event{
				Kind: nodeagent.EvHello, Epoch: h.Epoch, Check: h.Check, Relist: h.Relist,
			}
			s.send(&n.process, "hello", func() { n.step(ev) })
		}
	}
	if node != "" {
		return
	}
	for _, o := range s.zone.schedulers {
		s.send(&o.process, "hello", func() { o.onHello(h) })
	}
}

// toLeader sends a request to who listens on the subject of a zone's leader: nobody, one, or for a moment two.
func (s *scheduler) toLeader(z *zone, subject string, f func(*scheduler), nobody func()) {
	if s.partition < 0 {
		s.late = append(s.late, func() { s.toLeader(z, subject, f, nobody) })
		return
	}
	there := false
	for _, l := range z.schedulers {
		if l.up && l.serves && (l.partition == s.partition || l.partition < 0) && s.knowsOf(&l.process) {
			there = true
			s.send(&l.process, "request "+subject, func() { f(l) })
		}
	}
	if !there {
		s.in(s.latency(), nobody)
	}
}

func (z *zone) node(name string) *node {
	for _, n := range z.nodes {
		if n.name == name {
			return n
		}
	}
	return nil
}
