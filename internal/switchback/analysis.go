package switchback

import (
	"math"
	"math/rand/v2"
	"slices"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/stats"
)

// totals are sums over the periods of one arm in one round.
type totals struct{ periods, calls, served, late, latencyMs, slotMs float64 }

func (t *totals) add(p *Period) {
	t.periods++
	t.calls += float64(p.Calls)
	t.served += float64(p.Served)
	t.late += float64(p.Late)
	t.latencyMs += p.LatencyMs
	t.slotMs += p.SlotMs
}

// A metric is a ratio of two sums.
type metric func(*totals) (sum, per float64)

func latency(t *totals) (sum, per float64)  { return t.latencyMs, t.served }
func slotTime(t *totals) (sum, per float64) { return t.slotMs, t.served }
func unserved(t *totals) (sum, per float64) { return t.calls - t.served, t.calls }
func missed(t *totals) (sum, per float64)   { return t.calls - t.served + t.late, t.calls }

// analysis has the complete rounds that had any calls.
type analysis struct {
	plan   *api.TrialPlan
	arms   []int      // those that were not dropped
	rounds [][]totals // by round and arm
	byArm  []totals
	all    totals
}

func analyze(s *State) *analysis {
	a := &analysis{plan: &s.Plan, arms: s.liveArms(), byArm: make([]totals, len(s.Dropped))}
	for rest := s.Periods; len(rest) > 0; {
		n := slices.IndexFunc(rest, func(p Period) bool { return p.Round != rest[0].Round })
		if n < 0 {
			n = len(rest)
		}
		if round := rest[:n]; n == round[0].Of && !slices.ContainsFunc(round, func(p Period) bool { return !p.Settled }) {
			a.addRound(round)
		}
		rest = rest[n:]
	}
	return a
}

func (a *analysis) addRound(periods []Period) {
	if !slices.ContainsFunc(periods, func(p Period) bool { return p.Calls > 0 }) {
		return
	}
	round := make([]totals, len(a.byArm))
	for i := range periods {
		if p := &periods[i]; slices.Contains(a.arms, p.Arm) {
			round[p.Arm].add(p)
			a.byArm[p.Arm].add(p)
			a.all.add(p)
		}
	}
	a.rounds = append(a.rounds, round)
}

// unservedFactor: an unserved call scores like a late one with so many times the mean latency and slot time. Otherwise
// an arm could win by rejecting calls.
const unservedFactor = 10

// score is the metric by which arms are ranked.
func (a *analysis) score(t *totals) (sum, per float64) {
	w, lost := a.plan.Weights, t.calls-t.served
	relativeLatency := ratio(t.latencyMs, ratio(latency(&a.all))) + unservedFactor*lost
	relativeCost := ratio(t.slotMs, ratio(slotTime(&a.all))) + unservedFactor*lost
	return w.Latency*relativeLatency + w.Cost*relativeCost + w.Misses*(t.late+lost), t.calls
}

func ratio(sum, per float64) float64 {
	if per == 0 {
		return 0
	}
	return sum / per
}

// estimate returns what a metric would have been if the arm had had all periods, and each round's contribution to its
// error (the delta method for a ratio).
func (a *analysis) estimate(m metric, arm int) (value float64, residuals []float64) {
	sums, pers := make([]float64, len(a.rounds)), make([]float64, len(a.rounds))
	for r, round := range a.rounds {
		length := 0.0
		for i := range round {
			length += round[i].periods
		}
		weight := ratio(length, round[arm].periods)
		sum, per := m(&round[arm])
		sums[r], pers[r] = weight*sum, weight*per
	}
	meanPer := stats.Mean(pers)
	value = ratio(stats.Mean(sums), meanPer)
	for r := range sums {
		residuals = append(residuals, ratio(sums[r]-value*pers[r], meanPer))
	}
	return value, residuals
}

// compare pairs two arms by round, so that slow changes of the traffic cancel. The interval is that of their ratio, on
// a logarithmic scale: latencies are skewed, and one bad round would otherwise hide any difference.
func (a *analysis) compare(m metric, arm, reference int) api.TrialMetric {
	value, residuals := a.estimate(m, arm)
	base, others := a.estimate(m, reference)
	if value == 0 || base == 0 {
		return a.subtract(m, arm, reference)
	}
	for r := range residuals {
		residuals[r] = residuals[r]/value - others[r]/base
	}
	_, margin := stats.MeanCI(residuals)
	return api.TrialMetric{
		Value: value, Diff: value - base, Low: value*math.Exp(-margin) - base, High: value*math.Exp(margin) - base,
	}
}

// subtract is compare with a symmetric interval, for metrics that are often 0.
func (a *analysis) subtract(m metric, arm, reference int) api.TrialMetric {
	value, residuals := a.estimate(m, arm)
	base, others := a.estimate(m, reference)
	for r := range residuals {
		residuals[r] -= others[r]
	}
	_, margin := stats.MeanCI(residuals)
	return api.TrialMetric{Value: value, Diff: value - base, Low: value - base - margin, High: value - base + margin}
}

// thompson draws n arms, each with the probability that it has the best score.
func (a *analysis) thompson(n int, rng *rand.Rand) (drawn []int) {
	scores, errs := make([]float64, len(a.arms)), make([]float64, len(a.arms))
	for i, arm := range a.arms {
		for _, other := range a.arms { // a difference has the variance of two arms, and an interval spans four errors
			c := a.subtract(a.score, arm, other)
			scores[i] = c.Value
			errs[i] += (c.High - c.Low) / 4 / math.Sqrt2 / float64(len(a.arms)-1)
		}
	}
	for range n {
		best, least := 0, math.Inf(1)
		for i := range a.arms {
			if x := scores[i] + errs[i]*rng.NormFloat64(); x < least {
				best, least = i, x
			}
		}
		drawn = append(drawn, a.arms[best])
	}
	return drawn
}
