package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/cron"
	"github.com/rubato-faas/rubato/internal/cli/build"
	"github.com/rubato-faas/rubato/internal/cli/manifest"
)

// Applier is one run of "rubato apply" or "rubato rollback --app".
type Applier struct {
	*Deployer
	// Out gets each plan, and its steps as they are done.
	Out             io.Writer
	DryRun, NoCheck bool
	// Confirm asks the user about a plan that changes something. Its error stops the run.
	Confirm func() error

	packages   map[string]*Package         // by function; none in a rollback
	state      *manifest.State             // of the last plan
	restored   *manifest.State             // the target of a rollback, or nil
	waves      map[string]*api.RolloutPlan // by function; nil if the plan has no rollout
	inProgress []api.Rollout               // of other commands, when the last plan was made
}

// Apply makes the tenant match an application. It returns the last plan with what is done, or nil if there was none.
func (a *Applier) Apply(ctx context.Context, s Source, prune bool) (*manifest.Plan, error) {
	a.packages = map[string]*Package{}
	defer func() {
		for _, p := range a.packages {
			p.Close()
		}
	}()
	file, err := a.Read(ctx, s, func(ctx context.Context, at Location, f *manifest.File, fn *manifest.Function) *Package {
		a.packages[fn.Name] = a.Pack(ctx, at, f, fn)
		return a.packages[fn.Name]
	})
	if err != nil {
		return nil, err
	}
	a.Staging.inherit(&file.Rollout)
	return a.converge(func() (plan *manifest.Plan, err error) {
		plan, a.state, err = a.Plan(ctx, file, prune)
		if err != nil {
			return nil, err
		}
		if err := a.objections(ctx, plan); err != nil {
			return nil, err
		}
		return plan, cmp.Or(a.Staging.Check(), a.stage(ctx, plan))
	}, func(plan *manifest.Plan) error {
		if a.printNotes(plan); a.DryRun {
			return nil
		}
		if err := a.confirm(plan); err != nil {
			return err
		}
		if len(a.inProgress) > 0 {
			return a.replace(ctx, a.inProgress)
		}
		if a.waves != nil {
			return a.rollOut(ctx, plan)
		}
		return a.recorded(ctx, plan, func() error { return a.carryOut(ctx, plan) })
	})
}

// converge prints a plan and executes it. After a concurrent change, it plans again.
func (a *Applier) converge(
	plan func() (*manifest.Plan, error), execute func(*manifest.Plan) error,
) (last *manifest.Plan, err error) {
	err = a.untilCurrent("planning again", func() error {
		next, err := plan()
		if err != nil {
			return err
		}
		last = next
		if _, err := fmt.Fprint(a.Out, last); err != nil {
			return err
		}
		return execute(last)
	})
	return last, err
}

// printNotes prints the warnings about the code that a plan would upload, while the user can still decline.
func (a *Applier) printNotes(plan *manifest.Plan) {
	for _, c := range plan.Changes {
		if !c.Deploy {
			continue
		}
		for _, note := range a.packages[c.Name].Notes {
			if note.Kind != build.Detected {
				fmt.Fprintf(a.Stderr, "%s: %s\n", c.Name, note.Brief())
			}
		}
	}
}

func (a *Applier) confirm(plan *manifest.Plan) error {
	if len(plan.Changes)+len(a.inProgress) == 0 {
		return nil
	}
	return a.Confirm()
}

func (a *Applier) carryOut(ctx context.Context, plan *manifest.Plan) error {
	for i := range plan.Changes {
		c := &plan.Changes[i]
		err := a.deploy(ctx, c)
		if err == nil {
			if a.restored != nil && c.Schedule != nil { // this tells the gateway that the schedule is not new
				c.Schedule.Spec.SinceMs = a.restored.Schedules[c.Name].SinceMs
			}
			err = a.Configure(ctx, c)
		}
		if err != nil {
			return fmt.Errorf("%v: %w\n%s\nrun the command again to complete the plan", c, err, plan.Progress())
		}
		c.Done = true
		fmt.Fprintf(a.Out, "done: %v\n", c)
	}
	return nil
}

// deploy adds the version that a change has, if the function still has the one that it was planned with.
func (a *Applier) deploy(ctx context.Context, c *manifest.Change) error {
	if !c.Deploy {
		return nil
	}
	f, p := c.Function.Spec, a.packages[c.Name]
	if f.IfVersion = new(a.state.Functions[c.Name].Version); p == nil { // a rollback: the cluster has the code
		p = &Package{}
	}
	if before, exists := a.state.Functions[c.Name]; exists && p.Build != nil {
		f.Named = p.Build.KeepBundling(manifest.Stored(&before), f.Named)
	}
	f.WithRollout = a.waves[c.Name]
	a.warnOfEventFormat(new(a.state.Functions[c.Name]), &f)
	check := checkFor(&f, c.Action != manifest.Create, a.NoCheck || p.NoCheck)
	if a.restored != nil {
		check = check.forRollback()
	}
	f, err := a.Version(ctx, f, p.Build, check)
	if err == nil && p.Build != nil {
		a.printURL(&f)
	}
	if err == nil && a.restored != nil {
		a.warnOfAliases(ctx, c.Name, a.restored.Functions[c.Name].Version, f.Version)
	}
	return err
}

// Configure makes all of a change except its new version.
func (d *Deployer) Configure(ctx context.Context, c *manifest.Change) (err error) {
	if fn := c.Function; fn != nil {
		if c.SetMaxRunning {
			err = d.setLimit(ctx, fn.Name, fn.Controls.MaxRunning)
		}
		if err == nil && c.SetAsync {
			err = d.setAsync(ctx, fn.Name, fn.Controls.Async)
		}
		for _, mark := range c.SetMarks {
			if err == nil {
				err = d.setMark(ctx, fn.Name, mark, mark.IsOn(&fn.Controls))
			}
		}
		return err
	}
	return d.Step(ctx, func(ctx context.Context) error {
		if c.Schedule != nil {
			stored, err := d.Client.PutSchedule(ctx, c.Name, c.Schedule.Spec)
			planned := cron.Warnings(stored.Cron) // the plan has shown them
			warn(d.Stderr, slices.DeleteFunc(stored.Warnings, func(w string) bool { return slices.Contains(planned, w) })...)
			return err
		}
		if c.Source != nil {
			stored, err := d.Client.PutSource(ctx, c.Name, c.Source.Spec)
			for _, w := range stored.Warnings {
				warn(d.Stderr, fmt.Sprintf("source %s: %s", c.Name, w))
			}
			return err
		}
		remove := d.Client.Delete
		switch c.Kind {
		case manifest.KindSchedule:
			remove = d.Client.DeleteSchedule
		case manifest.KindSource:
			remove = d.Client.DeleteSource
		}
		if err := remove(ctx, c.Name); !errors.Is(err, api.ErrNotFound) { // or somebody else was faster
			return err
		}
		return nil
	})
}

// stateTimeout limits the search for more errors in a file that already has some. It lets people validate a file
// without a cluster.
const stateTimeout = 2 * time.Second

// Plan compares a file with the tenant's state, which it also returns.
func (d *Deployer) Plan(
	ctx context.Context, file *manifest.File, prune bool,
) (_ *manifest.Plan, state *manifest.State, err error) {
	invalid := file.Err()
	err = d.Step(ctx, func(ctx context.Context) (err error) {
		if invalid != nil {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, stateTimeout)
			defer cancel()
		}
		if state, err = readState(ctx, d.Client); err != nil {
			return err
		}
		var sources []string
		for _, s := range file.Sources {
			sources = append(sources, s.Name)
		}
		return readBrokers(ctx, d.Client, state, sources)
	})
	switch {
	case err == nil:
		plan, err := file.Plan(state, prune)
		return plan, state, err
	case invalid != nil:
		return nil, nil, invalid
	}
	return nil, nil, err
}

func readState(ctx context.Context, c *client.Client) (*manifest.State, error) {
	s := &manifest.State{Functions: map[string]client.Function{}, Schedules: map[string]api.Schedule{}}
	functions, err := c.Functions(ctx)
	if err != nil {
		return nil, err
	}
	for _, f := range functions {
		s.Functions[f.Name] = f
	}
	schedules, err := c.Schedules(ctx)
	if err != nil {
		return nil, err
	}
	for _, sc := range schedules {
		s.Schedules[sc.Name] = sc.Schedule
	}
	sources, err := c.Sources(ctx)
	if err != nil {
		return nil, err
	}
	s.Sources = map[string]api.EventSource{}
	for _, so := range sources {
		s.Sources[so.Name] = so.EventSource
	}
	secrets, err := c.Secrets(ctx)
	for _, secret := range secrets {
		s.Secrets = append(s.Secrets, secret.Name)
	}
	return s, err
}

// readBrokers adds them to s if one of the wanted sources is new. The gateway has to ask every zone.
func readBrokers(ctx context.Context, c *client.Client, s *manifest.State, wanted []string) (err error) {
	for _, name := range wanted {
		if _, exists := s.Sources[name]; !exists {
			s.Brokers, err = c.Brokers(ctx)
			break
		}
	}
	return err
}
