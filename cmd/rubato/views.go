package main

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/console"
	"github.com/rubato-faas/rubato/zonesched/admin"
	"github.com/rubato-faas/rubato/zonesched/record"
)

// view returns the path of a request for a zone's state, with its parameters.
func view(name, zone string, params ...string) string {
	q := url.Values{}
	if zone != "" {
		q.Set("zone", zone)
	}
	for i := 0; i+1 < len(params); i += 2 {
		q.Set(params[i], params[i+1])
	}
	if len(q) == 0 {
		return name
	}
	return name + "?" + q.Encode()
}

// bound formats the longest expected time of an execution. Without enough calls to learn from, there is none.
func bound(upperMs float64) string {
	if upperMs < 0 {
		return "-"
	}
	return ms(upperMs)
}

// hindsight formats the time that a candidate would have taken, as known after the call.
func hindsight(k *record.Candidate) string {
	if k.Hindsight == "" {
		return "-"
	}
	return ms(k.HindsightMs) + " " + k.Hindsight
}

func newModel(g *globals) *cobra.Command {
	var zone string
	cmd := &cobra.Command{
		Use: "model", Short: "Show the state and accuracy of a zone's predictor",
		Long: `Show the predictor, which estimates call latency. It is trained online from every call. Columns
include:

  SAMPLES              calls used for training
  TREES                trees from this zone, from other zones, and residual
  BORROWED             functions initialized from shared averages, of all shared
  RELATIVE ERROR       error relative to averages; below 1 is better, 0 unknown
  FOREST OFF           true if the forest is worse, so the zone uses averages

For the language models of attached servers, see "rubato llm".`,
		Args: cobra.NoArgs, Example: "  rubato model\n  rubato model --zone edge",
		RunE: g.run(func(ctx context.Context, cmd *cobra.Command, c *client.Client, _ []string) error {
			var m admin.ModelView
			if err := c.Look(ctx, view("model", zone), &m); err != nil {
				return err
			}
			const heading = "ZONE\tVERSION\tSAMPLES\tTREES own/foreign/residual\tBORROWED\t" +
				"RELATIVE ERROR\tFOREST OFF\tDIGEST"
			s := m.Stats
			return show(cmd, g.output, m, heading, oneRow(
				m.Zone, s.Version, s.Usable, fmt.Sprintf("%d/%d/%d", s.Own, s.Foreign, s.Residual),
				fmt.Sprintf("%d of %d", s.Borrowed, s.SharedAverages),
				fmt.Sprintf("%.2f", s.ErrorOverAverages), s.Guarded, short(m.Digest),
			))
		}),
	}
	g.addZone(cmd, &zone)
	return cmd
}

func newExplain(g *globals) *cobra.Command {
	return &cobra.Command{
		Use: "explain [ID]", Short: "Explain the scheduling decision for a call", Args: cobra.MaximumNArgs(1),
		ValidArgsFunction: g.callIDs,
		Long: `Explain the scheduling decision for a recent call in this zone, and its outcome. Without ID,
explain the latest call. "rubato invoke -v" prints the ID of a call.

The table has one row per candidate node, and * marks the chosen one. Columns include:

  BOUND MS      predicted upper bound on the execution time
  IMPACT MS     cost to other calls: evicted sandboxes and objects, slots left
                without memory, and their delay at a link, store or core
  PENALTY MS    cost from the function's --price-weight and --miss-weight
  COST MS       total cost, by which the scheduler ranks nodes
  EXPECTED MS   predicted latency, with its likely range
  HINDSIGHT MS  the same latency, as known after the call`,
		Example:     "  rubato explain\n  rubato explain 01k9... -o json",
		Annotations: map[string]string{anyTenant: "yes"},
		RunE: g.run(func(ctx context.Context, cmd *cobra.Command, c *client.Client, a []string) error {
			if len(a) == 0 {
				id, err := latestCall(ctx, c, g.tenant)
				if err != nil {
					return err
				}
				a = []string{id}
			}
			var e admin.Explanation
			if err := c.Look(ctx, "invocations/"+url.PathEscape(a[0])+"/explain", &e); err != nil {
				return err
			}
			if g.output == "table" {
				fmt.Fprintln(cmd.OutOrStdout(), e.Words)
			}
			heading := "NODE\tFREE\tSTART MS\tSANDBOX\tTO FETCH\tEXEC MS\tBOUND MS\tIMPACT MS\tPENALTY MS\tCOST MS\t" +
				"EXPECTED MS\tHINDSIGHT MS"
			if e.Model != "" {
				heading = strings.Replace(heading, "SANDBOX", "MODEL", 1)
			}
			if len(e.Hints) > 0 {
				heading = strings.Replace(heading, "TO FETCH", "NOT CACHED", 1)
			}
			return show(cmd, g.output, e, heading, func(row func(...any)) {
				for i, k := range e.Candidates {
					mark := ""
					if i == e.Best {
						mark = " *"
					}
					if e.Model != "" {
						k.Sandbox = record.ModelState(k.Sandbox)
					}
					row(k.Node+mark, k.Free, ms(k.StartMs), k.Sandbox, console.Size(k.Missing), ms(k.ExecMs), bound(k.UpperMs),
						ms(k.EvictMs+k.PushMs+k.ContentionMs+k.FragmentMs), ms(k.PriceMs+k.MissMs+k.TailMs), ms(k.CostMs),
						fmt.Sprintf("%s (%s-%s)", ms(k.ExpectedMs), ms(k.LowMs), ms(k.HighMs)), hindsight(&k))
				}
			})
		}),
	}
}

func newPolicy(g *globals) *cobra.Command {
	var wait time.Duration
	var mode, function, zone string
	cmd := &cobra.Command{
		Use: "policy [NAME]", Short: "Change a zone's scheduling policy or mode", Args: cobra.MaximumNArgs(1),
		Long: `With NAME, change a zone's scheduling policy. NAME is one of ` + strings.Join(policies, ", ") + `.

With --mode, control the rollout of the policy:

  on            the policy schedules all calls
  canary=SHARE  the policy places a share of calls, such as 0.05 or 5%, but
                orders all waiting calls; canary alone uses the configured share
  shadow        its decisions are only recorded; the fallback policy schedules
  off           the fallback policy schedules, and no call is delayed

With --function, the mode applies to that function only, but a zone-wide mode of off takes precedence.
"default", as NAME or mode, reverts to the configuration.

A change takes effect immediately and persists across restarts and failovers. It applies to one zone: to stop
delays everywhere, run the command for each zone in "rubato zones".

A canary does not measure a policy's gain, because all calls share queues and caches. Use "rubato policy trial".`,
		Example: "  rubato policy --mode off\n  rubato policy --mode off --zone edge\n" +
			"  rubato policy --mode canary=0.05 --function wordcount\n  rubato policy --mode default\n" +
			"  rubato policy fixed-delay --wait 100ms",
		ValidArgsFunction: func(_ *cobra.Command, a []string, _ string) ([]string, cobra.ShellCompDirective) {
			if len(a) > 0 {
				return nil, cobra.ShellCompDirectiveNoFileComp
			}
			return append(slices.Clone(policies), "default"), cobra.ShellCompDirectiveNoFileComp
		},
		RunE: func(cmd *cobra.Command, a []string) error {
			switch {
			case (len(a) == 0) == (mode == ""):
				return usage("specify either NAME or --mode (rubato zones shows the current values)")
			case function != "" && mode == "":
				return usage("--function requires --mode")
			case cmd.Flags().Changed("wait") && (mode != "" || !strings.HasPrefix(a[0], "fixed-delay")):
				return usage("--wait requires fixed-delay or fixed-delay-matched")
			case cmd.Flags().Changed("wait") && (wait < time.Millisecond || wait%time.Millisecond != 0):
				return usage("--wait %v: want whole milliseconds, at least 1ms", wait)
			}
			change := client.PolicyChange{Zone: zone, WaitMs: wait.Milliseconds(), Mode: mode, Function: function}
			if len(a) > 0 {
				change.Policy = a[0]
			}
			return g.withClient(cmd, func(ctx context.Context, c *client.Client) error {
				var r admin.PolicyView
				err := c.SetPolicy(ctx, change, &r)
				if model, ok := modelInstead(ctx, c, function, err); ok {
					change.Function = model
					err = c.SetPolicy(ctx, change, &r)
				}
				if err != nil {
					return err
				}
				var own []string
				for _, id := range slices.Sorted(maps.Keys(r.Modes)) {
					own = append(own, id+" "+r.Modes[id])
				}
				policy := r.Policy
				if r.WaitMs > 0 {
					policy += " " + time.Duration(r.WaitMs*float64(time.Millisecond)).String()
				}
				return show(cmd, g.output, r, "ZONE\tPOLICY\tMODE\tFALLBACK\tFUNCTION OVERRIDES",
					oneRow(r.Zone, policy, r.Mode, r.Fallback, cmp.Or(strings.Join(own, ", "), "-")))
			})
		},
	}
	g.addZone(cmd, &zone)
	cmd.Flags().DurationVar(
		&wait, "wait", 0, "delay of fixed-delay and fixed-delay-matched (default: as configured)",
	)
	cmd.Flags().StringVar(&mode, "mode", "", "policy mode: on, canary=SHARE, shadow, off or default")
	cmd.Flags().StringVar(&function, "function", "", "apply --mode to this function (NAME or TENANT/NAME) or model only")
	complete(cmd, "mode", "on", "canary=0.05", "shadow", "off", "default")
	_ = cmd.RegisterFlagCompletionFunc("function", g.functionNames) // the flag exists
	cmd.AddCommand(newTrial(g))
	return cmd
}

func newFlush(g *globals) *cobra.Command {
	var zone string
	cmd := &cobra.Command{
		Use: "flush", Short: "Clear node caches and terminate idle sandboxes in a zone", Args: cobra.NoArgs,
		Long: `Clear the caches of a zone's nodes, and terminate their idle sandboxes. Attached Ollama servers
unload their idle models.`,
		Example: "  rubato flush\n  rubato flush --zone edge",
		RunE: g.run(func(ctx context.Context, _ *cobra.Command, c *client.Client, _ []string) error {
			return c.Flush(ctx, zone)
		}),
	}
	g.addZone(cmd, &zone)
	return cmd
}
