package admin

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/fanout"
	"github.com/rubato-faas/rubato/internal/base/places"
	"github.com/rubato-faas/rubato/zonesched/internal/query"
)

// appliesTimeout is the time that the zones have to list their records. The first list reads a whole bucket's index.
const appliesTimeout = 3 * time.Second

// PlaceRecords are the records of "rubato apply" that a place has of one application.
type PlaceRecords struct {
	// Place is a region, a site or api.HubName.
	Place string   `json:"place"`
	Keys  []string `json:"keys"`
}

// ApplyRecords lists an application's records at all places but own. It returns their keys as "PLACE:KEY", and the
// places of which no zone has replied. A zone stands for its place if the coordinator does not know that.
func (c *Client) ApplyRecords(ctx context.Context, own, tenant, app string) (keys, missing []string) {
	placeOf, err := c.deployingZones(ctx, own)
	if err != nil {
		return nil, []string{api.HubName}
	}
	zones := fanout.Only(slices.Sorted(maps.Keys(placeOf))...)
	found := askZones(ctx, c, zones, QueryApplies, query.Name{Tenant: tenant, Name: app}, appliesTimeout)
	replied := map[string]bool{own: true}
	for _, records := range found.Values {
		if replied[records.Place] {
			continue
		}
		replied[records.Place] = true
		for _, key := range records.Keys {
			keys = append(keys, records.Place+":"+key)
		}
	}
	for _, zone := range found.Missing {
		if !replied[placeOf[zone]] {
			missing = append(missing, cmp.Or(placeOf[zone], "zone "+zone))
		}
	}
	slices.Sort(missing)
	return keys, slices.Compact(missing)
}

// deployingZones returns the places of the zones outside of own whose gateways accept deployments, which those of
// joined sites do not. A place is empty if its zone has not reported since the coordinator started.
func (c *Client) deployingZones(ctx context.Context, own string) (placeOf map[string]string, _ error) {
	ctx, cancel := context.WithTimeout(ctx, allZonesTimeout)
	defer cancel()
	s, err := queryCoordinator[status](ctx, c, "status", "")
	placeOf = map[string]string{}
	for i := range s.Zones {
		z := &s.Zones[i]
		if z.Digest.Zone == "" {
			placeOf[z.Name] = ""
		} else if place := places.Of(&z.Digest).Name(); place != own {
			placeOf[z.Name] = place
		}
	}
	if c.deps.Resources != nil {
		for _, r := range c.deps.Resources(api.KindSite, "") {
			maps.DeleteFunc(placeOf, func(zone, _ string) bool { return r.Site.HasZone(zone) })
		}
	}
	return placeOf, err
}
