package admin

import (
	"context"
	"slices"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/internal/base/fanout"
	"github.com/rubato-faas/rubato/zonesched/internal/query"
)

// Problems returns those of a zone, within the limits of zoneview.Problems whatever the zone sends.
func (c *Client) Problems(ctx context.Context, zone string) (limited zoneview.Problems, _ error) {
	all, err := ask(ctx, c, zone, QueryProblems, query.None{})
	for _, p := range all {
		limited.Add(p.Machine, p.Remark)
	}
	return limited, err
}

// maxRuns limits the versions that are taken from a zone's reply.
const maxRuns = 8

// FunctionZones says which version of a function runs where, in the zones that its tenant may use.
func (c *Client) FunctionZones(
	ctx context.Context, tenant, name string, l *api.TenantLimits,
) (api.FunctionZones, error) {
	all, err := queryCoordinator[api.FunctionZones](ctx, c, "function-zones", tenant+"/"+name)
	if err != nil {
		return all, err
	}
	closed := c.closedTo(tenant)
	all.Zones = slices.DeleteFunc(all.Zones, func(z api.ZoneVersion) bool {
		return closed[z.Zone] || !l.AllowsZone(z.Zone)
	})
	byName, online := map[string]*api.ZoneVersion{}, fanout.Zones{}
	for i := range all.Zones {
		if z := &all.Zones[i]; z.Online {
			byName[z.Zone] = z
			online.Names = append(online.Names, z.Zone)
		}
	}
	fanout.Ask(ctx, online, Timeout, func(ctx context.Context, zone string) (any, error) {
		z := byName[zone]
		reply, err := ask(ctx, c, zone, QueryRuns, tenant+"/"+name)
		if err == nil {
			z.Version = reply.Version
			z.Runs = reply.Runs[max(len(reply.Runs)-maxRuns, 0):]
		}
		return nil, err
	})
	return all, nil
}
