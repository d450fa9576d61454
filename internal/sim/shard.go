package sim

import (
	"cmp"
	"math/rand/v2"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/nodeagent"
	"github.com/rubato-faas/rubato/zonesched"
)

// shard is one zone. It is the shell of the scheduler's core, and connects it to the zone's other components.
type shard struct {
	eventLoop
	w       *World
	cfg     *Config
	index   int32    // of the zone
	regions []string // see api.Digest

	core      *zonesched.Zone
	net       network
	fleet     fleet
	calls     callTable
	generator generator
	predictor predictor

	// What outlives a leader, see outage.go.
	specs           []api.Function
	coreConfig      zonesched.Config
	installed       zonesched.Predictor
	shares          []api.Share
	earlierPrewarms uint64
	lost            bool

	memory     memoryMeter
	ticks      uint64
	digests    uint64
	grants     int // sent so far
	onResponse func(id string)
	onVisit    func(*Visit, api.Code)
	steps      []Step             // with Config.Record
	acts       []zonesched.Action // reused
}

func newShard(w *World, index int32) (*shard, error) {
	z := &w.cfg.Zones[index]
	seed := mix(w.cfg.Seed ^ mix(uint64(index)+1))
	s := &shard{hash: foldBasis, zone: z.Core.Zone, w: w, cfg: &w.cfg, index: index}
	s.specs = w.specs
	s.regions = w.otherRegions(index)
	s.wire(seed)
	core := z.Core
	core.Seed = cmp.Or(core.Seed, seed)
	if z.Rule != nil {
		core.Rule = z.Rule(func() time.Duration { return time.Duration(s.now) })
	}
	s.coreConfig = core
	var err error
	if s.core, err = zonesched.New(core); err != nil {
		return nil, err
	}
	switch {
	case w.cfg.Learn.Oracle:
		s.install(s.predictor.distort(&oracle{cfg: s.cfg, zone: z, fleet: &s.fleet, calls: &s.calls}))
	case w.cfg.Learn.Every > 0:
		if err := s.predictor.start(seed); err != nil {
			return nil, err
		}
	}
	s.lead(api.Epoch{Generation: 1, Revision: 1})
	if err := s.fleet.start(z, seed); err != nil {
		return nil, err
	}
	if w.cfg.Router.Kind != NoRouter {
		s.fleet.router = newRouter(&s.fleet, index, s.respond)
	}
	s.generator.start(index)
	for i := range w.cfg.Changes {
		if ch := &w.cfg.Changes[i]; ch.Zones.has(int(index)) {
			s.at(int64(ch.At), event{kind: evChange, ref: int32(i)})
		}
	}
	for _, o := range w.cfg.Outages {
		if o.Zone == int(index) {
			s.call(int64(o.At), func() { s.fail(&o) })
		}
	}
	for _, in := range w.cfg.Incidents {
		if in.Zones.has(int(index)) {
			s.call(int64(in.At), func() { s.beginIncident(&in) })
		}
	}
	s.at(int64(zonesched.TickInterval), event{kind: evTick})
	return s, nil
}

// lead gives a new core the functions, and makes it the leader.
func (s *shard) lead(epoch api.Epoch) {
	s.sendFunctions()
	s.step(&zonesched.Event{Kind: zonesched.EvLead, Epoch: epoch})
}

var padding = string(make([]byte, wire.PaddingBytes))

func (s *shard) sendFunctions() {
	limits := map[string]int{}
	marks := map[string]api.Controls{} // like all newly deployed functions
	for i := range s.specs {
		id, f := s.specs[i].ID(), &s.cfg.Functions[i]
		eager := !f.NoEagerForwarding
		isHandler := f.Spec.CallsPerSandbox() == 1 // the others stand for web servers
		marks[id] = api.Controls{
			EagerForwarding: eager, ForwardFirstCalls: eager, FinishAbandoned: isHandler, Anywhere: !f.NotAnywhere,
		}
		if f.MaxRunning > 0 {
			limits[id] = f.MaxRunning
		}
	}
	s.step(&zonesched.Event{Kind: zonesched.EvFunctions, Functions: s.specs, Marks: marks, MaxRunning: limits})
}

// wire creates the components.
func (s *shard) wire(seed uint64) {
	// rng is for random times that depend on decisions: latencies, losses, cold starts. Arrivals and crashes have their
	// own sources, so they are the same under every policy.
	loop, cfg, rng := &s.eventLoop, s.cfg, rand.New(rand.NewPCG(seed, 0xda3e39cb94b95bdb))
	epoch := func() api.Epoch { return s.core.Epoch() }
	s.net = network{loop: loop, w: s.w, zone: s.index, rng: rng, queues: make([]linkQueue, len(cfg.Zones))}
	s.fleet = fleet{loop: loop, net: &s.net, cfg: cfg, fnAt: s.w.fnAt, epoch: epoch, rng: rng, begin: s.begin}
	s.calls = callTable{loop: loop, cfg: cfg, zone: s.index, named: map[string]int32{}}
	s.generator = generator{loop: loop, w: s.w, begin: s.begin, repeated: make([]uint64, len(cfg.Functions))}
	s.predictor = predictor{loop: loop, cfg: cfg, install: s.install}
	for i := range cfg.Functions {
		s.fleet.truths = append(s.fleet.truths, truthIn(&cfg.Functions[i], cfg.Zones[s.index].Core.Zone))
		s.calls.stats = append(s.calls.stats, make([]Stats, 1+len(cfg.Functions[i].Routes)))
	}
	if cfg.Keep {
		s.calls.responses, s.calls.results, s.fleet.execs = map[string]int{}, map[string]*wire.Response{}, map[string]int{}
	}
}

// runUntil executes all events before stop.
func (s *shard) runUntil(stop int64) {
	for len(s.heap) > 0 && s.heap[0].at < stop {
		e := s.heap.pop()
		s.now = e.at
		if s.isStale(&e) {
			s.stale--
			continue
		}
		s.executed(&e)
		s.do(&e)
		if s.stale > 4096 && s.stale > len(s.heap)/2 {
			s.heap.sweep(s.isStale)
			s.stale = 0
		}
	}
}

// isStale reports whether an event is obsolete: a wake-up or deadline that is no longer needed, or a rescheduled end of
// work. Wake-ups and deadlines are set for the end of a call's timeout, a minute ahead. Without removing obsolete ones,
// the heap would be a hundred times larger.
func (s *shard) isStale(e *event) bool {
	switch e.kind {
	case evWake:
		c := &s.calls.slots[e.ref]
		return !c.live || uint64(c.serial) != e.aux || c.wake != e.gen
	case evDeadline:
		n := &s.fleet.nodes[e.node]
		for i := range n.runs {
			if n.runs[i].serial == e.aux {
				return n.runs[i].deadline != e.gen
			}
		}
		return true
	case evCPU:
		return s.fleet.nodes[e.node].cpu.gen != e.gen
	case evLink:
		return s.fleet.nodes[e.node].link.gen != e.gen
	}
	return false
}

func (s *shard) do(e *event) {
	switch e.kind {
	case evTick:
		s.tick()
	case evDo:
		s.payloads.take(e.ref).(func())()
	case evArrival:
		s.generator.arrival(e.ref)
	case evSearch:
		s.generator.nextArrival(e.ref)
	case evCallers:
		s.generator.stepCallers(e.ref)
	case evCall:
		s.generator.call(origin{e.ref, e.node}, e.gen)
	case evTrace:
		s.generator.replay()
	case evChange:
		s.fleet.change(&s.cfg.Changes[e.ref])
	case evWake:
		c := &s.calls.slots[e.ref]
		c.waking = false
		s.step(&zonesched.Event{Kind: zonesched.EvWake, ID: c.id, Gen: e.gen})
	case evReport:
		s.step(&zonesched.Event{Kind: zonesched.EvHeartbeat, Heartbeat: s.payloads.take(e.ref).(*wire.Heartbeat)})
	case evComplete:
		m := s.payloads.take(e.ref).(*wire.Completion)
		s.hash = fold(s.hash, noiseKey(m.ID))
		s.step(&zonesched.Event{Kind: zonesched.EvCompletion, Completion: m})
	case evForward:
		s.forwardedIn(s.payloads.take(e.ref).(*forward))
	case evForwarded:
		a := s.payloads.take(e.ref).(*wire.Response)
		s.hash = fold(s.hash, noiseKey(a.ID))
		s.step(&zonesched.Event{Kind: zonesched.EvForwardDone, ID: a.ID, Response: a})
	case evGrant:
		s.step(&zonesched.Event{Kind: zonesched.EvGrant, Grant: s.payloads.take(e.ref).(*wire.Grant)})
	case evPing:
		p := s.payloads.take(e.ref).(*wire.Ping)
		r := &wire.Receipt{From: s.zone, ID: p.ID, ClockUs: s.clock().UnixMicro()}
		if p.Padded {
			r.Padding = padding
		}
		s.net.send(s.w.zoneAt[p.From], controlBytes+int64(len(r.Padding)), evReceipt, r)
	case evReceipt:
		s.step(&zonesched.Event{Kind: zonesched.EvReceipt, Receipt: s.payloads.take(e.ref).(*wire.Receipt)})
	case evPool:
		s.predictor.adopt(s.payloads.take(e.ref).(*pooled))
	case evShares:
		s.shares = s.payloads.take(e.ref).([]api.Share)
		s.step(&zonesched.Event{Kind: zonesched.EvShares, Shares: s.shares})
	default:
		s.fleet.do(e)
	}
}

func (s *shard) tick() {
	s.step(&zonesched.Event{Kind: zonesched.EvTick})
	s.predictor.tick()
	reports := s.w.coord != nil && !s.lost
	if reports {
		if o := s.predictor.offer(); o != nil {
			s.net.toCoordinator(evOffer, o)
		}
	}
	s.ticks++
	fullSecond := s.ticks%4 == 0
	if fullSecond && reports {
		began := s.cfg.readStopwatch(s.now)
		s.net.toCoordinator(evDigest, s.digest())
		s.inCore += s.cfg.readStopwatch(s.now) - began
	}
	if fullSecond && s.now >= int64(s.cfg.Warmup) {
		s.memory.sample(s.fleet.nodes)
	}
	s.at(s.now+int64(zonesched.TickInterval), event{kind: evTick})
}

func (s *shard) digest() *api.Digest {
	s.digests++
	view, cfg := s.core.Inspect(), &s.coreConfig
	l := view.Load()
	d := &api.Digest{
		Zone: s.zone, Tier: cfg.Tier, Region: cfg.Region, Site: cfg.Site, Epoch: s.core.Epoch(), Seq: s.digests,
		Slots: l.Slots, Busy: l.Busy, Queued: l.Queued, Delayed: l.Delayed, Kinds: view.Kinds(api.MaxNodeKinds),
		SiteRole: cfg.SiteRole, Regions: s.regions,
	}
	for _, f := range view.FunctionLoads(s.clock(), api.MaxDigestClasses) {
		d.Classes = append(d.Classes, api.ClassLoad{Class: f.Function, RatePerS: f.RatePerS, MeanMs: f.MeanMs})
	}
	view.RequestShares(s.clock(), d)
	return d
}

// invoke gives the zone a call that has an id from its caller.
func (s *shard) invoke(inv *api.Invocation) {
	if s.calls.find(inv.ID) >= 0 {
		s.violate("call %s is submitted twice", inv.ID)
		return
	}
	fn, ok := s.w.fnAt[fnName{inv.Tenant, inv.Function}]
	if !ok {
		s.violate("call %s of an unknown function: %s", inv.ID, inv.FunctionID())
		return
	}
	s.accept(s.calls.addNamed(inv.ID, fn, -1), inv)
}

// begin gives the zone a generated call.
func (s *shard) begin(fn int32, number uint64, inv *api.Invocation, by origin) {
	s.attempt(&Visit{Function: int(fn), Began: time.Duration(s.now), number: number, call: *inv}, inv, by)
}

func (s *shard) attempt(v *Visit, inv *api.Invocation, by origin) {
	fn, number := int32(v.Function), v.number^uint64(v.Attempts)<<35 // each attempt has its own id and noise
	v.Attempts++
	if s.lost {
		s.redirect(fn, number, inv)
		return
	}
	slot := s.calls.add(fn, -1)
	inv.ID = s.calls.newID(fn, slot, number)
	c := &s.calls.slots[slot]
	c.id, c.by = inv.ID, by
	c.visit = v
	if wait := s.cfg.Functions[fn].hangUpAfter(requestOf(inv.Payload)); wait > 0 && !inv.Async {
		s.call(s.now+int64(wait), func() { s.hangUp(inv.ID) })
	}
	s.accept(c, inv)
}

func (s *shard) accept(c *caller, inv *api.Invocation) {
	c.request = requestOf(inv.Payload)
	s.calls.countArrival(c, inv)
	if s.fleet.router != nil {
		s.fleet.router.arrive(c.fn, inv)
		return
	}
	if s.cfg.Functions[c.fn].Spec.IsModel() {
		inv.ModelOwner = inv.Tenant
	}
	s.step(&zonesched.Event{Kind: zonesched.EvArrive, Call: inv})
}

func (s *shard) forwardedIn(f *forward) {
	if s.lost { // as if NATS had no responder
		s.net.sendResponse(f.home, linkFailure(f.inv.ID, true))
		return
	}
	c := s.calls.addNamed(f.inv.ID, s.w.fnAt[fnName{f.inv.Tenant, f.inv.Function}], f.home)
	c.request, c.copyMs = requestOf(f.inv.Payload), f.copyMs
	s.step(&zonesched.Event{Kind: zonesched.EvArrive, Call: f.inv, GrantID: f.grant, GrantEpoch: f.epoch})
}

func (s *shard) respond(a *wire.Response) {
	i := s.calls.find(a.ID)
	if s.calls.responses != nil {
		s.calls.responses[a.ID]++
		s.calls.results[a.ID] = a
	}
	if i < 0 {
		s.violate("call %s has a response, but no caller waits for it", a.ID)
		return
	}
	c := &s.calls.slots[i]
	s.hash = fold(s.hash, noiseKey(a.ID))
	if c.waking {
		s.stale++
	}
	s.deliver(c, a)
	s.calls.remove(i)
	if s.onResponse != nil {
		s.onResponse(a.ID)
	}
}

// install gives the zone's core a predictor.
func (s *shard) install(p zonesched.Predictor) {
	s.installed = p
	s.step(&zonesched.Event{Kind: zonesched.EvPredictor, Predictor: p})
}

func (s *shard) toNode(i int32, k kind, body any) { s.net.toNode(&s.fleet.nodes[i], k, body) }

// step gives the zone's core an event and executes the resulting actions.
func (s *shard) step(ev *zonesched.Event) {
	if s.lost {
		return
	}
	buf := s.acts[:0]
	s.acts = nil // the actions below may call step again
	began := s.cfg.readStopwatch(s.now)
	acts := s.core.Step(s.clock(), ev, buf)
	s.inCore += s.cfg.readStopwatch(s.now) - began
	if s.cfg.Record {
		r := Step{At: s.clock(), Event: *ev}
		for i := range acts {
			r.Actions = append(r.Actions, acts[i].String())
		}
		s.steps = append(s.steps, r)
	}
	for i := range acts {
		s.zoneAction(&acts[i])
	}
	clear(acts)
	s.acts = acts
}

// setWake sets the timer of a call.
func (s *shard) setWake(a *zonesched.Action) {
	i := s.calls.find(a.ID)
	if i < 0 {
		return
	}
	c := &s.calls.slots[i]
	if c.waking {
		s.stale++
	}
	c.wake, c.waking = a.Gen, true
	// A delayed call gets a wake-up.
	c.safe = c.safe || c.due && s.core.Inspect().DelayedSafely(s.clock(), a.ID)
	s.at(int64(a.At.Sub(start)), event{kind: evWake, ref: i, aux: uint64(c.serial), gen: a.Gen})
}

func (s *shard) zoneAction(a *zonesched.Action) {
	switch a.Kind {
	case zonesched.ActRun:
		n := nodeOf(a.Node)
		s.hash = fold(s.hash, uint64(n)<<8|uint64(a.Run.Echo.Kind))
		s.toNode(n, evRun, a.Run)
	case zonesched.ActWake:
		s.setWake(a)
	case zonesched.ActRespond:
		s.respond(a.Response)
	case zonesched.ActDeadline:
		s.deliver(&s.calls.slots[s.calls.find(a.ID)], a.Response)
	case zonesched.ActRetire:
		retire := &nodeagent.Event{Kind: nodeagent.EvRetire, Key: a.ID, Epoch: s.core.Epoch()}
		s.fleet.later(&s.fleet.nodes[nodeOf(a.Node)], int64(s.cfg.Latency), retire)
	case zonesched.ActSample:
		s.predictor.sample(a.Sample)
	case zonesched.ActDownload:
		s.toNode(nodeOf(a.Node), evDownload, a.Download)
	case zonesched.ActCancelRun:
		s.toNode(nodeOf(a.Node), evCancel, &wire.Cancel{ID: a.ID, Left: a.Left})
	case zonesched.ActAck:
		s.toNode(nodeOf(a.Node), evAck, a.ID)
	case zonesched.ActAskObjects:
		listed := &zonesched.Event{Kind: zonesched.EvObjects, ID: a.Node}
		if n := &s.fleet.nodes[nodeOf(a.Node)]; n.up {
			listed.Objects = new(n.core.Objects())
		}
		s.call(s.now, func() { s.step(listed) })
	case zonesched.ActAskSandboxes:
		s.toNode(nodeOf(a.Node), evRelist, a.Epoch)
	case zonesched.ActHello:
		if a.Node != "" {
			s.toNode(nodeOf(a.Node), evHello, s.core.Epoch())
			break
		}
		for i := range s.fleet.nodes {
			s.toNode(int32(i), evHello, s.core.Epoch())
		}
	case zonesched.ActForward:
		s.net.sendCall(s.w.zoneAt[a.To], &forward{inv: a.Call, home: s.index, grant: a.GrantID, epoch: a.Epoch})
		if !a.At.IsZero() {
			s.setWake(a)
		}
	case zonesched.ActCopy: // the data has crossed the link with its call
		copied := &zonesched.Event{Kind: zonesched.EvCopied, ID: a.ID}
		s.call(s.now, func() { s.step(copied) })
	case zonesched.ActCancelForward, zonesched.ActLeaveForward:
		left := a.Left || a.Kind == zonesched.ActLeaveForward
		to, cancel := s.w.shards[s.w.zoneAt[a.To]], &zonesched.Event{Kind: zonesched.EvCancel, ID: a.ID, Left: left}
		s.net.send(to.index, controlBytes, evDo, func() { to.step(cancel) })
	case zonesched.ActPing:
		s.net.send(s.w.zoneAt[a.To], controlBytes, evPing, &wire.Ping{From: s.zone, ID: a.ID, Padded: a.Padded})
	case zonesched.ActGrant:
		s.grants++
		s.net.send(s.w.zoneAt[a.To], controlBytes, evGrant, a.Grant)
	}
}
