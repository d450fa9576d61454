package zoned

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/zonesched"
	"github.com/rubato-faas/rubato/zonesched/admin"
)

const (
	// stepEntries of zonesched.Zone.NodePage are described in one step of the loop, which decides no calls meanwhile: a
	// microsecond or two each.
	stepEntries = 250
	// messageEntries go into one reply to another scheduler. They fit into a message, compressed.
	messageEntries = 16 * stepEntries
	// logsFromAll is the number of nodes up to which each is asked for a function's output. In a larger zone, only those
	// are asked that still have its code.
	logsFromAll = 200
	// drainPollInterval is how often drain checks whether the node's heartbeat has arrived.
	drainPollInterval = 10 * time.Millisecond
)

func (q *queries) allNodes(ctx context.Context) ([]zoneview.Node, error) {
	page, err := q.nodePage(ctx, "", 0)
	return page.Nodes, err
}

// nodePage describes nodes from a name on, in several steps of the loop. With entries 0, it describes all the rest.
func (q *queries) nodePage(ctx context.Context, from string, entries int) (admin.NodePage, error) {
	nodes := []zoneview.Node{}
	for done := stepEntries; ; done += stepEntries {
		some, err := read(ctx, q.sched, func() (some []zoneview.Node) {
			some, from = q.sched.view.NodePage(time.Now(), from, stepEntries)
			return some
		})
		if err != nil {
			return admin.NodePage{}, err
		}
		if nodes = append(nodes, some...); from == "" || done == entries {
			return admin.NodePage{Nodes: nodes, Next: from}, nil
		}
	}
}

// logNodes returns the nodes to ask for the output of the function "tenant/name". "tenant/" means all of a tenant.
func (q *queries) logNodes(ctx context.Context, function string) ([]string, error) {
	names, err := read(ctx, q.sched, func() []string {
		if tenant, all := strings.CutSuffix(function, "/"); all {
			return q.sched.view.TenantLogNodes(tenant, logsFromAll)
		}
		return q.sched.view.LogNodes(function, logsFromAll)
	})
	slices.Sort(names)
	return slices.Compact(names), err
}

// sandboxes asks the nodes that have code of a function.
func (q *queries) sandboxes(ctx context.Context, function string) (admin.SandboxList, error) {
	nodes, err := read(ctx, q.sched, func() []string { return q.sched.view.LogNodes(function, 0) })
	if err != nil {
		return admin.SandboxList{}, err
	}
	return q.admin.PullSandboxes(ctx, function, nodes), nil
}

// drain takes a node out of service, or with undo back into it. The node stores that itself. drain returns when its
// heartbeat has arrived, so that this leader dispatches accordingly.
func (q *queries) drain(ctx context.Context, name string, undo bool) (zoneview.Node, error) {
	n, err := q.node(ctx, name)
	if err != nil {
		return n, err
	}
	if !n.Live {
		return n, fmt.Errorf("%w: node %s of zone %s is down, so it accepts no calls", api.ErrInvalid, name,
			q.cfg.Zone)
	}
	if undo {
		n, err = read(ctx, q.sched, func() zoneview.Node {
			q.sched.Step(&zonesched.Event{Kind: zonesched.EvAcquit, ID: name})
			return *cmp.Or(q.sched.view.Node(time.Now(), name), &zoneview.Node{})
		})
		if err != nil {
			return n, err
		}
	}
	var r wire.Reply
	if err := q.conn.Request(ctx, wire.SubjectNode(q.cfg.Zone, name, "drain"), &wire.Drain{Undo: undo}, &r); err != nil {
		return n, fmt.Errorf("%w: node %s: %w", api.ErrUnavailable, name, err)
	}
	for err = r.Code.Err(r.Message); err == nil && n.Draining == undo && tasks.Sleep(ctx, drainPollInterval); {
		n, err = q.node(ctx, name)
	}
	return n, err
}

func (q *queries) node(ctx context.Context, name string) (zoneview.Node, error) {
	n, err := read(ctx, q.sched, func() *zoneview.Node { return q.sched.view.Node(time.Now(), name) })
	if n != nil {
		return *n, nil
	}
	if err == nil {
		err = fmt.Errorf("%w: no node %q in zone %s (rubato nodes lists them)", api.ErrNotFound, name, q.cfg.Zone)
	}
	return zoneview.Node{}, err
}
