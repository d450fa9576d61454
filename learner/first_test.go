package learner

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

// made is a call of a made-up function on one of four nodes, decided about with what the forest says.
func made(f *Forest, name string, at api.SandboxState, initMs, runMs float64) (e api.Estimate, s *api.Sample) {
	var w world
	c := call{req: api.Request{Function: name, Runtime: api.RuntimeWasm, MemoryMB: 32, Alpha: .05},
		cand: api.Candidate{Node: "n", Sandbox: at, Slots: 4, LinkMbps: 1000}}
	var out [1]api.Estimate
	if f != nil {
		f.Estimate(&c.req, []api.Candidate{c.cand}, out[:])
	}
	w.rnd = rand.New(rand.NewPCG(1, 1))
	s = w.sample(&c, &out[0])
	s.FetchMs, s.InitMs, s.RunMs = 0, initMs, runMs
	return out[0], s
}

// A no-op was started cold once and then called warm, with run times that differ by factors which nobody notices.
// The next cold start is predicted at about what the only one took.
func TestOneColdStartPredictsTheNext(t *testing.T) {
	for calls := 20; calls <= 640; calls *= 2 {
		l, rng := testLearner(t, "a"), rand.New(rand.NewPCG(uint64(calls), 1))
		for i := range calls {
			at, initMs := api.SandboxWarm, 0.
			if i == 0 {
				at, initMs = api.SandboxNone, 650
			}
			_, s := made(l.Snapshot(), "t/noop", at, initMs, .01*math.Exp(1.5*rng.NormFloat64()))
			l.Learn(s)
		}
		cold, _ := made(l.Snapshot(), "t/noop", api.SandboxNone, 0, 0)
		warm, _ := made(l.Snapshot(), "t/noop", api.SandboxWarm, 0, 0)
		if ms := cold.MedianMs(); ms < 325 || ms > 1300 {
			t.Errorf("after %d calls a cold start is predicted to take %.1f ms, want about 650", calls, ms)
		}
		if ms := warm.MedianMs(); ms > 2 {
			t.Errorf("after %d calls a warm one is predicted to take %.1f ms, want about 1", calls, ms)
		}
	}
}

// A crowd of calls of a new function is decided about before anything is known of it. What they take says how wrong
// a guess was, and nothing of later calls, whether there was no model at all or one that knows other functions.
func TestGuessesTeachNothing(t *testing.T) {
	for _, known := range []int{0, 200} {
		l := testLearner(t, "a")
		for i := range known {
			_, s := made(l.Snapshot(), fmt.Sprintf("t/f%d", i%3), api.SandboxWarm, 0, 2+float64(i%7)/10)
			l.Learn(s)
		}
		var before *Forest
		if known > 0 {
			before = l.Snapshot()
		}
		for range 100 {
			_, s := made(before, "t/new", api.SandboxNone, 60, 2000)
			l.Learn(s)
			if n := l.fns.get(hash(l.cfg.Seed, "t/new")).Count; n < 2 {
				continue
			}
			if e, _ := made(l.Snapshot(), "t/new", api.SandboxWarm, 0, 0); e.MedianMs() < 1000 || e.MedianMs() > 4000 {
				t.Fatalf("beside %d calls of others the next one is predicted to take %.0f ms, want about 2000", known,
					e.MedianMs())
			}
		}
	}
}

func TestStartsWithoutCallsPredictTheNext(t *testing.T) {
	l := testLearner(t, "a")
	echo := api.Echo{Function: "t/f", Runtime: api.RuntimeWasm, Sandbox: api.SandboxNone}
	for _, startMs := range []float64{8000, 46, 3000} { // of three versions
		for i := range 5 {
			l.Learn(&api.Sample{Echo: echo, StartMs: startMs, NewVersion: i == 0})
			if e, _ := made(l.Snapshot(), "t/f", api.SandboxNone, 0, 0); math.Abs(e.SetupMs-startMs) > 1 {
				t.Errorf("a start of %v ms is predicted to take %.0f ms", startMs, e.SetupMs)
			}
		}
	}
	if s := l.Stats(); s.Usable+s.Rows > 0 {
		t.Errorf("starts count as calls: %+v", s)
	}
}
