package switchback

import (
	"encoding/json"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
)

var epoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

const tick = 250 * time.Millisecond

// zone feeds a trial with calls that complete at once, with the latency and outcome that serve returns.
type zone struct {
	*Trial
	now     time.Time
	rng     *rand.Rand
	perTick int
	serve   func(z *zone) (ms float64, how Outcome)
	load    func(z *zone) Load
}

func newZone(t *testing.T, seed uint64, plan api.TrialPlan, serve func(*zone) (float64, Outcome)) *zone {
	t.Helper()
	if plan.DurationMs == 0 {
		plan.DurationMs, plan.PeriodMs = 240_000, 3000
	}
	plan, err := Complete(plan)
	if err != nil {
		t.Fatal(err)
	}
	plan.Start = epoch.Add(time.Duration(seed) * time.Hour)
	return &zone{
		Trial: New(plan, "own"), now: plan.Start, rng: rand.New(rand.NewPCG(seed, 1)), perTick: 4, serve: serve,
		load: func(*zone) Load { return Load{Slots: 8} },
	}
}

func (z *zone) run(d time.Duration) api.Trial {
	for end := z.now.Add(d); z.now.Before(end) && z.Running(); z.now = z.now.Add(tick) {
		z.Tick(z.now, z.load(z))
		for range z.perTick {
			ms, how := z.serve(z)
			z.Arrive(z.now).Complete(z.now.Add(time.Duration(ms*1e6)), how, 10)
		}
	}
	return z.Report(z.now)
}

func (z *zone) finish() api.Trial { return z.run(24 * time.Hour) }

// noisy gives latencies with a heavy tail, on traffic that gets four times slower and faster again within the trial.
func noisy(factors ...float64) func(*zone) (float64, Outcome) {
	return func(z *zone) (float64, Outcome) {
		drift := math.Exp2(math.Sin(z.now.Sub(epoch).Minutes()))
		return 100 * drift * factors[max(z.Arm(), 0)] * math.Exp(z.rng.NormFloat64()), Served
	}
}

var ab = api.TrialPlan{Policies: []string{"a", "b"}}

func TestEqualPoliciesRarelyHaveAWinner(t *testing.T) {
	for _, learn := range []bool{false, true} {
		winners, covered := 0, 0
		for seed := range uint64(200) {
			r := newZone(t, seed, api.TrialPlan{Policies: ab.Policies, Learn: learn}, noisy(1, 1)).finish()
			if r.Winner != "" {
				winners++
			}
			if m := r.Arms[1].LatencyMs; m.Low <= 0 && m.High >= 0 {
				covered++
			}
		}
		if t.Log(learn, winners, covered); winners > 16 || covered < 184 || covered == 200 {
			t.Errorf("learn %v: %d winners, and %d of 200 intervals have the true difference", learn, winners, covered)
		}
	}
}

func TestADifferenceIsFoundAndMeasured(t *testing.T) {
	found, sum := 0, 0.0
	for seed := range uint64(50) {
		r := newZone(t, seed, ab, noisy(1.25, 1)).finish()
		if r.Winner == "b" && r.Verdict == api.TrialWinner && r.State == api.TrialCompleted {
			found++
		}
		sum += r.Arms[1].LatencyMs.Diff / r.Arms[0].LatencyMs.Value
	}
	if found < 40 || math.Abs(sum/50+.2) > .02 {
		t.Errorf("found in %d of 50 trials, with a mean difference of %.3f", found, sum/50)
	}
}

func TestVerdicts(t *testing.T) {
	constant := func(ms ...float64) func(*zone) (float64, Outcome) {
		return func(z *zone) (float64, Outcome) { return ms[max(z.Arm(), 0)] * (1 + z.rng.Float64()/10), Served }
	}
	// The first arm is twice as fast, but fails one call in five in some way.
	failing := func(how Outcome) func(*zone) (float64, Outcome) {
		return func(z *zone) (float64, Outcome) {
			if z.Arm() != 0 {
				return 100, Served
			} else if z.rng.IntN(5) == 0 {
				return 50, how
			}
			return 50, Served
		}
	}
	abc, onlyLatency := api.TrialPlan{Policies: []string{"a", "b", "c"}}, ab
	onlyLatency.Weights.Latency = 1
	for _, c := range []struct {
		name            string
		plan            api.TrialPlan
		serve           func(*zone) (float64, Outcome)
		verdict, winner string
	}{
		{"a small but certain lead", ab, constant(100, 101), api.TrialTie, ""},
		{"the best of three", abc, constant(100, 80, 90), api.TrialWinner, "b"},
		{"two share the lead", abc, constant(100, 80, 80), api.TrialTie, ""},
		{"late calls", ab, failing(Late), api.TrialWinner, "b"},
		{"late calls without a weight", onlyLatency, failing(Late), api.TrialWinner, "a"},
		{"rejections count with any weights", onlyLatency, failing(Unserved), api.TrialWinner, "b"},
		{"unrelated failures", ab, failing(Unrelated), api.TrialWinner, "a"},
		{"only the washout differs", ab, func(z *zone) (float64, Outcome) {
			if z.Arm() == 1 && z.now.Sub(z.state.Periods[len(z.state.Periods)-1].Start) < time.Second {
				return 1000, Served
			}
			return 100, Served
		}, api.TrialTie, ""},
		{"one very bad period", ab, func(z *zone) (float64, Outcome) {
			if z.Arm() == 1 && z.now.Sub(epoch) < 6*time.Second {
				return 10_000, Served
			}
			return constant(100, 300)(z)
		}, api.TrialWinner, "a"},
		{"too much noise", ab, func(z *zone) (float64, Outcome) {
			return math.Exp(2 * z.rng.NormFloat64()), Served
		}, api.TrialNotEnoughTraffic, ""},
	} {
		if r := newZone(t, 0, c.plan, c.serve).finish(); r.Verdict != c.verdict || r.Winner != c.winner {
			t.Errorf("%s: %s %q: %s", c.name, r.Verdict, r.Winner, r.Summary)
		}
	}
}

func TestAnIdleZoneHasNotEnoughTraffic(t *testing.T) {
	z := newZone(t, 0, api.TrialPlan{Policies: ab.Policies, Learn: true, Adopt: true}, nil)
	z.perTick = 0
	r := z.finish()
	if _, err := json.Marshal(r); err != nil || r.Adopting || !strings.HasPrefix(r.Summary, "Not enough traffic") {
		t.Errorf("%+v, %v", r, err)
	}
}

func TestUnfinishedCallsCountAgainstTheirArm(t *testing.T) {
	z := newZone(t, 0, ab, noisy(1, 1))
	z.load = func(z *zone) Load {
		if z.Arm() == 0 {
			z.Arrive(z.now)
		}
		return Load{}
	}
	r := z.finish()
	if unserved := r.Arms[0].Unserved.Value; r.Winner != "b" || math.Abs(unserved-.2) > .03 {
		t.Errorf("%.2f unserved: %s", unserved, r.Summary)
	}
	if late := z.now.Sub(z.state.end()); late < settleTimeout/2 || late > settleTimeout+time.Second {
		t.Errorf("it waited %v for the last calls", late)
	}
}

func TestRoundsAreBalancedAndRandom(t *testing.T) {
	z := newZone(t, 0, api.TrialPlan{Policies: []string{"a", "b", "c"}}, noisy(1, 1, 1))
	r, orders := z.finish(), map[[3]int]bool{}
	for round := range slices.Chunk(r.Periods, 3) {
		order := [3]int{round[0].Arm, round[1].Arm, round[2].Arm}
		if orders[order] = true; order[0]+order[1]+order[2] != 3 || order[0] == order[1] {
			t.Errorf("a round of %v", order)
		}
	}
	if r.Rounds != 26 || len(orders) != 6 || z.now.After(z.state.end()) || z.Arm() != Own {
		t.Errorf("%d rounds in %d orders, then arm %d at %v", r.Rounds, len(orders), z.Arm(), z.now)
	}
}

func TestScheduledCallsAreMeasuredAtAnyPhase(t *testing.T) {
	const period = 6 * time.Second
	for _, c := range []struct {
		periods           int64
		washout, interval time.Duration
		least             uint64 // measured calls
	}{
		{16, period / 3, period, 4}, // the shortest trial
		{120, period / 3, 2 * period, 24},
		{120, period * 3 / 4, period, 4},
	} {
		for seed := range uint64(240) {
			z := newZone(t, seed, api.TrialPlan{
				Policies: ab.Policies, DurationMs: c.periods * period.Milliseconds(), PeriodMs: period.Milliseconds(),
				WashoutMs: c.washout.Milliseconds(),
			}, nil)
			phase := time.Duration(seed) * tick % c.interval
			for ; z.Running(); z.now = z.now.Add(tick) {
				z.Tick(z.now, Load{})
				if z.now.Sub(epoch)%c.interval == phase {
					z.Arrive(z.now).Complete(z.now, Served, 1)
				}
			}
			r, late := z.Report(z.now), z.now.Sub(z.state.end())
			if calls := r.Arms[0].Calls + r.Arms[1].Calls; calls < c.least || len(r.Periods) != int(c.periods) || late != tick {
				t.Errorf("%+v, seed %d: %d calls in %d periods, and it ended %v late", c, seed, calls, len(r.Periods), late)
			}
		}
	}
}

func TestLearningPrefersTheBestArm(t *testing.T) {
	plan := api.TrialPlan{Policies: []string{"a", "b", "c"}, DurationMs: 600_000, PeriodMs: 3000, Learn: true}
	r := newZone(t, 0, plan, noisy(1.5, 1, 2)).finish()
	a, b, c := r.Arms[0], r.Arms[1], r.Arms[2]
	if r.Winner != "b" || b.Periods < 2*(a.Periods+c.Periods) || c.Periods < r.Rounds {
		t.Errorf("%d, %d and %d periods in %d rounds: %s", a.Periods, b.Periods, c.Periods, r.Rounds, r.Summary)
	}
	if m := c.LatencyMs; m.Low > a.LatencyMs.Value/3 || m.High < a.LatencyMs.Value/3 {
		t.Errorf("c is a third slower than a, at %.0f ms, and not %+v", a.LatencyMs.Value, m)
	}
}

func TestGuard(t *testing.T) {
	waiting := func(n float64) Load { return Load{Waiting: int(n), Slots: 8, MedianWait: 2 * time.Second} }
	for _, c := range []struct {
		name    string
		load    func(seconds float64) Load // since the arm's turn began
		rejects bool
		dropped time.Duration // 0: never
	}{
		{"a growing queue", func(s float64) Load { return waiting(10 * s) }, false, 3 * time.Second},
		{"an inherited queue that grows", func(s float64) Load { return waiting(20 + 10*s) }, false, 8 * time.Second},
		{"rejections at the queue's limit", func(s float64) Load {
			return Load{Waiting: int(min(100*s, 50)), Slots: 8}
		}, true, 3 * time.Second},
		{"a burst that drains", func(s float64) Load { return waiting(min(1000*s, 500-5*s)) }, false, 0},
		{"many delayed calls", func(s float64) Load { return waiting(min(100*s, 100+5*math.Sin(s))) }, false, 0},
		{"a long queue that moves fast", func(s float64) Load { return Load{Waiting: int(10 * s), Slots: 8} }, false, 0},
	} {
		for _, policy := range []string{"a", "own"} {
			plan := api.TrialPlan{Policies: []string{policy, policy, policy}, DurationMs: 3600_000}
			z := newZone(t, 0, plan, func(*zone) (float64, Outcome) {
				if c.rejects {
					return 0, Unserved
				}
				return 1, Served
			})
			z.load = func(z *zone) Load { return c.load(z.now.Sub(epoch).Seconds()) }
			for z.run(tick); z.Arm() != Own && z.now.Sub(epoch) < 29*time.Second; {
				z.run(tick)
			}
			after, dropped := z.now.Sub(epoch), len(z.state.liveArms()) < 3
			if want := c.dropped > 0 && policy != "own"; dropped != want || want && (after-c.dropped).Abs() > time.Second {
				t.Errorf("%s, policy %s: dropped %v after %v", c.name, policy, dropped, after)
			}
		}
	}
}

func TestTheOtherArmsContinueAfterADrop(t *testing.T) {
	for _, arms := range [][]string{{"a", "b", "c"}, {"a", "b"}} {
		z, queue := newZone(t, 0, api.TrialPlan{Policies: arms, DurationMs: 600_000, PeriodMs: 6000}, noisy(1, 2, 1)), 0
		z.load = func(z *zone) Load {
			if queue += 5; z.Arm() != 0 || z.now.Sub(epoch) < time.Minute {
				queue = 0
			}
			return Load{Waiting: queue, Slots: 8, MedianWait: time.Minute}
		}
		r := z.finish()
		if r.Arms[0].Dropped == "" || z.Arm() != Own || slices.ContainsFunc(r.Periods, func(p api.TrialPeriod) bool {
			return p.Arm == 0 && p.Start.Sub(epoch) > time.Minute
		}) {
			t.Errorf("%v: %+v", arms, r)
		}
		if len(arms) == 3 && (r.Winner != "c" || r.Arms[1].Score.Diff != 0) ||
			len(arms) == 2 && (r.State != api.TrialStopped || r.Verdict != "") {
			t.Errorf("%v: %s", arms, r.Summary)
		}
	}
}

func TestAFailoverLosesOnlyTheCurrentRound(t *testing.T) {
	z := newZone(t, 0, ab, noisy(2, 1))
	before := z.run(100 * time.Second)
	b, err := json.Marshal(z.TakeChanges())
	var stored State
	if err != nil || json.Unmarshal(b, &stored) != nil || !stored.Valid() || z.TakeChanges() != nil {
		t.Fatalf("%s, %v", b, err)
	}
	z.Trial, z.now = Resume(stored), z.now.Add(2*time.Second)
	if after := z.Report(z.now); !reflect.DeepEqual(after.Arms, before.Arms) || before.Rounds != 17 {
		t.Errorf("%+v, then %+v", before, after)
	}
	if r := z.finish(); r.Winner != "b" || r.Rounds != 40 {
		t.Errorf("%d rounds: %s", r.Rounds, r.Summary)
	}
	if stored.Periods[0].Arm = 2; stored.Valid() {
		t.Error("a period of an unknown arm is valid")
	}
}

func TestAdoption(t *testing.T) {
	for _, c := range []struct {
		planned           bool
		own               string
		adopting, adopted bool
	}{{true, "own", true, false}, {false, "b", false, true}, {true, "x", false, false}, {false, "own", false, false}} {
		z := newZone(t, 0, api.TrialPlan{Policies: ab.Policies, Adopt: true}, noisy(2, 1))
		z.finish()
		z.Reconcile(c.planned, c.own)
		if r := z.Report(z.now); r.Adopting != c.adopting || r.Adopted != c.adopted || r.Winner != "b" {
			t.Errorf("%+v: %s", c, r.Summary)
		}
	}
	z := newZone(t, 0, api.TrialPlan{Policies: ab.Policies, Adopt: true}, noisy(2, 1))
	z.run(200 * time.Second)
	z.Reconcile(true, "b") // as a leader of 0.5.0 sets the policy
	if r := z.finish(); r.State != api.TrialStopped || r.Winner != "" || r.Adopting || r.Adopted || z.Arm() != Own {
		t.Errorf("%+v", r)
	}
}
