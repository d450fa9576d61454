package bench

import (
	"container/heap"
	"context"
	"fmt"
	"math/rand/v2"
	"runtime"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/minheap"
	"github.com/rubato-faas/rubato/internal/base/timerheap"
	"github.com/rubato-faas/rubato/internal/nodeagent"
	"github.com/rubato-faas/rubato/learner"
	"github.com/rubato-faas/rubato/zonesched"
	"github.com/rubato-faas/rubato/zonesched/callers"
)

const (
	// virtualStep is the resolution of virtual time. Each message takes one step.
	virtualStep = time.Millisecond
	// virtualPublish is how often the leader gets a new forest, as with the default zone.sample_flush.
	virtualPublish = 50 * time.Millisecond
	// virtualLearned limits the samples that are learned for each forest. The learner is no part of the loop.
	virtualLearned = 50
)

// virtualSwarm measures a leader's loop at loads that one machine cannot generate. The loop's cores and timers are
// real, and so are the nodes' cores, but they take turns on one thread in virtual time. The loop's turns are timed by
// the CPU clock of that thread.
type virtualSwarm struct {
	o          SwarmOptions
	population *population
	rng        *rand.Rand
	now        time.Time
	nodes      []*lightNode
	byName     map[string]*lightNode
	later      minheap.Of[virtualTimer] // of the nodes
	learner    *learner.Learner
	loop       virtualLoop

	// What waits for the loop's next turn.
	completions []*wire.Completion
	heartbeats  []*wire.Heartbeat

	arrivals float64 // calls that are due
	calls    int     // begun so far
	tally    virtualTally
}

// virtualTally is what a phase has counted.
type virtualTally struct {
	forCalls, forNodes     time.Duration // CPU time of the loop
	served, cold, rejected int
	reports, listed        int // heartbeats, and their sandbox reports
}

// virtualLoop does what package zoned does on its loop for synchronous calls. It sends nothing.
type virtualLoop struct {
	zone    *zonesched.Zone
	callers *callers.Callers
	timers  timerheap.Heap
	actions []zonesched.Action
	sent    []zonesched.Action // for nodes and the learner
}

var virtualEpoch = api.Epoch{Generation: 1, Revision: 1}

func (l *virtualLoop) step(now time.Time, ev *zonesched.Event) {
	l.actions = l.zone.Step(now, ev, l.actions[:0])
	for i := range l.actions {
		switch a := &l.actions[i]; a.Kind {
		case zonesched.ActWake:
			l.timers.Set(a.ID, a.Gen, a.At)
		case zonesched.ActRespond:
			l.timers.Remove(a.ID)
			l.stepCallers(now, &callers.Event{Kind: callers.EvResponse, ID: a.ID, Response: a.Response})
		default:
			l.sent = append(l.sent, *a)
		}
	}
}

func (l *virtualLoop) stepCallers(now time.Time, ev *callers.Event) {
	var buf [4]callers.Action
	actions := l.callers.Step(now, ev, buf[:0])
	for i := range actions {
		switch a := &actions[i]; a.Kind {
		case callers.ActBegin:
			l.step(now, &zonesched.Event{Kind: zonesched.EvArrive, Call: a.Arrival.Call})
		case callers.ActRespond:
			a.Respond(a.Response)
		}
	}
}

// swarmInVirtualTime is Swarm with SwarmOptions.Virtual. It warms up for one phase, and measures a second one.
func swarmInVirtualTime(ctx context.Context, o SwarmOptions) (*Report, error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	s, err := newVirtualSwarm(o)
	if err != nil {
		return nil, err
	}
	steps := int(o.PhaseDuration / virtualStep)
	for step := range 2 * steps {
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		o.Progress(step, 2*steps, "calls in virtual time")
		if step == steps {
			s.tally = virtualTally{}
		}
		s.advance(step)
	}
	return s.report()
}

func newVirtualSwarm(o SwarmOptions) (s *virtualSwarm, err error) {
	s = &virtualSwarm{
		o: o, population: newPopulation(&o), rng: rand.New(rand.NewPCG(1, 2)), byName: map[string]*lightNode{},
		now: time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC), loop: virtualLoop{callers: callers.New()},
	}
	zone, model := zonesched.DefaultConfig(), learner.DefaultConfig()
	zone.Zone, model.Zone = swarmZone(0), swarmZone(0)
	zone.NodeTimeout = max(zone.NodeTimeout, 3*o.Heartbeat)
	if s.loop.zone, err = zonesched.New(zone); err != nil {
		return nil, err
	}
	if s.learner, err = learner.New(model); err != nil {
		return nil, err
	}
	for i := range o.Nodes {
		o.Progress(i, o.Nodes, "filling nodes")
		n, err := newLightNode(&s.o, s.population, i, s.Now)
		if err != nil {
			return nil, err
		}
		n.host = s
		s.nodes = append(s.nodes, n)
		s.byName[n.name] = n
	}
	s.loop.step(s.now, &zonesched.Event{Kind: zonesched.EvFunctions, Functions: s.population.functions})
	s.loop.step(s.now, &zonesched.Event{Kind: zonesched.EvLead, Epoch: virtualEpoch})
	s.loop.stepCallers(s.now, &callers.Event{Kind: callers.EvLead, Epoch: virtualEpoch})
	s.deliver()
	return s, nil
}

// advance gives the loop and then the nodes their turns of one step.
func (s *virtualSwarm) advance(step int) {
	s.now = s.now.Add(virtualStep)
	every := func(interval time.Duration) bool { return step%int(interval/virtualStep) == 0 }
	var forest *learner.Forest
	if every(virtualPublish) {
		forest = s.learner.Snapshot()
	}
	arrivals := s.newCalls()

	began := threadCPU()
	for _, hb := range s.heartbeats {
		s.loop.step(s.now, &zonesched.Event{Kind: zonesched.EvHeartbeat, Heartbeat: hb})
	}
	if every(zonesched.TickInterval) {
		s.loop.step(s.now, &zonesched.Event{Kind: zonesched.EvTick})
	}
	reported := threadCPU()
	if forest != nil {
		s.loop.step(s.now, &zonesched.Event{Kind: zonesched.EvPredictor, Predictor: forest})
	}
	for _, c := range s.completions {
		s.loop.step(s.now, &zonesched.Event{Kind: zonesched.EvCompletion, Completion: c})
	}
	for _, ar := range arrivals {
		s.loop.stepCallers(s.now, &callers.Event{Kind: callers.EvArrive, Arrival: ar})
	}
	for t := range s.loop.timers.Expired(s.now) {
		s.loop.step(s.now, &zonesched.Event{Kind: zonesched.EvWake, ID: t.ID, Gen: t.Gen})
	}
	ended := threadCPU()
	clock := threadCPU() - ended // what reading the clock adds to each interval
	s.tally.forNodes += reported - began - clock
	s.tally.forCalls += ended - reported - clock

	s.heartbeats = s.heartbeats[:0]
	s.completions = s.completions[:0]
	s.deliver()
	for len(s.later) > 0 && !s.later[0].at.After(s.now) {
		heap.Pop(&s.later).(virtualTimer).run()
	}
	period := int(s.o.Heartbeat / virtualStep)
	for i := step % period; i < len(s.nodes); i += period {
		s.nodes[i].step(&nodeagent.Event{Kind: nodeagent.EvTick})
	}
}

// newCalls returns the calls of one step: those of the rate, or as many as keep the queue at its length.
func (s *virtualSwarm) newCalls() (arrivals []*callers.Arrival) {
	s.arrivals += s.o.Rate * virtualStep.Seconds()
	if s.o.Queue > 0 { // at most twice the rate, so that the calls of the first slots do not complete together
		missing := s.o.Nodes*lightSlots + s.o.Queue - s.loop.callers.Len()
		s.arrivals = min(s.arrivals+s.o.Rate*virtualStep.Seconds(), float64(missing))
	}
	for ; s.arrivals >= 1; s.arrivals-- {
		f := &s.population.functions[s.population.draw(s.rng)]
		s.calls++
		call := &api.Invocation{ID: fmt.Sprintf("%026d", s.calls), Tenant: f.Tenant, Function: f.Name}
		arrivals = append(arrivals, &callers.Arrival{Call: call, Respond: s.responded})
	}
	return arrivals
}

func (s *virtualSwarm) responded(a *wire.Response) {
	if a.Code != api.CodeOK {
		s.tally.rejected++
		return
	}
	s.tally.served++
	if a.Timing.Start != api.SandboxWarm {
		s.tally.cold++
	}
}

// deliver carries out the loop's actions for nodes and for the learner.
func (s *virtualSwarm) deliver() {
	keep := virtualLearned / (s.o.Rate * virtualPublish.Seconds())
	for i := 0; i < len(s.loop.sent); i++ { // a list of objects is a further step
		a := s.loop.sent[i]
		switch n := s.byName[a.Node]; a.Kind {
		case zonesched.ActRun:
			n.step(&nodeagent.Event{Kind: nodeagent.EvRun, Run: a.Run})
		case zonesched.ActAck:
			n.step(&nodeagent.Event{Kind: nodeagent.EvAck, Epoch: virtualEpoch, IDs: []string{a.ID}})
		case zonesched.ActAskObjects:
			s.loop.step(s.now, &zonesched.Event{Kind: zonesched.EvObjects, ID: a.Node, Objects: new(n.core.Objects())})
		case zonesched.ActAskSandboxes:
			n.step(&nodeagent.Event{Kind: nodeagent.EvHello, Epoch: a.Epoch, Check: true, Relist: true})
		case zonesched.ActHello:
			s.hello(n)
		case zonesched.ActSample:
			if s.rng.Float64() < keep {
				s.learner.Learn(a.Sample)
			}
		}
	}
	s.loop.sent = s.loop.sent[:0]
	for _, job := range s.learner.Jobs() {
		job.Build()
	}
}

// hello greets a node, or with nil all.
func (s *virtualSwarm) hello(to *lightNode) {
	for _, n := range s.nodes {
		if to == nil || n == to {
			n.step(&nodeagent.Event{Kind: nodeagent.EvHello, Epoch: virtualEpoch})
		}
	}
}

func (s *virtualSwarm) report() (*Report, error) {
	t, seconds := &s.tally, s.o.PhaseDuration.Seconds()
	if t.served == 0 {
		return nil, fmt.Errorf("bench swarm: no call has completed in %v: use a longer --for", s.o.PhaseDuration)
	}
	r := &Report{Bench: "swarm", Env: Environment()}
	r.Add("nodes", float64(s.o.Nodes), "")
	r.Add("calls.per_s", float64(t.served)/seconds, "1/s")
	r.Add("calls.cold", 100*float64(t.cold)/float64(t.served), "%")
	r.Add("calls.failed", float64(t.rejected), "")
	r.Add("calls.waiting", float64(s.loop.zone.Inspect().Waiting()), "")
	r.Add("sandboxes_per_heartbeat", float64(t.listed)/float64(max(t.reports, 1)), "")
	r.Add("observed.loop_busy_share", (t.forCalls+t.forNodes).Seconds()/seconds, "")
	addLoopLimit(r, &s.o, t.forCalls.Seconds()/float64(t.served), t.forNodes.Seconds()/float64(s.o.Nodes)/seconds)
	r.Note("virtual time: CPU time of the loop's cores and timers, without its mailbox; a call runs for %v",
		s.o.runTime())
	return r, nil
}

// Now is the virtual time.
func (s *virtualSwarm) Now() time.Time { return s.now }

// After implements lightHost.
func (s *virtualSwarm) After(d time.Duration, f func()) {
	heap.Push(&s.later, virtualTimer{s.now.Add(d), f})
}

// Send implements lightHost.
func (s *virtualSwarm) Send(_ string, message any) {
	switch m := message.(type) {
	case *wire.Completion:
		s.completions = append(s.completions, m)
	case *wire.Heartbeat:
		s.heartbeats = append(s.heartbeats, m)
		s.tally.reports++
		s.tally.listed += len(m.Sandboxes)
	}
}

// threadCPU returns the CPU time of this thread.
func threadCPU() time.Duration {
	var t unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &t) // it fails only for an unknown clock
	return time.Duration(t.Nano())
}

type virtualTimer struct {
	at  time.Time
	run func()
}

func (t virtualTimer) Before(o virtualTimer) bool { return t.at.Before(o.at) }
