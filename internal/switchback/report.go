package switchback

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
)

const (
	// A verdict needs minRounds with calls, and minCalls of each arm.
	minRounds, minCalls = 6, 100
	// A winner's score is at least minLead better than all others. Scores within tieLead of each other are a tie.
	minLead, tieLead = .02, .05
)

type verdict struct{ kind, winner, summary string }

// verdict compares the arm with the best score with each other one.
func (a *analysis) verdict() verdict {
	fewest := a.all.calls
	for _, arm := range a.arms {
		fewest = min(fewest, a.byArm[arm].calls)
	}
	if len(a.rounds) < minRounds || fewest < minCalls || len(a.arms) < 2 {
		return verdict{kind: api.TrialNotEnoughTraffic, summary: fmt.Sprintf("Not enough traffic: %d rounds had calls, "+
			"and a policy had only %.0f. A verdict needs %d rounds, and %d calls for each policy.",
			len(a.rounds), fewest, minRounds, minCalls)}
	}
	best := a.arms[0]
	for _, arm := range a.arms {
		if a.compare(a.score, arm, best).Diff < 0 {
			best = arm
		}
	}
	name, v := a.plan.Policies[best], verdict{kind: api.TrialWinner}
	var beaten []string
	for _, arm := range slices.DeleteFunc(slices.Clone(a.arms), func(arm int) bool { return arm == best }) {
		c, other := a.compare(a.score, best, arm), a.plan.Policies[arm]
		base := c.Value - c.Diff
		lead, low, high := ratio(-c.Diff, base), ratio(-c.High, base), ratio(-c.Low, base)
		switch {
		case low > 0 && lead >= minLead:
			beaten = append(beaten, fmt.Sprintf("%.0f %% lower than that of %s", 100*lead, other))
		case high > tieLead:
			v = verdict{kind: api.TrialNotEnoughTraffic, summary: fmt.Sprintf(
				"Not enough traffic to tell %s from %s: a trial four times as long halves the intervals.", name, other)}
		case v.kind != api.TrialNotEnoughTraffic:
			v = verdict{kind: api.TrialTie, summary: fmt.Sprintf(
				"No winner: the scores of %s and %s differ by less than %.0f %%.", name, other, 100*tieLead)}
		}
	}
	if v.kind == api.TrialWinner {
		v.winner, v.summary = name, name+" wins."
	}
	if beaten != nil {
		v.summary += fmt.Sprintf(" The score of %s is %s.", name, strings.Join(beaten, ", and "))
	}
	return v
}

// Report returns the results so far, without the zone and its policy.
func (t *Trial) Report(now time.Time) api.Trial {
	s, a := &t.state, analyze(&t.state)
	r := api.Trial{Plan: s.Plan, Rounds: len(a.rounds), Periods: []api.TrialPeriod{}, Adopted: s.Adopted}
	for arm, policy := range s.Plan.Policies {
		row := api.TrialArm{Policy: policy, Dropped: s.Dropped[arm]}
		if row.Dropped == "" {
			first := a.arms[0]
			row.Periods, row.Calls = int(a.byArm[arm].periods), uint64(a.byArm[arm].calls)
			row.LatencyMs, row.SlotMs = a.compare(latency, arm, first), a.compare(slotTime, arm, first)
			row.Missed, row.Unserved = a.subtract(missed, arm, first), a.subtract(unserved, arm, first)
			row.Score = a.compare(a.score, arm, first)
		}
		r.Arms = append(r.Arms, row)
	}
	for _, p := range s.Periods {
		if p.Settled {
			r.Periods = append(r.Periods, api.TrialPeriod{
				Start: p.Start.Truncate(time.Millisecond), Arm: p.Arm, Calls: p.Calls,
				LatencyMs: ratio(p.LatencyMs, float64(p.Served)),
			})
		}
	}
	switch {
	case s.Completed:
		v := a.verdict()
		r.State, r.Verdict, r.Winner, r.Summary = api.TrialCompleted, v.kind, v.winner, v.summary
		r.Adopting = s.Plan.Adopt && v.winner != "" && !s.Concluded
	case s.Stopped != "":
		r.State, r.Summary = api.TrialStopped, "Stopped without a verdict: "+s.Stopped+"."
	default:
		left := max(s.end().Sub(now), 0)
		r.State, r.RemainingMs = api.TrialRunning, left.Milliseconds()
		r.Summary = fmt.Sprintf("Running: the verdict comes at the end, in %v.", left.Round(time.Second))
	}
	if r.Adopted {
		r.Summary += " It was adopted as the zone's policy."
	}
	return r
}
