package rollout

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

// behavior is how a version runs at a simulated site.
type behavior struct{ errors, runMs, sigma, cold, disconnects, badMessages float64 }

func randomSite(r *rand.Rand) behavior {
	b := behavior{errors: .03 * r.Float64(), runMs: 5 + 200*r.Float64(), sigma: .1 + .9*r.Float64(), cold: r.Float64() / 2}
	b.disconnects, b.badMessages = 0.3*math.Pow(r.Float64(), 3), 0.01*r.Float64()
	if r.IntN(50) == 0 {
		b.errors = .1 + .9*r.Float64()
	}
	return b
}

func (b behavior) call(r *rand.Rand, runs *api.Runs) {
	if r.Float64() < b.disconnects {
		runs.GivenUp++
		return
	}
	// A bad message fails all of its retries too, but a zone does not count those: see TestVersionCountsWhatCallersSaw.
	failed := r.Float64() < b.errors+b.badMessages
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
	calls := 0
	for v := (Verdict{}); calls < limit && v.State != Failed; calls++ {
		after.call(r, &candidate)
		v.judge(stable, candidate, 200, DefaultSlowMargin)
	}
	return calls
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
		errors, slower, hangs float64
		median                int
	}{
		"30 % errors": {.3, 1, 0, 100}, "five times slower": {0, 5, 0, 40}, "broken": {1, 1, 0, 10},
		"30 % hang": {0, 1, .3, 100},
	} {
		r := rand.New(rand.NewPCG(2, 2))
		var calls []int
		for range 1000 {
			before := randomSite(r)
			after := before
			after.errors = max(after.errors, c.errors)
			after.runMs *= c.slower
			after.disconnects += c.hangs * (1 - after.disconnects)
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
		"no calls":            {healthy, api.Runs{}, Waiting},
		"few errors":          {healthy, api.Runs{Calls: 12, Errors: 3}, Suspect},
		"failing before":      {brokenLately, api.Runs{Calls: 50, Errors: 50}, Passed},
		"hangs":               {healthy, api.Runs{Calls: 20, GivenUp: 10}, Failed},
		"usual disconnects":   {api.Runs{Calls: 200, GivenUp: 90}, api.Runs{Calls: 20, GivenUp: 10}, Passed},
		"unknown disconnects": {api.Runs{}, api.Runs{Calls: 200, GivenUp: 100}, Passed},
		"busy machine":        {api.Runs{Calls: 99, Timed: 99, LogMs: 1}, api.Runs{Calls: 99, Timed: 99, LogMs: 2.8}, Passed},
		"no baseline":         {api.Runs{}, api.Runs{Calls: 8, Errors: 8}, Failed},
		"impossible numbers":  {healthy, api.Runs{Calls: 9, Errors: 99, Timed: 1, LogMs: 1e300}, Failed},
	} {
		var v Verdict
		v.judge(c.stable, c.candidate, 200, DefaultSlowMargin)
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
		if quorumOf(verdicts, 2, false).reached() != c.want {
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

func TestWhoHoldsAWave(t *testing.T) {
	passed := Verdict{Wave: 1, Place: "a", State: Passed}
	broken := Verdict{Wave: 1, Place: "b", Zone: "b"}
	broken.judge(api.Runs{Calls: 60}, api.Runs{Calls: 4, Errors: 4}, 200, DefaultSlowMargin)
	if quorumOf([]Verdict{passed, broken}, 1, false).reached() {
		t.Errorf("the wave passes over %v", broken)
	}
	for _, calls := range []uint64{9, 10} {
		hub := Verdict{Wave: 2, State: Waiting, Stable: Counts{Calls: calls}}
		both := []Verdict{passed, hub}
		if quorumOf(both, 2, true).reached() != (calls < minCalls) || quorumOf(both, 2, false).reached() ||
			quorumOf(both[1:], 2, true).reached() {
			t.Errorf("a waiting hub with %d earlier calls has the wrong vote", calls)
		}
	}
}
