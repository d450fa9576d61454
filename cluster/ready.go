package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/tasks"
)

// leadTimeout limits awaitLeadership. After it, whoever leads will do.
const leadTimeout = 5 * time.Second

// awaitLeadership waits until the first scheduler of a zone leads it, before others campaign. Callers use its gateway
// first, so their calls need no hop to another scheduler.
func (z *Zone) awaitLeadership(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, leadTimeout)
	defer cancel()
	for range tasks.Poll(ctx, 5*time.Millisecond) {
		if _, _, leads := z.Daemon.Leader(); leads {
			return
		}
	}
}

// readyTimeout limits the start of a cluster.
const readyTimeout = 30 * time.Second

// ready waits until every scheduler is ready and every leader knows all its nodes.
func (c *Cluster) ready(ctx context.Context, o Options) error {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	var why string
	for range tasks.Poll(ctx, 20*time.Millisecond) {
		if why = c.notReady(ctx, o); why == "" {
			return nil
		}
	}
	return fmt.Errorf("%w: cluster not ready after %v: %s", api.ErrUnavailable, readyTimeout, why)
}

func (c *Cluster) notReady(ctx context.Context, o Options) string {
	if len(c.Globals) > 0 && !slices.ContainsFunc(c.Globals, func(g *Global) bool { return g.Daemon.Leads() }) {
		return "the coordinators have no leader"
	}
	for _, z := range c.Zones {
		if err := z.Daemon.Ready(); err != nil {
			return err.Error()
		}
		if n, err := liveNodes(ctx, z); err != nil || n < o.Nodes {
			return fmt.Sprintf("zone %s has %d of %d nodes (%v)", z.Daemon.Zone(), n, o.Nodes, err)
		}
	}
	return ""
}

// liveNodes returns how many live nodes the leader of a zone knows.
func liveNodes(ctx context.Context, z *Zone) (int, error) {
	nodes, err := z.Daemon.Admin.Nodes(ctx, z.Daemon.Zone())
	live := 0
	for _, n := range nodes {
		if n.Live {
			live++
		}
	}
	return live, err
}
