package admin

import (
	"context"
	"maps"
	"slices"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/places"
	"github.com/rubato-faas/rubato/zonesched/internal/query"
)

// OfflineZones returns the other zones that may have a tenant, and do not report to the coordinators.
func (c *Client) OfflineZones(ctx context.Context, tenant string) ([]string, error) {
	s, err := queryCoordinator[status](ctx, c, "offline", "")
	var offline []string
	for i := range s.Zones {
		if z := &s.Zones[i]; z.Stale && z.Name != c.zone {
			offline = append(offline, z.Name)
		}
	}
	return c.Hosting(offline, tenant), err
}

// PlaceZone is a zone that can reply for its place, since all zones of a place share its buckets.
type PlaceZone struct {
	Zone string
	// Offline means that no zone of the place reports.
	Offline bool
}

// OtherPlaces returns a zone of each place but own that may have a tenant, or with "" any, in order of the places.
func (c *Client) OtherPlaces(ctx context.Context, own places.Place, tenant string) ([]PlaceZone, error) {
	s, err := queryCoordinator[status](ctx, c, "status", "")
	closed := c.closedTo(tenant)
	byPlace := map[string]PlaceZone{}
	for i := range s.Zones {
		z := &s.Zones[i]
		place := placeName(z.Name, &z.Digest)
		if place == own.Name() || z.Name == c.zone || closed[z.Name] {
			continue
		}
		if chosen, found := byPlace[place]; !found || chosen.Offline {
			byPlace[place] = PlaceZone{z.Name, z.Stale}
		}
	}
	var zones []PlaceZone
	for _, place := range slices.Sorted(maps.Keys(byPlace)) {
		zones = append(zones, byPlace[place])
	}
	return zones, err
}

// LetterTotal returns the number of dead letters at this place, and the other zone that has counted them, or "". It
// asks last, and then the zones whose names sort before this one's, so the first that can count soon counts alone.
func (c *Client) LetterTotal(ctx context.Context, own places.Place, last string) (total uint32, zone string) {
	if !own.Trusted() { // the list of zones would cross the link of every edge site
		return 0, ""
	}
	if last != "" {
		if n, err := ask(ctx, c, last, QueryLetterTotal, query.None{}); err == nil && n != nil {
			return *n, last
		}
	}
	s, _ := queryCoordinator[status](ctx, c, "status", "") // without it, the caller counts
	for i := range s.Zones {
		z := &s.Zones[i]
		if z.Stale || z.Name >= c.zone || places.Of(&z.Digest) != own {
			continue
		}
		if n, err := ask(ctx, c, z.Name, QueryLetterTotal, query.None{}); err == nil && n != nil {
			return *n, z.Name
		}
	}
	return 0, ""
}

// placeName lets a zone stand for its place if it has not reported since the coordinator started.
func placeName(zone string, d *api.Digest) string {
	if d.Zone == "" {
		return "zone " + zone
	}
	return places.Of(d).Name()
}

// NextGeneration returns a generation above all that the hub knows of this joined site. The hub lists only its zones.
func (c *Client) NextGeneration(ctx context.Context) (uint64, error) {
	s, err := queryCoordinator[status](ctx, c, "status", "")
	var last uint64
	for i := range s.Zones {
		z := &s.Zones[i]
		last = max(last, 1, z.Generation, z.Digest.Epoch.Generation)
	}
	return last + 1, err
}
