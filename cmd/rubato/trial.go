package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/switchback"
)

// trialFlags are those of "rubato policy trial".
type trialFlags struct {
	zone                       string
	duration, period, washout  time.Duration
	weights                    map[string]string
	learn, adopt, detach, stop bool
}

func newTrial(g *globals) *cobra.Command {
	var o trialFlags
	cmd := &cobra.Command{
		Use: "trial [POLICY POLICY...]", Short: "Compare policies on a zone's own traffic",
		Long: `Switch a whole zone between two to five policies in randomized periods, and compare their mean
latency, slot time and missed deadlines. The start of each period is not measured, because its calls inherit the
queue of the previous policy. A fixed delay takes its wait after "=".

A policy that overloads the zone is dropped within seconds. At the end the zone returns to its own policy,
unless --adopt stores a clear winner. Setting the zone's policy or mode stops the trial.

The trial runs in the zone, so it survives an interrupt of this command, and a failover. Without arguments, the
command shows the current or last trial.`,
		Example: "  rubato policy trial rubato least-loaded fixed-delay=2s\n" +
			"  rubato policy trial rubato hiku --for 1d --period 5m --learn --adopt --detach\n" +
			"  rubato policy trial\n  rubato policy trial --stop",
		ValidArgsFunction: cobra.FixedCompletions(policies, cobra.ShellCompDirectiveNoFileComp),
		RunE:              func(cmd *cobra.Command, a []string) error { return o.run(g, cmd, a) },
	}
	f, w := cmd.Flags(), switchback.DefaultWeights()
	g.addZone(cmd, &o.zone)
	f.DurationVar(&o.duration, "for", switchback.DefaultDuration, "length of the trial, up to 7d")
	f.DurationVar(&o.period, "period", switchback.DefaultPeriod, "length of each policy's turn, at least 1s")
	f.DurationVar(&o.washout, "washout", 0, "unmeasured start of each period (default: a third of it)")
	f.StringToStringVar(&o.weights, "weights", nil,
		fmt.Sprintf("`weights` of the score (default: latency=%v,cost=%v,misses=%v)", w.Latency, w.Cost, w.Misses))
	f.BoolVar(&o.learn, "learn", false, "give more periods to the policy that is probably the best")
	f.BoolVar(&o.adopt, "adopt", false, "make a clear winner the zone's policy")
	f.BoolVar(&o.detach, "detach", false, "return when the trial has started")
	f.BoolVar(&o.stop, "stop", false, "stop the running trial, without a verdict")
	return cmd
}

func (o *trialFlags) run(g *globals, cmd *cobra.Command, arms []string) error {
	request := func(ctx context.Context, c *client.Client) (api.Trial, error) { return c.Trial(ctx, o.zone) }
	switch {
	case len(arms) > 0 && o.stop:
		return usage("--stop takes no policies")
	case len(arms) > 0:
		plan, err := o.plan(arms)
		if err != nil {
			return err
		}
		request = func(ctx context.Context, c *client.Client) (api.Trial, error) { return c.StartTrial(ctx, o.zone, plan) }
	case slices.ContainsFunc([]string{"for", "period", "washout", "weights", "learn", "adopt", "detach"},
		cmd.Flags().Changed):
		return usage("specify the policies to compare, such as: rubato policy trial rubato least-loaded")
	case o.stop:
		request = func(ctx context.Context, c *client.Client) (api.Trial, error) { return c.StopTrial(ctx, o.zone) }
	}
	c, err := g.client()
	if err != nil {
		return err
	}
	var t api.Trial
	if err := g.within(cmd, func(ctx context.Context) (err error) {
		t, err = request(ctx, c)
		return err
	}); err != nil {
		return err
	}
	if len(arms) > 0 && !o.detach {
		if t, err = followTrial(cmd.Context(), c, t, cmd.ErrOrStderr()); err != nil {
			return err
		}
	}
	if g.output == "json" {
		return writeJSON(cmd.OutOrStdout(), t)
	}
	return printTrial(cmd.OutOrStdout(), &t)
}

// plan returns the plan of the flags. It is checked here too, so that a mistake is a usage error.
func (o *trialFlags) plan(arms []string) (api.TrialPlan, error) {
	p := api.TrialPlan{
		Policies: arms, DurationMs: o.duration.Milliseconds(), PeriodMs: o.period.Milliseconds(),
		WashoutMs: o.washout.Milliseconds(), Weights: switchback.DefaultWeights(), Learn: o.learn, Adopt: o.adopt,
	}
	if p.DurationMs <= 0 || p.PeriodMs <= 0 {
		return p, usage("--for and --period must be positive")
	}
	for name, text := range o.weights {
		to := map[string]*float64{"latency": &p.Weights.Latency, "cost": &p.Weights.Cost, "misses": &p.Weights.Misses}[name]
		weight, err := strconv.ParseFloat(text, 64)
		if to == nil || err != nil {
			return p, usage("--weights %s=%s: want latency, cost or misses, with a number", name, text)
		}
		*to = weight
	}
	if p.Weights == (api.TrialWeights{}) {
		return p, usage("--weights: want at least one above 0")
	}
	for _, arm := range arms {
		if name, _, _ := strings.Cut(arm, "="); !slices.Contains(policies, name) {
			return p, usage("policy %q: want one of %s", arm, strings.Join(policies, ", "))
		}
	}
	if _, err := switchback.Complete(p); err != nil {
		return p, usage("%s", strings.ReplaceAll(err.Error(), api.ErrInvalid.Error()+": ", ""))
	}
	return p, nil
}

const (
	trialPollInterval = time.Second
	// trialOutageTimeout is how long followTrial waits for a zone that does not respond, or cannot store its winner.
	trialOutageTimeout = 2 * time.Minute
)

// followTrial shows the progress of a trial until it has ended.
func followTrial(ctx context.Context, c *client.Client, t api.Trial, stderr io.Writer) (_ api.Trial, err error) {
	fmt.Fprintf(stderr, "Started a trial of %v in zone %s. It continues if you interrupt this command.\n",
		time.Duration(t.Plan.DurationMs)*time.Millisecond, t.Zone)
	show, done := showProgress(stderr)
	defer func() { done(err == nil) }()
	for ranAt := time.Now(); t.State == api.TrialRunning || t.Adopting && time.Since(ranAt) < trialOutageTimeout; {
		show(int(t.Plan.DurationMs-t.RemainingMs), int(t.Plan.DurationMs), t.Policy)
		if !tasks.Sleep(ctx, trialPollInterval) {
			return t, fmt.Errorf("the trial continues; see rubato policy trial --zone %s: %w", t.Zone, ctx.Err())
		}
		pollCtx, cancel := context.WithTimeout(ctx, 10*trialPollInterval)
		next, err := c.Trial(pollCtx, t.Zone)
		switch cancel(); {
		case errors.Is(err, api.ErrDenied), err != nil && time.Since(ranAt) > trialOutageTimeout:
			return t, fmt.Errorf("cannot follow the trial, which may still be running: %w", err)
		case err != nil:
		case !next.Plan.Start.Equal(t.Plan.Start):
			return t, errors.New("the trial was stopped, and the zone has another one")
		default:
			if t = next; t.State == api.TrialRunning {
				ranAt = time.Now()
			}
		}
	}
	return t, nil
}

func printTrial(w io.Writer, t *api.Trial) error {
	fmt.Fprintf(w, "Zone %s, since %s, with periods of %v. Current policy: %s.\n", t.Zone,
		t.Plan.Start.Local().Format(time.DateTime), time.Duration(t.Plan.PeriodMs)*time.Millisecond, t.Policy)
	if err := printArms(w, t); err != nil {
		return err
	}
	for _, a := range t.Arms {
		if a.Dropped != "" {
			fmt.Fprintf(w, "Dropped %s, which overloaded the zone: %s.\n", a.Policy, a.Dropped)
		}
	}
	_, err := fmt.Fprintln(w, t.Summary)
	switch {
	case t.Adopting:
		fmt.Fprintln(w, "The zone has not stored it as its policy yet, and keeps trying.")
	case t.Winner != "" && t.Winner != t.Policy && !t.Adopted:
		fmt.Fprintf(w, "To use it: rubato policy %s --zone %s\n", strings.Replace(t.Winner, "=", " --wait ", 1), t.Zone)
	}
	return err
}

// printArms prints the results of the policies that were not dropped, and their differences from the first one.
func printArms(w io.Writer, t *api.Trial) error {
	live := slices.DeleteFunc(slices.Clone(t.Arms), func(a api.TrialArm) bool { return a.Dropped != "" })
	if t.Rounds == 0 {
		return nil
	}
	fmt.Fprintln(w)
	defer fmt.Fprintln(w)
	err := table(w, "POLICY\tPERIODS\tCALLS\tLATENCY\tSLOT TIME\tMISSED\tUNSERVED\tSCORE", func(row func(...any)) {
		for _, a := range live {
			row(a.Policy, a.Periods, a.Calls, fmt.Sprintf("%.1f ms", a.LatencyMs.Value), fmt.Sprintf("%.1f ms", a.SlotMs.Value),
				fmt.Sprintf("%.2f %%", 100*a.Missed.Value), fmt.Sprintf("%.2f %%", 100*a.Unserved.Value),
				fmt.Sprintf("%.2f", a.Score.Value))
		}
	})
	if err != nil || t.Rounds < 2 || len(live) < 2 {
		return err
	}
	fmt.Fprintf(w, "\nDifference from %s, with 95 %% confidence intervals:\n", live[0].Policy)
	return table(w, "POLICY\tLATENCY\tSLOT TIME\tMISSED, POINTS\tSCORE", func(row func(...any)) {
		for _, a := range live[1:] {
			m := a.Missed
			row(a.Policy, relativeDiff(a.LatencyMs), relativeDiff(a.SlotMs),
				fmt.Sprintf("%+.1f (%+.1f to %+.1f)", 100*m.Diff, 100*m.Low, 100*m.High), relativeDiff(a.Score))
		}
	})
}

func relativeDiff(m api.TrialMetric) string {
	base := m.Value - m.Diff
	if base <= 0 {
		return "-"
	}
	return fmt.Sprintf("%+.0f %% (%+.0f to %+.0f)", 100*m.Diff/base, 100*m.Low/base, 100*m.High/base)
}
