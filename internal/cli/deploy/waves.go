package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/cli/input"
	"github.com/rubato-faas/rubato/internal/cli/manifest"
	"github.com/rubato-faas/rubato/internal/cli/rollout"
)

// DefaultBake is the bake time if neither a flag nor the application's file sets one.
const DefaultBake = 5 * time.Minute

// Staging is the flags for rollouts. They override the application's file.
type Staging struct {
	// Waves is nil for a plain deployment. AtOnce asks for one although the file has waves.
	Waves  rollout.Waves
	AtOnce bool
	Bake   *time.Duration
	// Ignored is as in api.RolloutPlan, and Timeout as for rollout.Group.Watch.
	Ignored []string
	Timeout time.Duration
	// SlowMargin and Atomic are as in rollout.Group. Atomic also replaces the rollouts of other commands.
	SlowMargin *time.Duration
	Atomic     *bool
}

// Check rejects settings without waves: their user expects a rollout, and all zones would get the version at once.
func (s *Staging) Check() error {
	if s.Waves == nil && !s.AtOnce && (s.Bake != nil || len(s.Ignored) > 0) {
		return input.Usage("--bake and --ignore-zone require --waves")
	}
	return nil
}

func (s *Staging) atomic() bool { return s.Atomic != nil && *s.Atomic }

// inherit adds what an application's file says.
func (s *Staging) inherit(file *manifest.Rollout) {
	if s.Waves == nil && !s.AtOnce {
		s.Waves = file.Waves
	}
	s.Bake = cmp.Or(s.Bake, file.Bake)
	s.SlowMargin = cmp.Or(s.SlowMargin, file.SlowMargin)
	s.Atomic = cmp.Or(s.Atomic, &file.Atomic)
	s.Ignored = append(s.Ignored, file.Ignored...)
}

// planWaves returns the plans of functions that move together, by name.
func (d *Deployer) planWaves(ctx context.Context, app string, names []string) (map[string]*api.RolloutPlan, error) {
	plans := map[string]*api.RolloutPlan{}
	var all []api.ZoneVersion
	for _, name := range names {
		err := d.Step(ctx, func(ctx context.Context) error {
			f, err := d.Client.FunctionZones(ctx, name)
			all = append(all, f.Zones...)
			plans[name] = &api.RolloutPlan{
				Waves: d.Staging.Waves.Resolve(f.Zones), BakeMs: cmp.Or(d.Staging.Bake, new(DefaultBake)).Milliseconds(),
				Ignored: d.Staging.Ignored, App: app,
			}
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	if err := d.Staging.Waves.Check(all); err != nil {
		return nil, input.Usage("%v", err)
	}
	return plans, nil
}

// follow adds a rollout to d.Rollout.
func (d *Deployer) follow(r api.Rollout) {
	if d.Rollout == nil {
		d.Rollout = &rollout.Group{
			Cluster: d.Client, Progress: d.Stderr, Ignored: d.Staging.Ignored, Atomic: d.Staging.atomic(),
			SlowMargin: *cmp.Or(d.Staging.SlowMargin, new(rollout.DefaultSlowMargin)),
		}
		d.Rollout.Outcome = rollout.InProgress
	}
	d.Rollout.Rollouts = append(d.Rollout.Rollouts, r)
}

// Rollouts returns those of the tenant.
func (d *Deployer) Rollouts(ctx context.Context) (all []api.Rollout, err error) {
	err = d.Step(ctx, func(ctx context.Context) (err error) {
		all, err = d.Client.Rollouts(ctx)
		return err
	})
	return all, err
}

// FindRollout sets d.Rollout if a function or an application has one in progress. One of the two names is empty.
func (d *Deployer) FindRollout(ctx context.Context, function, app string) error {
	found, err := d.rolloutsOf(ctx, app, function)
	for _, r := range found {
		d.follow(r)
	}
	return err
}

// rolloutsOf returns those of an application and of some functions, with all that move together with them.
func (d *Deployer) rolloutsOf(ctx context.Context, app string, functions ...string) ([]api.Rollout, error) {
	all, err := d.Rollouts(ctx)
	apps := map[string]bool{app: true}
	for _, r := range all {
		if slices.Contains(functions, r.Function) {
			apps[r.Plan.App] = true
		}
	}
	delete(apps, "")
	return slices.DeleteFunc(all, func(r api.Rollout) bool {
		return !apps[r.Plan.App] && !slices.Contains(functions, r.Function)
	}), err
}

// warnOfEventFormat warns if zones will disagree on it. The zone that accepts a call makes its event.
func (d *Deployer) warnOfEventFormat(stable, candidate *client.Function) {
	changes := (stable.EventFormat == api.EventFormat1) != (candidate.EventFormat == api.EventFormat1)
	if candidate.WithRollout != nil && changes {
		warn(d.Stderr, "this rollout changes --event-format of "+candidate.Name+", so calls can fail if they are "+
			"forwarded between its waves. Unless each zone runs its own calls, deploy that change without waves")
	}
}

// Continue watches d.Rollout, and finishes it if all waves pass.
func (d *Deployer) Continue(ctx context.Context) error {
	if err := d.Rollout.Watch(ctx, d.Staging.Timeout); err != nil {
		return err
	}
	return d.finish(ctx)
}

// Promote passes the current wave of d.Rollout, whatever its verdicts are.
func (d *Deployer) Promote(ctx context.Context) error {
	if err := d.Rollout.Poll(ctx); err != nil {
		return err
	}
	if d.Rollout.AtLastWave() {
		return d.finish(ctx)
	}
	if err := d.Rollout.Widen(ctx, "promoted by hand"); err != nil {
		return err
	}
	return d.Rollout.Poll(ctx)
}

// finish is for a rollout whose apply, if it had one, may have died. It leaves the record of an interrupted apply.
func (d *Deployer) finish(ctx context.Context) error {
	app := d.Rollout.Rollouts[0].Plan.App
	if app == "" || d.Rollout.Outcome == rollout.Finished {
		return d.Rollout.Finish(ctx)
	}
	if err := d.Step(ctx, func(ctx context.Context) error { return d.recordStable(ctx, app) }); err != nil {
		warn(d.Stderr, "this rollout is not recorded for rubato rollback --app: "+err.Error())
	}
	warn(d.Stderr, "if the apply of "+app+" was interrupted, run it again for the rest of its plan")
	return d.Rollout.Finish(ctx)
}

func (d *Deployer) recordStable(ctx context.Context, app string) error {
	state, err := readState(ctx, d.Client)
	if err != nil {
		return err
	}
	plan := &manifest.Plan{App: app}
	for _, r := range d.Rollout.Rollouts { // the gateway's zone has the candidates by now
		versions, err := d.Client.Versions(ctx, r.Function)
		if err != nil || len(versions) == 0 {
			return cmp.Or(err, api.ErrNotFound)
		}
		stable := versions[len(versions)-1]
		stable.Controls = state.Functions[r.Function].Controls
		stable.Published = false
		state.Functions[r.Function] = stable
		plan.Changes = append(plan.Changes, manifest.Change{Action: manifest.Update, Name: r.Function})
	}
	a := &Applier{Deployer: d, state: state}
	_, err = a.beginRecord(ctx, &applyRecords{client: d.Client, app: app}, plan)
	return err
}

// stage adds the waves to a plan. During a rollout of the application, its gateways disagree on its state. So stage
// then fails, unless the plan is only shown, or is made again after that rollout was replaced.
func (a *Applier) stage(ctx context.Context, plan *manifest.Plan) error {
	a.waves = nil
	a.Rollout = nil
	var err error
	a.inProgress, err = a.rolloutsOf(ctx, plan.App, slices.Collect(maps.Keys(a.packages))...)
	for _, r := range a.inProgress {
		if !a.DryRun && !a.Staging.atomic() {
			return api.RolloutInProgress(r.Function)
		}
		plan.Warnings = append(plan.Warnings, fmt.Sprintf("a rollout of version %d of %s is in progress, and this plan may "+
			"take that version for the current one. With --atomic, the rollout is aborted first", r.Candidate, r.Function))
	}
	if err != nil || a.Staging.Waves == nil {
		return err
	}
	plan.Waves = a.Staging.Waves
	if !slices.ContainsFunc(plan.Changes, manifest.Replaces) {
		return nil
	}
	var existing []string // also unchanged ones, since a wave of the file may be meant for their zones
	for name := range a.packages {
		if _, exists := a.state.Functions[name]; exists {
			existing = append(existing, name)
		}
	}
	a.waves, err = a.planWaves(ctx, plan.App, existing)
	return err
}

// rollOut carries out a plan with waves. New functions come first, since the candidates may call them. Everything else
// follows the last wave, and so does the record, which an abort thus leaves unchanged.
func (a *Applier) rollOut(ctx context.Context, plan *manifest.Plan) error {
	var created, replaced []*manifest.Change
	for i := range plan.Changes {
		if c := &plan.Changes[i]; manifest.Replaces(*c) {
			replaced = append(replaced, c)
		} else if c.Deploy {
			created = append(created, c)
		}
	}
	for _, c := range slices.Concat(created, replaced) {
		if err := a.deploy(ctx, c); err != nil {
			if a.Rollout != nil {
				err = errors.Join(err, a.Rollout.Abort(context.WithoutCancel(ctx), c.Name+" was not deployed"))
			}
			return fmt.Errorf("%v: %w", c, err)
		}
		c.Deploy = false
		c.SetMaxRunning = c.SetMaxRunning || c.Function.Spec.WithMaxRunning != nil
	}
	plan.Rollout = &a.Rollout.Report
	if err := a.Rollout.Watch(ctx, a.Staging.Timeout); err != nil {
		return err
	}
	return a.recorded(ctx, plan, func() error {
		if err := a.Rollout.Finish(ctx); err != nil {
			return err
		}
		return a.carryOut(ctx, plan)
	})
}
