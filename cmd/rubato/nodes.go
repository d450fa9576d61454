package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/console"
)

func newNodes(g *globals) *cobra.Command {
	var zone string
	var all bool
	cmd := &cobra.Command{
		Use: "nodes", Short: "List a zone's nodes: slots, memory, sandboxes and cache", Args: cobra.NoArgs,
		Long: fmt.Sprintf(`List the nodes of a zone. Columns include:

  CALLS      running calls
  SLOTS      slots used and total; an I/O-bound call uses a fraction of one
  MEMORY     memory accounted to sandboxes, including idle ones, and total
  PROMISED   declared memory of the running calls
  LABELS     labels that functions can require
  OBJECTS    cached input objects of 256 KiB or more
  SANDBOXES  warm and busy sandboxes; -o json lists them by function
  DOWNLOADS  large code on its way, and its source; shown only then
  SLOWER     slowdown relative to equivalent nodes, and for how long;
             shown only if a node is slow

RESTRICTIONS, shown only if a node has any, are what its operator does not allow there; -o json has the full
lists of tenants and closed ranges.

A node with the label "models" stands for an attached model server, and is down if its server is.
"rubato llm" has the details.

On a terminal, a zone with more than %d nodes shows only totals and the nodes that are slow or not live.`,
			maxListedNodes),
		Example: "  rubato nodes\n  rubato nodes --all\n  rubato nodes --zone edge -o json",
		RunE: g.run(func(ctx context.Context, cmd *cobra.Command, c *client.Client, _ []string) error {
			path := view("nodes", zone)
			if g.output == "table" {
				path = view("nodes", zone, "sandboxes", "0")
			}
			var nodes []zoneview.Node
			if err := c.Look(ctx, path, &nodes); err != nil {
				return err
			}
			out := cmd.OutOrStdout()
			if !all && len(nodes) > maxListedNodes && g.output == "table" && console.IsTerminal(out) {
				totals(out, nodes)
				if nodes = slices.DeleteFunc(nodes, isHealthy); len(nodes) == 0 {
					return nil
				}
				fmt.Fprintln(out)
			}
			return g.showNodes(cmd, nodes)
		}),
	}
	g.addZone(cmd, &zone)
	cmd.Flags().BoolVarP(&all, "all", "A", false, "list every node, even in a large zone")
	return cmd
}

// maxListedNodes is how many nodes a terminal shows individually.
const maxListedNodes = 50

func (g *globals) showNodes(cmd *cobra.Command, nodes []zoneview.Node) error {
	heading := "NODE\tZONE\tSTATE\tCALLS\tSLOTS\tMEMORY\tPROMISED\tLABELS\tOBJECTS\tSANDBOXES"
	restricted := slices.ContainsFunc(nodes, func(n zoneview.Node) bool { return n.Restrictions != nil || n.GVisor })
	if restricted {
		heading += "\tRESTRICTIONS"
	}
	downloading := slices.ContainsFunc(nodes, func(n zoneview.Node) bool { return len(n.Downloads) > 0 })
	if downloading {
		heading += "\tDOWNLOADS"
	}
	failing := slices.ContainsFunc(nodes, func(n zoneview.Node) bool { return n.Failing != nil })
	if failing {
		heading += "\tAVOIDED BY"
	}
	if slices.ContainsFunc(nodes, func(n zoneview.Node) bool { return n.Slower > 0 }) {
		heading += "\tSLOWER"
	}
	return show(cmd, g.output, nodes, heading, func(row func(...any)) {
		for i := range nodes {
			n := &nodes[i]
			slots := fmt.Sprintf("%s/%d", strconv.FormatFloat(math.Round(10*n.SlotsTaken)/10, 'f', -1, 64), n.Slots)
			declared := fmt.Sprintf("%d MB", n.PromisedMB)
			objects := fmt.Sprintf("%d (%s)", n.Objects, console.Size(n.ObjectBytes))
			if n.Server != nil {
				declared, objects = "-", "-"
			}
			cells := []any{
				n.Name, n.Zone, nodeState(n), n.Running, slots, fmt.Sprintf("%d/%d MB", n.MemUsedMB, n.MemMB),
				declared, labels(n.Labels), objects, sandboxes(n),
			}
			if restricted {
				cells = append(cells, restrictions(n))
			}
			if downloading {
				cells = append(cells, downloads(n))
			}
			if failing {
				cells = append(cells, cmp.Or(n.Failing.String(), "-"))
			}
			row(append(cells, console.Slowdown(n.Slower, n.SlowForMs))...)
		}
	})
}

// downloads returns a cell like "main/big@1 40% from n2".
func downloads(n *zoneview.Node) string {
	var all []string
	for _, d := range n.Downloads {
		percent := 100 * d.ReceivedBytes / max(d.Bytes, 1)
		all = append(all, fmt.Sprintf("%s %d%% from %s", d.Function, percent, cmp.Or(d.Source, "the store")))
	}
	return cmp.Or(strings.Join(all, ", "), "-")
}

// isHealthy reports whether a node needs no attention.
func isHealthy(n zoneview.Node) bool {
	return nodeState(&n) == zoneview.NodeLive && n.Slower == 0 && n.Failing == nil
}

// totals sums up the nodes of a zone in a few lines.
func totals(w io.Writer, nodes []zoneview.Node) {
	states := map[string]int{}
	var calls, all, usedMB, memMB, unhealthy int
	var taken float64
	for i := range nodes {
		n := &nodes[i]
		state, _, _ := strings.Cut(nodeState(n), " ")
		if states[state]++; !isHealthy(*n) {
			unhealthy++
		}
		if n.Live {
			calls, all, usedMB, memMB = calls+n.Running, all+n.Slots, usedMB+n.MemUsedMB, memMB+n.MemMB
			taken += n.SlotsTaken
		}
	}
	var parts []string
	for _, s := range slices.Sorted(maps.Keys(states)) {
		parts = append(parts, fmt.Sprintf("%d %s", states[s], s))
	}
	fmt.Fprintf(w, "%d nodes in zone %s: %s\n", len(nodes), nodes[0].Zone, strings.Join(parts, ", "))
	fmt.Fprintf(w, "%d calls use %.1f of %d slots; sandboxes use %d of %d MB\n", calls, taken, all, usedMB, memMB)
	fmt.Fprintf(w, "Nodes that are slow or not live: %d (rubato nodes --all lists every node)\n", unhealthy)
}

// sandboxes counts a node's sandboxes: "58 warm, 2 busy", or for a model server "2 of 5 models loaded".
func sandboxes(n *zoneview.Node) string {
	warm, busy, used := n.IdleSandboxes, n.BusySandboxes, 0
	for _, s := range n.Sandboxes {
		warm, busy, used = warm+s.Idle, busy+s.Busy, used+min(s.Idle+s.Busy, 1)
	}
	if n.Server != nil {
		return fmt.Sprintf("%d of %d models loaded", used, len(n.Server.Models))
	}
	return fmt.Sprintf("%d warm, %d busy", warm, busy)
}

func nodeState(n *zoneview.Node) string {
	switch n.State {
	case zoneview.NodeLost, zoneview.NodeDrained:
		if n.Live { // an operator has drained it, and it still runs
			return n.State
		}
		return n.State + " " + console.Age(time.Duration(n.SeenMsAgo*float64(time.Millisecond))) + " ago"
	case zoneview.NodeKept:
		return "kept for " + n.KeptFor
	case zoneview.NodeLive:
		if n.Server != nil && n.Server.Down != "" {
			return zoneview.ServerDown
		}
	}
	return n.State
}
