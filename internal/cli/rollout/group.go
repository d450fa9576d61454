package rollout

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/console"
)

const requestTimeout = 30 * time.Second

// The outcomes in a Report.
const (
	InProgress = "in_progress"
	Finished   = "finished"
	Aborted    = "aborted"
)

// Cluster is the part of client.Client that a Group needs.
type Cluster interface {
	FunctionZones(ctx context.Context, name string) (api.FunctionZones, error)
	StepRollout(ctx context.Context, name string, step api.RolloutStep) error
}

// Report is the last known state of a Group.
type Report struct {
	Outcome  string        `json:"outcome"`
	Reason   string        `json:"reason,omitempty"`
	Rollouts []api.Rollout `json:"rollouts"`
	// Verdicts cover the waves so far.
	Verdicts []Verdict `json:"verdicts"`
}

// AbortedError is the reason for an abort. It is an api.ErrFunction, like a failed start check.
type AbortedError string

func (e AbortedError) Error() string { return "the rollout was aborted: " + string(e) }

func (AbortedError) Unwrap() error { return api.ErrFunction }

// Group is the rollouts that move together: one function's, or an application's. Report.Rollouts needs Function and
// Candidate of each.
type Group struct {
	Report
	Cluster  Cluster
	Progress io.Writer
	// Ignored adds to api.RolloutPlan.Ignored.
	Ignored []string
	// SlowMargin is by how much a run time must grow to count.
	SlowMargin time.Duration
	// Atomic ends the rollouts if Watch or Finish gives up. Otherwise they stay at their wave.
	Atomic bool

	// finishing: Finish has begun. someFinished: Poll has found a candidate to be the current version.
	finishing, someFinished bool

	// lead is the rollout that is furthest behind. Its wave has lasted for age.
	lead   api.Rollout
	age    time.Duration
	memory map[[2]string]*zoneMemory // by function and zone
}

// zoneMemory is what a zone's later replies do not tell.
type zoneMemory struct {
	// stable survives a change of the zone's leader, whose counts then start again.
	stable api.Runs
	// unversioned are the calls without a version from before the zone's wave.
	unversioned api.Runs
	replied     bool
	shown       State
}

// Poll updates the report, and prints the verdicts that have changed.
func (g *Group) Poll(ctx context.Context) error {
	var active []api.FunctionZones
	zones := 0
	for i, r := range g.Rollouts {
		limited, cancel := context.WithTimeout(ctx, requestTimeout)
		f, err := g.Cluster.FunctionZones(limited, r.Function)
		cancel()
		switch {
		case err != nil && !isDeleted(err):
			return err
		case f.Rollout != nil && f.Rollout.Candidate == r.Candidate:
			g.Rollouts[i] = *f.Rollout
			active = append(active, f)
			zones += len(f.Zones)
		case f.Version != r.Candidate:
			return AbortedError(fmt.Sprintf("another command has withdrawn version %d of %s", r.Candidate, r.Function))
		default:
			g.someFinished = true
		}
	}
	if len(active) == 0 {
		g.Outcome = Finished
		return nil
	}
	last := slices.MinFunc(active, func(a, b api.FunctionZones) int {
		return cmp.Or(a.Rollout.Wave-b.Rollout.Wave, cmp.Compare(b.Rollout.SinceMs, a.Rollout.SinceMs))
	})
	if r := last.Rollout; r.Wave != g.lead.Wave {
		fmt.Fprintf(g.Progress, "wave %d of %d: %s\n", r.Wave, len(r.Plan.Waves),
			console.OneLine(r.Plan.Waves[r.Wave-1].Name))
	}
	g.lead = *last.Rollout
	g.age = time.Duration(last.UnixMs-g.lead.SinceMs) * time.Millisecond
	g.Verdicts = []Verdict{}
	for _, f := range active {
		for i := range f.Zones {
			g.observe(&f, &f.Zones[i], zones)
		}
	}
	return nil
}

// observe adds the verdict of a zone, once its wave has begun.
func (g *Group) observe(f *api.FunctionZones, z *api.ZoneVersion, zones int) {
	r := f.Rollout
	v := Verdict{Function: r.Function, Zone: z.Zone, Place: z.Place, Wave: r.Plan.WaveOf(z.Zone)}
	m := g.memoryOf(r.Function, z.Zone)
	stable, candidate := m.runs(z, f.Version, r.Candidate)
	if v.Wave > r.Wave {
		return
	}
	v.judge(stable, candidate, zones, g.SlowMargin)
	matches := func(pattern string) bool { return api.MatchZone(pattern, z.Zone) || api.MatchZone(pattern, z.Place) }
	if slices.ContainsFunc(slices.Concat(g.Ignored, r.Plan.Ignored), matches) {
		v.State = Ignored
	} else if !z.Online {
		v.State = Offline
	}
	if v.State != m.shown && v.State != Waiting {
		m.shown = v.State
		fmt.Fprintf(g.Progress, "  %v\n", v)
	}
	g.Verdicts = append(g.Verdicts, v)
}

func (g *Group) memoryOf(function, zone string) *zoneMemory {
	if g.memory == nil {
		g.memory = map[[2]string]*zoneMemory{}
	}
	key := [2]string{function, zone}
	if g.memory[key] == nil {
		g.memory[key] = &zoneMemory{}
	}
	return g.memory[key]
}

// runs returns the counts of both versions. Calls without a version count for the one that the zone had at the time.
func (m *zoneMemory) runs(z *api.ZoneVersion, stableVersion, candidateVersion uint64) (stable, candidate api.Runs) {
	unversioned := z.RunsOf(0)
	if len(z.Runs) > 0 && (!m.replied || z.Version == stableVersion) {
		m.unversioned = unversioned
	}
	m.replied = m.replied || z.Version != 0
	if runs := z.RunsOf(stableVersion); runs.Calls >= m.stable.Calls {
		m.stable = runs
	}
	stable = m.stable
	stable.Calls += m.unversioned.Calls
	stable.Errors += m.unversioned.Errors
	candidate = z.RunsOf(candidateVersion)
	candidate.Calls += unversioned.Calls - min(unversioned.Calls, m.unversioned.Calls)
	candidate.Errors += unversioned.Errors - min(unversioned.Errors, m.unversioned.Errors)
	return stable, candidate
}

func (g *Group) bake() time.Duration { return time.Duration(g.lead.Plan.BakeMs) * time.Millisecond }

// Summary says what the current wave waits for.
func (g *Group) Summary() string {
	q := quorumOf(g.Verdicts, g.lead.Wave, g.AtLastWave())
	text := fmt.Sprintf("wave %d has baked for %v of %v, and %d of %d online sites and regions have passed",
		g.lead.Wave, g.age.Round(time.Second), g.bake(), q.passed, q.online)
	if g.age < g.bake() || q.reached() {
		return text
	}
	needs := fmt.Sprintf("each needs %d calls", minCalls)
	if q.heldBy != "" {
		needs = "zone " + q.heldBy + " looks broken, and holds the wave until it has more calls"
	}
	return fmt.Sprintf("%s; %s (to go on anyway: rubato rollout %s --promote)", text, needs, g.lead.Function)
}

// AtLastWave reports whether Poll has found all zones covered.
func (g *Group) AtLastWave() bool { return g.lead.Wave == len(g.lead.Plan.Waves) }

// Widen begins the wave after the one that Poll has found.
func (g *Group) Widen(ctx context.Context, reason string) error {
	return g.take(ctx, api.RolloutStep{Action: api.RolloutWiden, Wave: g.lead.Wave + 1, Reason: reason})
}

// Finish makes the candidates the current versions.
func (g *Group) Finish(ctx context.Context) error {
	g.finishing = true
	if err := g.take(ctx, api.RolloutStep{Action: api.RolloutFinish}); err != nil {
		return g.giveUp(ctx, err)
	}
	g.Outcome = Finished
	unproven := slices.DeleteFunc(slices.Clone(g.Verdicts), func(v Verdict) bool { return v.State == Passed })
	fmt.Fprintf(g.Progress, "the rollout has finished; %d of %d verdicts are passes\n",
		len(g.Verdicts)-len(unproven), len(g.Verdicts))
	for _, v := range unproven {
		fmt.Fprintf(g.Progress, "  %v\n", v)
	}
	return nil
}

// Abort returns all zones to the stable versions. A function that has failed goes last: if this command dies halfway,
// the next one finds that failure again, and does not finish the rest of the application.
func (g *Group) Abort(ctx context.Context, reason string) error {
	failures := map[string]int{}
	for _, v := range g.Verdicts {
		if v.State == Failed {
			failures[v.Function]++
		}
	}
	slices.SortStableFunc(g.Rollouts, func(a, b api.Rollout) int { return failures[a.Function] - failures[b.Function] })
	if err := g.take(ctx, api.RolloutStep{Action: api.RolloutAbort, Reason: fmt.Sprintf("%.250s", reason)}); err != nil {
		return err
	}
	g.Outcome = Aborted
	g.Reason = reason
	return nil
}

func (g *Group) take(ctx context.Context, step api.RolloutStep) error {
	for _, r := range g.Rollouts {
		step.Candidate = r.Candidate
		limited, cancel := context.WithTimeout(ctx, requestTimeout)
		err := g.Cluster.StepRollout(limited, r.Function, step)
		cancel()
		over := isDeleted(err) || errors.Is(err, api.ErrPrecondition)
		if over && step.Action == api.RolloutAbort { // the other functions must still return
			fmt.Fprintf(g.Progress, "warning: %v\n", err)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// isDeleted tells a missing function from a missing rollout.
func isDeleted(err error) bool {
	return errors.Is(err, api.ErrNotFound) && strings.Contains(err.Error(), "no function")
}
