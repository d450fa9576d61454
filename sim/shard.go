package sim

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/learner"
	"github.com/rubato-faas/rubato/zonesched"
)

// shard is one zone: its scheduler, nodes, learner and callers.
type shard struct {
	clocked
	w    *World
	cfg  *Config
	at0  int32 // index of the zone
	name string
	void int // least number of void events in the heap
	// rng is for random times that depend on decisions: latencies, losses, cold starts. Arrivals and crashes have their
	// own sources, so they are the same under every policy.
	rng *rand.Rand

	core   *zonesched.Zone
	nodes  []node
	truths []truth
	boots  uint64
	// hostShare is the share of its speed that each computation gets if all nodes share a host's cores; otherwise 1.
	hostShare float64
	serials   uint64 // last serial number of a run
	ticks     uint64
	digests   uint64
	grants    int // sent so far

	calls    []caller
	free     []int32
	named    map[string]int32 // calls whose ids do not contain their slot: from other zones, or from tests
	open     int
	counter  uint64   // number of calls that began here, without those of closed streams
	repeated []uint64 // by function: number of calls of closed streams
	streams  []stream
	trace    []Recorded
	traced   int
	stats    [][]Stats // by function and request.route
	onAnswer func(id string)
	answers  map[string]int
	leaves   []int64        // by zone: when the link is free for the next forwarded call
	execs    map[string]int // started executions by call
	results  map[string]*wire.Answer
	steps    []Step

	// learner is nil if the zone does not learn.
	learner   *learner.Learner
	samples   uint64
	learned   bool // there are learned samples that are not published yet
	published int64
	offerAt   int64 // earliest time of the next offer of trees
	offerSeq  uint64
	trainer   *trainer // nil, unless Config.Learn.Retrain is set; learner is then the last trained one

	starting  bool               // messages take no time
	acts      []zonesched.Action // reused
	ended     []work             // reused
	ids       [1]string
	violation string
}

// caller is an unanswered call from its caller's point of view.
type caller struct {
	id      string
	arrived int64
	serial  uint32 // number of the call in this slot; events for earlier calls are void
	wake    uint32 // gen of the scheduled wake-up
	fn      int32
	home    int32  // zone that forwarded the call; -1: it began here
	by      origin // who calls again after the answer
	request request
	waking  bool
	live    bool
	counted bool
	due     bool // it has a deadline
	safe    bool // it was delayed, and even the bound of the node available at once was before the deadline
}

func newShard(w *World, at int32, specs []api.Function) (*shard, error) {
	z := &w.cfg.Zones[at]
	seed := mix(w.cfg.Seed ^ mix(uint64(at)+1))
	s := &shard{
		w: w, cfg: &w.cfg, at0: at, name: z.Core.Zone, rng: rand.New(
			rand.NewPCG(seed, 0xda3e39cb94b95bdb),
		), named: map[string]int32{}, hostShare: 1,
		repeated: make([]uint64, len(specs)), leaves: make([]int64, len(w.cfg.Zones)),
	}
	s.hash = foldBasis
	if w.cfg.Keep {
		s.answers, s.execs, s.results = map[string]int{}, map[string]int{}, map[string]*wire.Answer{}
	}
	core := z.Core
	if core.Seed == 0 {
		core.Seed = seed
	}
	if z.Rule != nil {
		core.Rule = z.Rule(func() time.Duration { return time.Duration(s.now) })
	}
	var err error
	if s.core, err = zonesched.New(core); err != nil {
		return nil, err
	}
	for i := range w.cfg.Functions {
		s.truths = append(s.truths, truthOf(&w.cfg.Functions[i]))
		s.stats = append(s.stats, make([]Stats, 1+len(w.cfg.Functions[i].Routes)))
	}
	switch {
	case w.cfg.Learn.Oracle:
		s.step(&zonesched.Event{Kind: zonesched.EvModel, Predictor: s.distort(&oracle{s})})
	case w.cfg.Learn.Every > 0:
		lc := w.cfg.Learn.Config
		if lc.Window == 0 {
			lc = learner.DefaultConfig()
		}
		lc.Seed, lc.Zone = seed, s.name
		if r := &w.cfg.Learn.Retrain; r.Window > 0 {
			s.trainer = newTrainer(r, lc)
			lc = s.trainer.cfg
		}
		if s.learner, err = learner.New(lc); err != nil {
			return nil, err
		}
		s.published = math.MinInt64 / 2
		if s.trainer != nil {
			s.publish() // publish the untrained forest, which turns measurements into rows
		}
	}
	s.step(&zonesched.Event{Kind: zonesched.EvFunctions, Functions: specs})
	s.step(&zonesched.Event{Kind: zonesched.EvLead, Epoch: api.Epoch{Generation: 1, Revision: 1}})
	if err := s.makeNodes(z, seed); err != nil {
		return nil, err
	}
	s.makeStreams()
	for i := range w.cfg.Changes {
		s.at(int64(w.cfg.Changes[i].At), event{kind: evChange, ref: int32(i)})
	}
	s.at(int64(zonesched.TickEvery), event{kind: evTick})
	return s, nil
}

// runUntil executes all events before stop.
func (s *shard) runUntil(stop int64) {
	for len(s.heap) > 0 && s.heap[0].at < stop {
		e := s.heap.pop()
		s.now = e.at
		if s.isVoid(&e) {
			s.void--
			continue
		}
		s.executed(&e)
		s.do(&e)
		if s.void > 4096 && s.void > len(s.heap)/2 {
			s.heap.sweep(s.isVoid)
			s.void = 0
		}
	}
}

// isVoid reports whether an event is obsolete: a wake-up or deadline that nobody needs any more, or an end that has
// moved. Wake-ups and deadlines are set for the end of a call's timeout, a minute ahead. Without removing obsolete
// ones, the heap would be a hundred times larger.
func (s *shard) isVoid(e *event) bool {
	switch e.kind {
	case evWake:
		c := &s.calls[e.ref]
		return !c.live || uint64(c.serial) != e.aux || c.wake != e.gen
	case evDeadline:
		n := &s.nodes[e.node]
		for i := range n.runs {
			if n.runs[i].serial == e.aux {
				return n.runs[i].deadline != e.gen
			}
		}
		return true
	case evCPU:
		return s.nodes[e.node].cpu.gen != e.gen
	case evLink:
		return s.nodes[e.node].link.gen != e.gen
	}
	return false
}

func (s *shard) do(e *event) {
	switch e.kind {
	case evTick:
		s.tick()
	case evDo:
		s.pay.take(e.ref).(func())()
	case evArrival:
		s.arrival(e.ref)
	case evTurn:
		s.nextArrival(e.ref)
	case evCallers:
		s.stepCallers(e.ref)
	case evCall:
		s.call(origin{e.ref, e.node}, e.gen)
	case evTrace:
		s.replay()
	case evChange:
		s.change(&s.cfg.Changes[e.ref])
	case evWake:
		c := &s.calls[e.ref]
		c.waking = false
		s.step(&zonesched.Event{Kind: zonesched.EvWake, ID: c.id, Gen: e.gen})
	case evReport:
		s.step(&zonesched.Event{Kind: zonesched.EvHeartbeat, Heartbeat: s.pay.take(e.ref).(*wire.Heartbeat)})
	case evComplete:
		m := s.pay.take(e.ref).(*wire.Completion)
		s.hash = fold(s.hash, noiseKey(m.ID))
		s.step(&zonesched.Event{Kind: zonesched.EvCompletion, Completion: m})
	case evForward:
		s.forwardedIn(s.pay.take(e.ref).(*forward))
	case evForwarded:
		a := s.pay.take(e.ref).(*wire.Answer)
		s.hash = fold(s.hash, noiseKey(a.ID))
		s.step(&zonesched.Event{Kind: zonesched.EvForwardDone, ID: a.ID, Answer: a})
	case evGrant:
		s.step(&zonesched.Event{Kind: zonesched.EvGrant, Grant: s.pay.take(e.ref).(*wire.Grant)})
	case evPool:
		s.adopt(s.pay.take(e.ref).(*pooled))
	case evShares:
		s.step(&zonesched.Event{Kind: zonesched.EvShares, Shares: s.pay.take(e.ref).([]api.Share)})
	default:
		s.nodeEvent(e)
	}
}

func (s *shard) tick() {
	s.step(&zonesched.Event{Kind: zonesched.EvTick})
	if t := s.trainer; t != nil && t.seen > t.trained && t.seen >= retrainFirst &&
		s.now-t.at >= int64(s.cfg.Learn.Retrain.Every) {
		s.retrain()
	}
	if s.learned && s.now-s.published >= int64(s.cfg.Learn.Publish) {
		s.publish()
	}
	s.offer()
	if s.ticks++; s.ticks%4 == 0 && s.w.coord != nil {
		s.digests++
		l := s.core.Load()
		d := &api.Digest{
			Zone: s.name, Tier: s.cfg.Zones[s.at0].Core.Tier, Region: s.cfg.Zones[s.at0].Core.Region, Epoch: s.core.Epoch(),
			Seq:   s.digests,
			Slots: l.Slots, Busy: l.Busy, Queued: l.Queued, Delayed: l.Delayed, Kinds: s.core.Kinds(api.MaxNodeKinds),
		}
		for _, f := range s.core.FunctionLoads(s.clock(), api.MaxDigestClasses) {
			d.Classes = append(d.Classes, api.ClassLoad{Class: f.Function, RatePerS: f.RatePerS, MeanMs: f.MeanMs})
		}
		s.core.RequestShares(s.clock(), d)
		s.post(-1, evDigest, d)
	}
	s.at(s.now+int64(zonesched.TickEvery), event{kind: evTick})
}

// post sends a message to another zone, or to the coordinator (-1). Payload and inputs of forwarded calls queue for the
// link. Only the sender tracks this queue, so zones share no data within a window.
func (s *shard) post(to int32, k kind, body any) {
	l, bytes, leaves := s.w.link(s.at0, to), int64(0), s.now
	if f, ok := body.(*forward); ok {
		bytes = f.inv.PayBytes + f.inv.InputBytes()
	}
	if bytes > 0 && l.Mbps > 0 {
		leaves = max(leaves, s.leaves[to]) + ns(float64(bytes)*8/(l.Mbps*1e3))
		s.leaves[to] = leaves
	}
	s.outbox = append(s.outbox, letter{at: leaves + int64(l.Latency), to: to, kind: k, body: body})
}

// A generated id has a fixed format: "~", zone and function (4 hex digits each), the number of the call in its zone
// (10), and the caller's slot (6). So the call can be found without a map. No other id begins with "~".
const idLen = 1 + 4 + 4 + 10 + 6

func (s *shard) newID(fn, slot int32, number uint64) string {
	var b [idLen]byte
	b[0] = '~'
	hex(b[1:5], uint64(s.at0))
	hex(b[5:9], uint64(fn))
	hex(b[9:19], number)
	hex(b[19:], uint64(slot))
	return string(b[:])
}

func hex(to []byte, x uint64) {
	for i := len(to) - 1; i >= 0; i-- {
		to[i] = "0123456789abcdef"[x&15]
		x >>= 4
	}
}

func unhex(s string) int32 {
	x := int32(0)
	for i := range len(s) {
		d := s[i] - '0'
		if d > 9 {
			d = s[i] - 'a' + 10
		}
		x = x<<4 | int32(d)
	}
	return x
}

// callerOf returns the slot of an unanswered call, or -1.
func (s *shard) callerOf(id string) int32 {
	if len(id) == idLen && id[0] == '~' && unhex(id[1:5]) == s.at0 {
		if i := unhex(id[19:]); i >= 0 && int(i) < len(s.calls) && s.calls[i].live && s.calls[i].id == id {
			return i
		}
	}
	if i, ok := s.named[id]; ok {
		return i
	}
	return -1
}

// functionOf returns the function of a dispatched call.
func (s *shard) functionOf(id string, fn *api.Function) int32 {
	if len(id) == idLen && id[0] == '~' {
		return unhex(id[5:9])
	}
	return s.w.fnAt[fnName{fn.Tenant, fn.Name}]
}

// noiseKey returns the part of an id that is the same under every policy.
func noiseKey(id string) uint64 {
	if len(id) == idLen && id[0] == '~' {
		id = id[:19]
	}
	return foldString(foldBasis, id)
}

// newCaller reserves a slot.
func (s *shard) newCaller(fn, home int32) int32 {
	var i int32
	if n := len(s.free); n > 0 {
		i = s.free[n-1]
		s.free = s.free[:n-1]
	} else {
		s.calls = append(s.calls, caller{})
		i = int32(len(s.calls) - 1)
	}
	c := &s.calls[i]
	*c = caller{arrived: s.now, serial: c.serial + 1, fn: fn, home: home, by: nobody, live: true}
	s.open++
	return i
}

// invoke gives the zone a call that has an id from its caller.
func (s *shard) invoke(inv *api.Invocation) {
	if s.callerOf(inv.ID) >= 0 {
		s.violate("call %s is given twice", inv.ID)
		return
	}
	fn, ok := s.w.fnAt[fnName{inv.Tenant, inv.Function}]
	if !ok {
		s.violate("call %s of a function that is not there: %s", inv.ID, inv.FunctionID())
		return
	}
	i := s.newCaller(fn, -1)
	s.calls[i].id = inv.ID
	s.named[inv.ID] = i
	s.accept(i, inv)
}

func (s *shard) accept(i int32, inv *api.Invocation) {
	c := &s.calls[i]
	c.request = requestOf(inv.Payload)
	c.due = inv.BudgetMs > 0 || s.cfg.Functions[c.fn].Spec.Objective.Deadline > 0
	if c.counted = s.now >= int64(s.cfg.Warmup); c.counted {
		st := &s.stats[c.fn][c.request.route]
		st.Calls++
		st.Open++
		if c.due {
			st.Deadlines++
			st.OpenDue++
		}
	}
	s.step(&zonesched.Event{Kind: zonesched.EvArrive, Call: inv})
}

// forward is a call that is sent to another zone.
type forward struct {
	inv   *api.Invocation
	home  int32
	grant uint64
	epoch api.Epoch
}

func (s *shard) forwardedIn(f *forward) {
	i := s.newCaller(s.w.fnAt[fnName{f.inv.Tenant, f.inv.Function}], f.home)
	s.calls[i].id = f.inv.ID
	s.calls[i].request = requestOf(f.inv.Payload)
	s.named[f.inv.ID] = i
	s.step(&zonesched.Event{Kind: zonesched.EvArrive, Call: f.inv, GrantID: f.grant, GrantEpoch: f.epoch})
}

func (s *shard) answered(a *wire.Answer) {
	i := s.callerOf(a.ID)
	if s.answers != nil {
		s.answers[a.ID]++
		s.results[a.ID] = a
	}
	if i < 0 {
		s.violate("call %s has an answer, but no caller waits for it", a.ID)
		return
	}
	c := &s.calls[i]
	s.hash = fold(s.hash, noiseKey(a.ID))
	if c.waking {
		s.void++
	}
	if c.home >= 0 {
		s.post(c.home, evForwarded, a)
	} else if c.counted {
		s.count(c, a)
	}
	if len(s.named) > 0 {
		delete(s.named, a.ID)
	}
	c.live, c.id = false, ""
	s.free = append(s.free, i)
	s.open--
	if c.by != nobody {
		s.hear(c, a)
	}
	if s.onAnswer != nil {
		s.onAnswer(a.ID)
	}
}

func (s *shard) count(c *caller, a *wire.Answer) {
	st, t := &s.stats[c.fn][c.request.route], &a.Timing
	st.Open--
	if c.due {
		st.OpenDue--
	}
	// End when the node has finished. The delay of its report is the same under all policies, and would hide
	// differences.
	total := ms(s.now - c.arrived - int64(s.cfg.Late))
	switch {
	case a.Code == api.CodeOK:
		st.Answered++
		st.TotalMs += total
		st.ExecMs += t.FetchMs + t.InitMs + t.RunMs
		st.DelayMs += t.DelayMs
		st.QueueMs += t.QueueMs
		st.FetchedBytes += t.FetchedBytes
		st.Latency.Add(total)
		if t.Start != api.SandboxWarm {
			st.ColdStarts++
		}
	case a.Refused,
		t.Decision == api.DecisionRefused: // the second case: it was accepted first, but no node could meet its deadline
		st.Refused++
		if !c.due { // a refused call is a miss also without a deadline
			st.Deadlines++
			st.Misses++
			st.Undue++
		}
	default:
		st.Failed++
	}
	if c.due && (t.Missed || a.Code != api.CodeOK) {
		st.Misses++
	}
	switch t.Decision {
	case api.DecisionDelayed:
		st.Delayed++
		if c.safe {
			st.SafeWaits++
			if t.Missed || a.Code != api.CodeOK {
				st.SafeWaitMisses++
			}
		}
	case api.DecisionForwarded:
		st.Forwarded++
	}
}

// step gives the zone's core an event and executes the resulting actions.
func (s *shard) step(ev *zonesched.Event) {
	buf := s.acts[:0]
	s.acts = nil // the actions below may call step again
	acts := s.core.Step(s.clock(), ev, buf)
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

func (s *shard) zoneAction(a *zonesched.Action) {
	switch a.Kind {
	case zonesched.ActRun:
		n := nodeOf(a.Node)
		s.hash = fold(s.hash, uint64(n)<<8|uint64(a.Run.Echo.Kind))
		s.toNode(n, evRun, a.Run)
	case zonesched.ActWake:
		if i := s.callerOf(a.ID); i >= 0 {
			c := &s.calls[i]
			if c.waking {
				s.void++
			}
			c.wake, c.waking = a.Gen, true
			// A delayed call gets a wake-up.
			c.safe = c.safe || c.due && s.core.DelayedSafely(start.Add(time.Duration(s.now)), a.ID)
			s.at(int64(a.At.Sub(start)), event{kind: evWake, ref: i, aux: uint64(c.serial), gen: a.Gen})
		}
	case zonesched.ActAnswer:
		s.answered(a.Answer)
	case zonesched.ActSample:
		s.sample(a.Sample)
	case zonesched.ActCancelRun:
		s.toNode(nodeOf(a.Node), evCancel, a.ID)
	case zonesched.ActAck:
		s.toNode(nodeOf(a.Node), evAck, a.ID)
	case zonesched.ActHello:
		if a.Node != "" {
			s.toNode(nodeOf(a.Node), evHello, s.core.Epoch())
			break
		}
		for i := range s.nodes {
			s.toNode(int32(i), evHello, s.core.Epoch())
		}
	case zonesched.ActForward:
		s.post(s.w.zoneAt[a.To], evForward, &forward{a.Call, s.at0, a.GrantID, a.Epoch})
	case zonesched.ActGrant:
		s.grants++
		s.post(s.w.zoneAt[a.To], evGrant, a.Grant)
	}
}

// sample lets the zone learn, and publishes the forest if it is time.
func (s *shard) sample(x *api.Sample) {
	if s.learner == nil {
		return
	}
	if s.samples++; s.samples > uint64(s.cfg.Learn.Eager) && s.samples%uint64(s.cfg.Learn.Every) != 0 {
		return
	}
	if s.trainer != nil {
		if s.trainer.add(x) {
			s.retrain()
		}
		return
	}
	s.learner.Learn(x)
	s.learned = true
	if s.now-s.published >= int64(s.cfg.Learn.Publish) {
		s.publish()
	}
}

func (s *shard) publish() {
	if f := s.cfg.Learn.Freeze; f > 0 && s.now >= int64(f) {
		return
	}
	s.learned, s.published = false, s.now
	var p zonesched.Predictor = s.learner.Snapshot()
	if s.trainer != nil {
		p = boundless{p}
	}
	s.step(&zonesched.Event{Kind: zonesched.EvModel, Predictor: s.distort(p)})
}

func (s *shard) change(c *Change) {
	for i := range s.truths {
		if c.Function >= 0 && i != c.Function {
			continue
		}
		if c.Run > 0 {
			s.truths[i].runMs *= c.Run
			s.truths[i].routeFactor *= c.Run
		}
		if c.PerMB > 0 {
			s.truths[i].perMBMs *= c.PerMB
		}
	}
	if c.Class == "" || c.Speed <= 0 {
		return
	}
	for i := range s.nodes {
		if n := &s.nodes[i]; n.group.Core.Class == c.Class {
			s.passCPU(n)
			for k := range n.speed {
				n.speed[k] *= c.Speed
			}
			s.planCPU(n)
		}
	}
}

// delay draws the latency of a message between the scheduler and a node. ok is false if the message is lost.
func (s *shard) delay(n *node) (d int64, ok bool) {
	if s.starting {
		return 0, true
	}
	if s.rng.Float64() < s.cfg.Loss {
		return 0, false
	}
	return int64(n.group.Distance) + int64(s.rng.ExpFloat64()*float64(s.cfg.Latency)), true
}

func (s *shard) toNode(i int32, k kind, body any) {
	if d, ok := s.delay(&s.nodes[i]); ok {
		s.at(s.now+d, event{kind: k, node: i, ref: s.pay.put(body)})
	}
}

func (s *shard) toZone(n *node, k kind, body any) {
	if d, ok := s.delay(n); ok {
		if !s.starting {
			d += int64(s.cfg.Late)
		}
		s.at(s.now+d, event{kind: k, node: n.index, ref: s.pay.put(body)})
	}
}

func (s *shard) violate(format string, args ...any) {
	if s.violation == "" {
		s.violation = fmt.Sprintf("at %v in zone %s: ", time.Duration(s.now), s.name) + fmt.Sprintf(format, args...)
	}
}

// nodeOf returns the index at the end of a node's name.
func nodeOf(name string) int32 {
	i, err := strconv.Atoi(name[len(name)-5:])
	if err != nil {
		panic(err) // impossible: the simulator chose the name
	}
	return int32(i)
}
