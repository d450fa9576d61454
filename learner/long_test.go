package learner

import (
	"fmt"
	"math"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

// What months of running, hostile tenants and broken nodes bring.

// yearling has learned some hundred calls of eight functions.
func yearling(t *testing.T) (*world, *Learner) {
	cfg := DefaultConfig()
	cfg.Zone, cfg.Window, cfg.Trees, cfg.ResidualTrees, cfg.Pick, cfg.Regrow = "z", 512, 2, 0, 2, 300
	l, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	w := newWorld(3, 8)
	w.run(l, 600, nil)
	return w, l
}

// ask is what l says of a call of fn, of any function for "", and what comes of it.
func ask(l *Learner, w *world, fn string, outcome api.Outcome) (api.Estimate, *api.Sample) {
	c := w.call()
	if fn != "" {
		c.req.Function = fn
	}
	var out [1]api.Estimate
	l.Snapshot().Estimate(&c.req, []api.Candidate{c.cand}, out[:])
	s := w.sample(&c, &out[0])
	s.Outcome = outcome
	return out[0], s
}

// A tenant whose calls crash or run out of time takes no bound from others, whether their functions are new or known.
func TestFailuresAreTheirFunctionsAffair(t *testing.T) {
	for _, outcome := range []api.Outcome{api.OutcomeCrash, api.OutcomeTimeout} {
		w, l := yearling(t)
		for i := range 400 {
			_, s := ask(l, w, "evil/f", outcome)
			l.Learn(s)
			for range 3 {
				_, s = ask(l, w, "", api.OutcomeOK)
				l.Learn(s)
			}
			if e, _ := ask(l, w, fmt.Sprint("new/f", i), api.OutcomeOK); math.IsInf(e.UpperMs, 1) {
				t.Fatalf("after %d failures (%v) of one function a new one has no bound", i+1, outcome)
			}
		}
		bounded := 0
		for range 100 {
			e, _ := ask(l, w, "", api.OutcomeOK)
			bounded += bit(!math.IsInf(e.UpperMs, 1))
		}
		if bounded < 90 {
			t.Errorf("after 400 failures (%v) of one function %d of 100 calls of others have a bound", outcome, bounded)
		}
		restored(t, l)
	}
}

// Counters of 32 bits are full after some weeks of a busy zone.
func TestCountersFillUp(t *testing.T) {
	w, l := yearling(t)
	l.fetch.N = math.MaxUint32
	for i := range l.rts {
		l.rts[i].Run.N = math.MaxUint32
	}
	l.fns.each(func(_ uint64, s *fnStat) { s.Count, s.SizeN, s.Dev.N = math.MaxUint32, math.MaxUint32, math.MaxUint32 })
	l.nodes.each(func(_ uint64, s *nodeStat) { s.N = math.MaxUint32 })
	w.run(l, 50, nil)
	for i := range 100 {
		fn := ""
		if i%10 == 0 {
			fn = fmt.Sprint("new/f", i)
		}
		if e, _ := ask(l, w, fn, api.OutcomeOK); !(math.Abs(e.Mu) < maxMean) {
			t.Fatalf("of %q: %+v", fn, e)
		}
	}
	restored(t, l)
}

func TestEchoWithoutANumber(t *testing.T) {
	w, l := yearling(t)
	_, s := ask(l, w, "", api.OutcomeOK)
	s.Echo.Mu = math.NaN()
	l.Learn(s)
	restored(t, l)
}

// Where one tenant is left in the window, nothing of it is shown to other zones.
func TestNoTreeOfOneTenant(t *testing.T) {
	w, l := yearling(t)
	if len(l.Export(2)) == 0 {
		t.Fatal("nothing is exported of several tenants either")
	}
	for range 600 {
		_, s := ask(l, w, "sole/f", api.OutcomeOK)
		l.Learn(s)
	}
	if trees := l.Export(2); len(trees) != 0 {
		t.Errorf("%d trees rest on one tenant's calls", len(trees))
	}
}
