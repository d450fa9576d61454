package main

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/zonesched"
)

func newDrain(g *globals) *cobra.Command {
	var zone string
	var undo bool
	cmd := &cobra.Command{
		Use: "drain NODE", Short: "Take a node out of service, or back into it", Args: cobra.ExactArgs(1),
		Long: `drain takes a node out of service, for example before you work on its machine. Its calls finish
there, and new ones go to other nodes. Its warm sandboxes stay for a while, but are lost in the end. The node goes on
running and stays drained, also after restarts, until --undo.

First it prints what the node does now. "rubato nodes" shows the node as draining while calls run there, and then as
drained.`,
		Example:           "  rubato drain edge-n1\n  rubato drain edge-n1 --undo\n  rubato drain core-n2 --zone core",
		ValidArgsFunction: g.nodeNames(&zone),
		RunE: g.run(func(ctx context.Context, cmd *cobra.Command, c *client.Client, a []string) error {
			var nodes []zonesched.NodeView
			if err := c.Look(ctx, view("nodes", zone), &nodes); err != nil {
				return err
			}
			i := slices.IndexFunc(nodes, func(n zonesched.NodeView) bool { return n.Name == a[0] })
			if i < 0 {
				return fmt.Errorf("%w: no node %q in this zone (rubato nodes lists them)", api.ErrNotFound, a[0])
			}
			out, change := cmd.OutOrStdout(), c.Drain
			if g.output == "json" {
				out = io.Discard
			}
			if undo {
				change = c.Undrain
			}
			fmt.Fprintf(out, "%s is %s: %d calls run there, its sandboxes are %s.\n",
				a[0], nodeState(&nodes[i]), nodes[i].Running, sandboxes(nodes[i].Sandboxes))
			if !undo {
				fmt.Fprintln(out, willHappen(nodes, i))
			}
			var now zonesched.NodeView
			if err := change(ctx, zone, a[0], &now); err != nil {
				return err
			}
			if g.output == "json" {
				return writeJSON(cmd.OutOrStdout(), now)
			}
			back := "To undo it: rubato drain " + a[0] + " --undo"
			switch {
			case undo:
				fmt.Fprintln(out, "It takes calls again.")
			case now.State == zonesched.NodeDraining:
				fmt.Fprintln(out, `Calls still run there: wait until "rubato nodes" shows it as drained.`, back)
			default:
				fmt.Fprintln(out, "Drained.", back)
			}
			return nil
		}),
	}
	g.addZone(cmd, &zone)
	cmd.Flags().BoolVar(&undo, "undo", false, "let the node take calls again")
	return cmd
}

// willHappen says what follows when the i-th node is drained.
func willHappen(nodes []zonesched.NodeView, i int) string {
	for k := range nodes {
		if n := &nodes[k]; k != i && n.Live && !n.Draining {
			return "Its calls finish there, and new ones go to other nodes. Its warm sandboxes are lost in the end."
		}
	}
	return "Its calls finish there. No other node of the zone takes calls, so new ones go to other zones or fail."
}
