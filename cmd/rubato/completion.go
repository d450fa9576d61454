package main

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/coordinator/globald"
	"github.com/rubato-faas/rubato/zonesched/admin"
)

// complete adds shell completion for the values of a flag. If the flag takes a list, it completes the last element.
func complete(cmd *cobra.Command, flag string, values ...string) {
	several := cmd.Flags().Lookup(flag).Value.Type() == "stringSlice"
	offer := func(_ *cobra.Command, _ []string, begun string) ([]string, cobra.ShellCompDirective) {
		if i := strings.LastIndexByte(begun, ','); several && i >= 0 {
			var out []string
			for _, v := range values {
				out = append(out, begun[:i+1]+v)
			}
			return out, cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
		}
		return values, cobra.ShellCompDirectiveNoFileComp
	}
	_ = cmd.RegisterFlagCompletionFunc(flag, offer) // cannot fail, because the flag exists
}

// logLevels are the values of --log.
var logLevels = []string{"debug", "info", "warn", "error"}

// addZone adds the flag --zone and its shell completion.
func (g *globals) addZone(cmd *cobra.Command, zone *string) {
	cmd.Flags().StringVar(zone, "zone", "", "zone name (default: the gateway's zone)")
	_ = cmd.RegisterFlagCompletionFunc("zone", g.zoneNames) // the flag exists
}

// completionTimeout limits how long shell completion waits for a gateway. Without it, the client retries for seconds.
const completionTimeout = 2 * time.Second

// offer completes a first argument with names from a view of the cluster. a are the arguments before it.
func offer[T any](
	g *globals, cmd *cobra.Command, a []string, view string, names func(T) []string,
) ([]string, cobra.ShellCompDirective) {
	c, err := g.client()
	if err != nil || len(a) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), completionTimeout)
	defer cancel()
	var v T
	if err := c.Look(ctx, view, &v); err != nil {
		return nil, cobra.ShellCompDirectiveError
	}
	return names(v), cobra.ShellCompDirectiveNoFileComp
}

// functionNames completes names of deployed functions.
func (g *globals) functionNames(cmd *cobra.Command, a []string, _ string) ([]string, cobra.ShellCompDirective) {
	return offer(g, cmd, a, "functions", func(fns []client.Function) (names []string) {
		for i := range fns {
			names = append(names, nameOf(&fns[i]))
		}
		return names
	})
}

// zoneNames completes names of zones, for flags.
func (g *globals) zoneNames(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
	return offer(g, cmd, nil, "zones", zonesOf)
}

func zonesOf(s globald.Status) (names []string) {
	for i := range s.Zones {
		names = append(names, s.Zones[i].Name)
	}
	return names
}

// nodeNames completes names of nodes.
func (g *globals) nodeNames(zone *string) cobra.CompletionFunc {
	return func(cmd *cobra.Command, a []string, _ string) ([]string, cobra.ShellCompDirective) {
		return offer(g, cmd, a, view("nodes", *zone, "sandboxes", "0"), func(nodes []zoneview.Node) (names []string) {
			for i := range nodes {
				names = append(names, nodes[i].Name)
			}
			return names
		})
	}
}

// callIDs completes ids of the zone's last calls, newest first.
func (g *globals) callIDs(cmd *cobra.Command, a []string, _ string) ([]string, cobra.ShellCompDirective) {
	ids, d := offer(g, cmd, a, "decisions", func(page admin.Tail) (ids []string) {
		const most = 20
		for i := len(page.Decisions) - 1; i >= 0 && len(ids) < most; i-- {
			d := &page.Decisions[i]
			ids = append(ids, cobra.CompletionWithDesc(d.ID, cmp.Or(d.Model, d.Function)))
		}
		return ids
	})
	if len(a) == 0 {
		d |= cobra.ShellCompDirectiveKeepOrder
	}
	return ids, d
}
