package admin

import (
	"context"
	"slices"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/fanout"
)

// Machines returns an entry for each coordinator and scheduler that reports, and with nodes for each live node.
func (c *Client) Machines(ctx context.Context, nodes bool) ([]api.Machine, error) {
	all, _, err := c.SurveyMachines(ctx, nodes)
	return all, err
}

// SurveyMachines is Machines, and also returns the zones that have not replied.
func (c *Client) SurveyMachines(ctx context.Context, nodes bool) (_ []api.Machine, missing []string, _ error) {
	s, err := queryCoordinator[status](ctx, c, "replicas", "")
	if err != nil {
		return nil, nil, err
	}
	all := []api.Machine{}
	for _, r := range s.Replicas {
		if r.HealthCheck != nil {
			all = append(all, api.Machine{Name: r.Name, Credentials: r.HealthCheck.Credentials})
		}
	}
	zones := c.allZones(ctx, "")
	found := fanout.Ask(ctx, zones, Timeout, func(ctx context.Context, zone string) ([]api.Machine, error) {
		return c.machinesOf(ctx, zone, nodes)
	})
	return append(all, slices.Concat(found.Values...)...), found.Missing, nil
}

func (c *Client) machinesOf(ctx context.Context, zone string, withNodes bool) (all []api.Machine, _ error) {
	schedulers, err := ask(ctx, c, zone, QuerySaved, 0)
	for _, s := range schedulers {
		all = append(all, api.Machine{Name: s.Scheduler, Zone: zone, Credentials: s.Credentials})
	}
	if err != nil || !withNodes {
		return all, err
	}
	nodes, err := c.Nodes(ctx, zone)
	for i := range nodes {
		if n := &nodes[i]; n.Live && n.HealthCheck != nil && n.Server == nil {
			all = append(all, api.Machine{Name: n.Name, Zone: zone, Credentials: n.HealthCheck.Credentials})
		}
	}
	return all, err
}
