package rollout

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sort"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/nodeagent"
	"github.com/rubato-faas/rubato/internal/testkit/soaktest"
	"github.com/rubato-faas/rubato/learner"
	"github.com/rubato-faas/rubato/zonesched"
)

// patience is how long a shop's callers wait.
const patience = 2 * time.Second

// conditions are those of a shop, and equal for both versions.
type conditions struct {
	start, run, download time.Duration // on average
	link                 time.Duration // between leader and node, each way
	gap                  time.Duration // between calls, on average
	badRequests          float64
	concurrency          int
	finishAbandoned      bool
}

// shop runs the cores of a zone, its learner and its node in virtual time.
type shop struct {
	conditions
	errors, hangs float64 // the candidate's own

	rng     *rand.Rand
	now     time.Time
	timers  []timer // in order of time
	zone    *zonesched.Zone
	node    *nodeagent.Node
	learner *learner.Learner
	calls   int
	gaveUp  int
}

type timer struct {
	at   time.Time
	fire func()
}

func newShop(t *testing.T, seed uint64) *shop {
	t.Helper()
	r := rand.New(rand.NewPCG(seed, 3))
	oneOf := func(ms ...int) time.Duration { return time.Duration(ms[r.IntN(len(ms))]) * time.Millisecond }
	s := &shop{rng: r, now: time.Unix(2e9, 0),
		start: oneOf(50, 500, 1800, 6000), run: oneOf(5, 100, 400), download: oneOf(10, 3000), link: oneOf(1, 150),
		gap: oneOf(150, 500), badRequests: 0.1 * float64(r.IntN(3)), concurrency: 1 + 7*r.IntN(2),
		finishAbandoned: r.IntN(2) == 0}
	zone := zonesched.DefaultConfig()
	zone.Zone = "shop"
	node := nodeagent.DefaultConfig()
	node.Zone, node.Name, node.Slots, node.MemoryMB = "shop", "n", 8, 8000
	epoch := api.Epoch{Generation: 1, Revision: 1}
	var errs [3]error
	s.zone, errs[0] = zonesched.New(zone)
	s.node, errs[1] = nodeagent.New(node, 1, epoch)
	s.learner, errs[2] = learner.New(learner.DefaultConfig())
	if errs != [3]error{} {
		t.Fatal(errs)
	}
	s.toZone(zonesched.Event{Kind: zonesched.EvLead, Epoch: epoch})
	s.toNode(nodeagent.Event{Kind: nodeagent.EvHello, Epoch: epoch})
	s.every(zonesched.TickInterval, func() { s.toZone(zonesched.Event{Kind: zonesched.EvTick}) })
	s.every(time.Second/2, func() { s.toNode(nodeagent.Event{Kind: nodeagent.EvTick}) })
	s.every(time.Second, func() {
		s.toZone(zonesched.Event{Kind: zonesched.EvPredictor, Predictor: s.learner.Snapshot()})
	})
	return s
}

func (s *shop) after(d time.Duration, fire func()) {
	at := s.now.Add(max(d, 0))
	i := sort.Search(len(s.timers), func(i int) bool { return s.timers[i].at.After(at) })
	s.timers = slices.Insert(s.timers, i, timer{at, fire})
}

func (s *shop) every(d time.Duration, fire func()) {
	fire()
	s.after(d, func() { s.every(d, fire) })
}

func (s *shop) pass(d time.Duration) {
	end := s.now.Add(d)
	for s.timers[0].at.Before(end) {
		next := s.timers[0]
		s.timers = s.timers[1:]
		s.now = next.at
		next.fire()
	}
	s.now = end
}

func (s *shop) about(d time.Duration) time.Duration {
	return time.Duration(float64(d) * (0.7 + 0.6*s.rng.Float64()))
}

func (s *shop) toZone(ev zonesched.Event) {
	send := func(m nodeagent.Event) {
		m.Epoch = s.zone.Epoch()
		s.after(s.link, func() { s.toNode(m) })
	}
	for _, a := range s.zone.Step(s.now, &ev, nil) {
		switch a.Kind {
		case zonesched.ActRun:
			send(nodeagent.Event{Kind: nodeagent.EvRun, Run: a.Run})
		case zonesched.ActCancelRun:
			s.gaveUp++
			send(nodeagent.Event{Kind: nodeagent.EvCancel, ID: a.ID, Left: a.Left})
		case zonesched.ActAck:
			send(nodeagent.Event{Kind: nodeagent.EvAck, IDs: []string{a.ID}})
		case zonesched.ActWake:
			s.after(a.At.Sub(s.now), func() { s.toZone(zonesched.Event{Kind: zonesched.EvWake, ID: a.ID, Gen: a.Gen}) })
		case zonesched.ActSample:
			s.learner.Learn(a.Sample)
		default:
		}
	}
}

func (s *shop) toNode(ev nodeagent.Event) {
	send := func(m zonesched.Event) { s.after(s.link, func() { s.toZone(m) }) }
	takes := func(d time.Duration, done nodeagent.Event) { s.after(s.about(d), func() { s.toNode(done) }) }
	for _, a := range s.node.Step(s.now, &ev, nil) {
		executed := nodeagent.Event{Kind: nodeagent.EvExecuted, ID: a.ID, Sandbox: a.Sandbox}
		switch a.Kind {
		case nodeagent.ActFetchArtifact:
			takes(s.download, nodeagent.Event{Kind: nodeagent.EvArtifact, Digest: a.Digest})
		case nodeagent.ActPrepare:
			takes(0, nodeagent.Event{Kind: nodeagent.EvPrepared, Digest: a.Digest})
		case nodeagent.ActStart:
			takes(s.start, nodeagent.Event{Kind: nodeagent.EvStarted, Sandbox: a.Sandbox})
		case nodeagent.ActExec:
			if s.rng.Float64() < s.badRequests+s.errors {
				executed.Outcome, executed.Code = api.OutcomeFunctionError, api.CodeFunction
			}
			if s.rng.Float64() >= s.hangs {
				takes(s.run, executed)
			}
		case nodeagent.ActStop:
			executed.Outcome = a.Outcome
			executed.Broken = s.concurrency == 1
			takes(0, executed)
		case nodeagent.ActComplete:
			send(zonesched.Event{Kind: zonesched.EvCompletion, Completion: a.Completion})
		case nodeagent.ActReport:
			send(zonesched.Event{Kind: zonesched.EvHeartbeat, Heartbeat: s.node.Heartbeat(s.now)})
		default:
		}
	}
}

func (s *shop) deploy(version uint64) {
	f := api.Function{
		Tenant: "t", Name: "f", Version: version, Runtime: api.RuntimeProcess, MemoryMB: 100, Timeout: 30 * time.Second,
		Artifact: api.SHA256(fmt.Append(nil, version)), ArtifactBytes: 1 << 10,

		Concurrency: s.concurrency}
	marks := map[string]api.Controls{"t/f": {FinishAbandoned: s.finishAbandoned}}
	s.toZone(zonesched.Event{Kind: zonesched.EvFunctions, Functions: []api.Function{f}, Marks: marks})
}

// call makes a call whose caller waits so long, and lets the time until the next one pass.
func (s *shop) call(wait time.Duration) {
	s.calls++
	id := fmt.Sprint("c", s.calls)
	s.toZone(zonesched.Event{Kind: zonesched.EvArrive, Call: &api.Invocation{ID: id, Tenant: "t", Function: "f"}})
	s.after(wait, func() { s.toZone(zonesched.Event{Kind: zonesched.EvCancel, ID: id, Left: true}) })
	s.pass(time.Duration(s.rng.ExpFloat64() * float64(s.gap)))
}

// rollOut judges a candidate after each call, against a baseline in which nobody gave up. It has had no start check.
func (s *shop) rollOut(errors, hangs float64) (v Verdict) {
	s.deploy(1)
	s.pass(time.Second)
	for range 200 {
		s.call(20 * time.Second)
	}
	s.pass(20 * time.Second)
	s.errors = errors
	s.hangs = hangs
	s.deploy(2)
	for i := 0; i < 400 && v.State != Failed; i++ {
		s.call(patience)
		counts := s.zone.Inspect().Runs("t/f")
		v.judge(counts.RunsOf(1), counts.RunsOf(2), 200, DefaultSlowMargin)
	}
	return v
}

func TestHealthyVersionSurvivesBadRequestsSlowLinksAndColdStarts(t *testing.T) {
	gaveUp := 0
	for seed := range uint64(soaktest.Pick(48, 200)) {
		s := newShop(t, seed)
		v := s.rollOut(0, 0)
		gaveUp += s.gaveUp
		if v.State == Failed || v.State == Waiting || v.Holds {
			t.Errorf("seed %d, %+v: %v", seed, s.conditions, v)
		}
	}
	if gaveUp == 0 {
		t.Error("no caller gave up, so the conditions are too mild")
	}
}

func TestBrokenVersionFailsUnderTheSameConditions(t *testing.T) {
	for _, c := range []struct{ errors, hangs float64 }{{1, 0}, {0, 0.4}, {0, 1}} {
		for seed := range uint64(soaktest.Pick(10, 50)) {
			s := newShop(t, seed)
			v := s.rollOut(c.errors, c.hangs)
			if v.State != Failed {
				t.Errorf("%+v, seed %d, %+v: %v", c, seed, s.conditions, v)
			}
		}
	}
}
