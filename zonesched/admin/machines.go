package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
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

// Renewal names a machine of a joined site, and has its new certificates or none.
type Renewal struct {
	Machine      string           `json:"machine"`
	Certificates api.Certificates `json:"certificates,omitempty"`
}

// Certificates delivers a renewal, and returns the certificates that the machine uses.
func (c *Client) Certificates(ctx context.Context, zone string, r Renewal) (api.Certificates, error) {
	return ask(ctx, c, zone, QueryCertificates, r)
}

// PassRenewal is the leader's part of Certificates.
func (c *Client) PassRenewal(ctx context.Context, r Renewal) (api.Certificates, error) {
	if err := api.CheckName("machine", r.Machine); err != nil { // the name becomes part of a subject
		return nil, err
	}
	arg, _ := json.Marshal(r.Certificates) // only strings
	var reply wire.QueryReply
	subject := wire.SubjectNode(c.zone, r.Machine, QueryCertificates.Name)
	if err := c.deps.Conn.Request(ctx, subject, &wire.Query{Arg: string(arg)}, &reply); err != nil {
		return nil, fmt.Errorf("%w: machine %s of zone %s is down, or is not at a joined site",
			api.ErrNotFound, r.Machine, c.zone)
	}
	return decode[api.Certificates](&reply)
}
