package rollout

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

// behavior is how a version runs at a simulated site.
type behavior struct{ errors, runMs, sigma, cold float64 }

func randomSite(r *rand.Rand) behavior {
	b := behavior{errors: .03 * r.Float64(), runMs: 5 + 200*r.Float64(), sigma: .1 + .9*r.Float64(), cold: r.Float64() / 2}
	if r.IntN(50) == 0 {
		b.errors = .1 + .9*r.Float64()
	}
	return b
}

func (b behavior) call(r *rand.Rand, runs *api.Runs) {
	failed := r.Float64() < b.errors
	runs.Count(failed)
	if !failed && r.Float64() >= b.cold {
		runs.Time(math.Log(b.runMs) + b.sigma*r.NormFloat64())
	}
}

// callsToFail judges one of 200 sites after each call. It returns limit if the site has not failed before.
func callsToFail(r *rand.Rand, before, after behavior, history, limit int) int {
	var stable, candidate api.Runs
	for range history {
		before.call(r, &stable)
	}
	for v := (Verdict{}); int(candidate.Calls) < limit && v.State != Failed; v.judge(stable, candidate, 200) {
		after.call(r, &candidate)
	}
	return int(candidate.Calls)
}

func TestGoodRolloutsRarelyAbort(t *testing.T) {
	const rollouts = 1000
	r, aborted := rand.New(rand.NewPCG(1, 1)), 0
	for range rollouts {
		failed := 0
		for range 200 {
			before := randomSite(r)
			after := before
			after.runMs *= .8 + .45*r.Float64()
			if calls := 5 + r.IntN(96); callsToFail(r, before, after, 5+r.IntN(296), calls) < calls {
				failed = 1
			}
		}
		aborted += failed
	}
	t.Logf("%d of %d good rollouts abort", aborted, rollouts)
	if aborted >= rollouts/100 {
		t.Error("want fewer than 1 in 100")
	}
}

func TestBadVersionsAreDetected(t *testing.T) {
	for name, c := range map[string]struct {
		errors, slower float64
		median         int
	}{"30 % errors": {.3, 1, 100}, "five times slower": {0, 5, 40}, "broken": {1, 1, 10}} {
		r := rand.New(rand.NewPCG(2, 2))
		var calls []int
		for range 1000 {
			before := randomSite(r)
			after := before
			after.errors = max(after.errors, c.errors)
			after.runMs *= c.slower
			calls = append(calls, callsToFail(r, before, after, 200, 1000))
		}
		slices.Sort(calls)
		t.Logf("%s: median %d calls, 90th percentile %d", name, calls[500], calls[900])
		if calls[500] > c.median {
			t.Errorf("%s: want a median of at most %d", name, c.median)
		}
	}
}

func TestVerdicts(t *testing.T) {
	healthy, brokenLately := api.Runs{Calls: 9000}, api.Runs{Calls: 9000, Errors: 4, Recent: 0b1111}
	for name, c := range map[string]struct {
		stable, candidate api.Runs
		want              State
	}{
		"no calls":           {healthy, api.Runs{}, Waiting},
		"few errors":         {healthy, api.Runs{Calls: 12, Errors: 3}, Suspect},
		"failing before":     {brokenLately, api.Runs{Calls: 50, Errors: 50}, Passed},
		"no baseline":        {api.Runs{}, api.Runs{Calls: 8, Errors: 8}, Failed},
		"impossible numbers": {healthy, api.Runs{Calls: 9, Errors: 99, Timed: 1, LogMs: 1e300}, Failed},
	} {
		var v Verdict
		v.judge(c.stable, c.candidate, 200)
		if v.State != c.want || math.IsInf(v.Candidate.RunMs, 0) {
			t.Errorf("%s: %v, want %s", name, v, c.want)
		}
	}
}

func TestQuorum(t *testing.T) {
	for _, c := range []struct {
		first  State
		second []State
		want   bool
	}{
		{Passed, []State{Passed, Waiting, Offline, Ignored}, true},
		{Passed, []State{Passed, Waiting, Suspect}, false},
		{Passed, []State{Offline}, true},
		{Offline, []State{Offline}, false}, // as a new leader of the coordinators sees it
	} {
		verdicts := []Verdict{{Wave: 1, State: c.first}}
		for i, state := range c.second {
			verdicts = append(verdicts, Verdict{Wave: 2, Place: string(rune('a' + i)), State: state})
		}
		if quorumOf(verdicts, 2).reached() != c.want {
			t.Errorf("%v", c)
		}
	}
}

func TestFailuresWithoutAVersionCountForTheOneOfTheirTime(t *testing.T) {
	var m zoneMemory
	m.runs(&api.ZoneVersion{Version: 1, Runs: []api.Runs{{Version: 1, Calls: 90}, {Calls: 2, Errors: 2}}}, 1, 2)
	stable, candidate := m.runs(&api.ZoneVersion{Version: 2, Runs: []api.Runs{{Calls: 9, Errors: 9}}}, 1, 2)
	if stable.Calls != 92 || stable.Errors != 2 || candidate.Errors != 7 {
		t.Errorf("stable %+v, candidate %+v", stable, candidate)
	}
}
