package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/coordinator/globald"
	"github.com/rubato-faas/rubato/internal/base/places"
	"github.com/rubato-faas/rubato/zonesched/admin"
)

func newDrain(g *globals) *cobra.Command {
	var zone, region string
	var undo, handOver bool
	cmd := &cobra.Command{
		Use: "drain NODE", Short: "Drain a node or a region, or return it to service",
		Args: func(cmd *cobra.Command, a []string) error {
			if region != "" {
				return cobra.ExactArgs(0)(cmd, a)
			}
			return cobra.ExactArgs(1)(cmd, a)
		},
		Long: `Take a node out of service, for example for maintenance. Running calls complete, and new calls
go to other nodes. Warm sandboxes stay for a while and are eventually terminated. The node keeps running and
stays drained, even across restarts, until you run drain --undo.

The command first prints the node's current load. "rubato nodes" shows the node as draining while calls are
running, then as drained.

--undo also makes all functions forget their failures on the node, so a repaired node gets its calls back at
once. The node need not be drained for that.

With --region instead of a node, /servingz fails at the region's gateways, and other sites forward nothing to
it, not even calls of pinned functions. Its queues, schedules, sources and remaining callers are still served.
The gateways close each connection after its response, so that DNS or a TCP load balancer can move the caller.
Repeat the command to see what is left.`,
		Example: "  rubato drain edge-n1\n  rubato drain edge-n1 --undo\n  rubato drain core-n2 --zone core\n" +
			"  rubato drain --region eu",
		ValidArgsFunction: g.nodeNames(&zone),
		RunE: g.run(func(ctx context.Context, cmd *cobra.Command, c *client.Client, a []string) error {
			if region != "" {
				return drainRegion(ctx, cmd, g, c, region, undo)
			}
			var nodes []zoneview.Node
			if err := c.Look(ctx, view("nodes", zone, "sandboxes", "0"), &nodes); err != nil {
				return err
			}
			i := slices.IndexFunc(nodes, func(n zoneview.Node) bool { return n.Name == a[0] })
			if i < 0 {
				return fmt.Errorf("%w: no node %q in this zone (run rubato nodes to list them)", api.ErrNotFound, a[0])
			}
			out, change := cmd.OutOrStdout(), c.Drain
			if g.output == "json" {
				out = io.Discard
			}
			if undo {
				change = c.Undrain
			} else if handOver {
				change = c.HandOver
			}
			fmt.Fprintf(out, "%s is %s: %d running calls; sandboxes: %s.\n",
				a[0], nodeState(&nodes[i]), nodes[i].Running, sandboxes(&nodes[i]))
			if !undo {
				fmt.Fprintln(out, drainEffect(nodes, i))
			}
			var now zoneview.Node
			if err := change(ctx, zone, a[0], &now); err != nil {
				return err
			}
			if g.output == "json" {
				return writeJSON(cmd.OutOrStdout(), now)
			}
			back := "To undo: rubato drain " + a[0] + " --undo"
			switch {
			case undo:
				fmt.Fprintln(out, "The node accepts calls again.")
			case now.State == zoneview.NodeDraining:
				fmt.Fprintln(out, `Calls are still running: wait until "rubato nodes" shows the node as drained.`, back)
			default:
				fmt.Fprintln(out, "Drained.", back)
			}
			return nil
		}),
	}
	g.addZone(cmd, &zone)
	cmd.Flags().BoolVar(&undo, "undo", false, "return the node or region to service")
	cmd.Flags().StringVar(&region, "region", "", "drain all zones of this region")
	cmd.Flags().BoolVar(&handOver, "hand-over", false, "first wait up to 45s until its functions are warm elsewhere")
	cmd.MarkFlagsMutuallyExclusive("hand-over", "undo")
	cmd.MarkFlagsMutuallyExclusive("hand-over", "region")
	cmd.MarkFlagsMutuallyExclusive("zone", "region")
	return cmd
}

// drainRegion changes each zone of a region that responds, and shows the calls that are left.
func drainRegion(ctx context.Context, cmd *cobra.Command, g *globals, c *client.Client, name string, undo bool) error {
	var status globald.Status
	if err := c.Look(ctx, "zones", &status); err != nil {
		return err
	}
	change, state := c.DrainZone, "drained"
	if undo {
		change, state = c.UndrainZone, "in service"
	}
	if !undo && slices.Equal(servingPlaces(&status), []string{name}) {
		fmt.Fprintf(cmd.ErrOrStderr(), "warning: %s is the last region in service, so load balancers will find no gateway. "+
			"To undo: rubato drain --region %[1]s --undo\n", name)
	}
	var zones []admin.ZoneView
	var failed error
	for _, z := range status.Zones {
		if place := places.Of(&z.Digest); !place.IsRegion() || place.Name() != name {
			continue
		}
		var v admin.ZoneView
		if err := change(ctx, z.Name, &v); err != nil {
			failed = errors.Join(failed, fmt.Errorf("zone %s: %w", z.Name, err))
			continue
		}
		zones = append(zones, v)
	}
	if len(zones) == 0 {
		return cmp.Or(failed, fmt.Errorf("%w: no region %q (rubato zones lists them)", api.ErrNotFound, name))
	}
	return errors.Join(failed, show(cmd, g.output, zones, "ZONE\tSTATE\tBUSY\tWAITING\tASYNC", func(row func(...any)) {
		for _, z := range zones {
			var async any = "-"
			if z.Async != nil {
				async = *z.Async
			}
			row(z.Zone, state, z.Load.Busy, z.Load.Queued+z.Load.Delayed, async)
		}
	}))
}

// servingPlaces returns the regions that take calls, and the hub if it does.
func servingPlaces(status *globald.Status) (names []string) {
	for i := range status.Zones {
		z := &status.Zones[i]
		place := places.Of(&z.Digest)
		inService := !z.Stale && !z.Digest.Drained && z.Digest.Slots > 0
		if inService && place.Trusted() && !slices.Contains(names, place.Name()) {
			names = append(names, place.Name())
		}
	}
	return names
}

// drainEffect describes the effect of draining the i-th node.
func drainEffect(nodes []zoneview.Node, i int) string {
	var others []*zoneview.Node
	for k := range nodes {
		if n := &nodes[k]; k != i && n.Live && !n.Draining && (n.Server == nil) == (nodes[i].Server == nil) {
			others = append(others, n)
		}
	}
	if s := nodes[i].Server; s != nil {
		var only []string
		for _, m := range s.Models {
			if !slices.ContainsFunc(others, func(n *zoneview.Node) bool { return n.Server.Find(m.Name) != nil }) {
				only = append(only, m.Name)
			}
		}
		if only == nil {
			return "Running calls will complete, and new calls go to other servers."
		}
		return "Running calls will complete. New calls of these models go to other zones or fail, because no other " +
			"server in this zone has them: " + strings.Join(only, ", ") + "."
	}
	if others != nil {
		return "Running calls will complete, and new calls go to other nodes. Warm sandboxes are eventually terminated."
	}
	return "Running calls will complete. No other node in this zone accepts calls, so new calls go to other zones or " +
		"fail."
}
