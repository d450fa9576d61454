package zoned

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/zonesched"
)

// Sizes of pages of nodes, in the entries of zonesched.Zone.NodePage.
const (
	// stepEntries are described in one step of the loop, which decides no calls meanwhile: a microsecond or two each.
	stepEntries = 250
	// messageEntries go into one answer to another scheduler. They fit into a message, compressed.
	messageEntries = 16 * stepEntries
)

// nodePage is a part of a zone's nodes: a list of zonesched.NodeView. Next is the name with which the next part begins.
type nodePage[T any] struct {
	Nodes T      `json:"nodes"`
	Next  string `json:"next"`
}

// nodesFrom describes nodes from a name on, in several steps of the loop. With entries 0, it describes all the rest.
func (d *Daemon) nodesFrom(ctx context.Context, from string, entries int) ([]zonesched.NodeView, string, error) {
	nodes := []zonesched.NodeView{}
	for done := stepEntries; ; done += stepEntries {
		var some []zonesched.NodeView
		if err := d.view(ctx, func() { some, from = d.core.NodePage(time.Now(), from, stepEntries) }); err != nil {
			return nil, "", err
		}
		if nodes = append(nodes, some...); from == "" || done == entries {
			return nodes, from, nil
		}
	}
}

// nodes answers the query of that kind. Leaders of the second release ignore arg, and answer with all nodes.
//   - "": all nodes, in order of name
//   - "largest": the node with the most memory for each set of labels
//   - "from NAME": a nodePage
func (d *Daemon) nodes(ctx context.Context, arg string) (any, error) {
	if arg == "largest" {
		var largest []zonesched.NodeView
		if err := d.view(ctx, func() { largest = d.core.Largest(time.Now()) }); err != nil {
			return nil, err
		}
		return largest, nil
	}
	if from, ok := strings.CutPrefix(arg, "from "); ok {
		nodes, next, err := d.nodesFrom(ctx, from, messageEntries)
		return nodePage[[]zonesched.NodeView]{nodes, next}, err
	}
	all, _, err := d.nodesFrom(ctx, "", 0)
	return all, err
}

// nodesOf gets all nodes of a zone from its leader, page by page. Together they may not fit into a message.
func (d *Daemon) nodesOf(ctx context.Context, zone string) (json.RawMessage, error) {
	var parts [][]byte
	for from := ""; ; {
		raw, err := d.askLeader(ctx, zone, "nodes", "from "+from)
		if err != nil || !bytes.HasPrefix(raw, []byte("{")) { // a list: the leader is of the second release
			return raw, err
		}
		var p nodePage[json.RawMessage]
		if err := json.Unmarshal(raw, &p); err != nil {
			return nil, fmt.Errorf("zoned nodes of zone %s: %w", zone, err)
		}
		if part := bytes.Trim(p.Nodes, "[]"); len(part) > 0 {
			parts = append(parts, part)
		}
		if p.Next <= from {
			return slices.Concat([]byte("["), bytes.Join(parts, []byte(",")), []byte("]")), nil
		}
		from = p.Next
	}
}

// logsFromAll is the number of nodes up to which each is asked for a function's output. In a larger zone, only those
// are asked that still have its code.
const logsFromAll = 200

// printers returns the nodes to ask for the output of the function "tenant/name".
func (d *Daemon) printers(ctx context.Context, id string) ([]string, error) {
	var names []string
	if err := d.view(ctx, func() { names = d.core.Printers(id, logsFromAll) }); err != nil {
		return nil, err
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}
