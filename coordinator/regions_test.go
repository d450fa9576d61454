package coordinator

import (
	"slices"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

func TestRegionsShareWithinThemselvesFirst(t *testing.T) {
	at := func(name, site string, role api.SiteRole, slots, load int) *zone {
		return &zone{name: name, digest: api.Digest{Site: site, SiteRole: role, Slots: slots, Queued: load}}
	}
	for load, want := range map[int][]string{
		0:  {"eu2", "us"}, // standing shares
		80: {"eu2"},
		99: {"eu2", "us"}, // more than eu2 has capacity for
	} {
		var got []string
		for _, s := range plan([]*zone{
			at("eu1", "eu", api.SiteRegion, 100, load), at("eu2", "eu", api.SiteRegion, 20, 0),
			at("shop", "shop", "", 5000, 0), at("till", "till", "", 10, 0), at("us", "us", api.SiteRegion, 1000, 0),
		}) {
			if s.From == "eu1" {
				got = append(got, s.To)
			}
			if s.From == "till" && s.To == "shop" {
				t.Errorf("two edge sites reach each other: %v", s)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("with a load of %d, eu1 has shares to %v, want %v", load, got, want)
		}
	}
}

func TestSitesUseTheirNearestRegions(t *testing.T) {
	world := func(change func(shop, eu *api.Digest)) []*zone {
		var zones []*zone
		for i, name := range []string{"ap", "eu", "shop", "us"} {
			d := api.Digest{Site: name, SiteRole: api.SiteRegion, Slots: 1000 - i}
			zones = append(zones, &zone{name: name, digest: d})
		}
		zones[2].digest = api.Digest{Site: "shop", Slots: 10, Regions: []string{"eu", "us", "ap"}}
		change(&zones[2].digest, &zones[1].digest)
		return zones
	}
	calm := plan(world(func(_, _ *api.Digest) {}))
	for name, c := range map[string]struct {
		change func(shop, eu *api.Digest)
		want   string
		urgent bool
	}{
		"calm":       {func(_, _ *api.Digest) {}, "shop>eu shop>us", false},
		"overloaded": {func(shop, _ *api.Digest) { shop.Queued = 50 }, "shop>eu", false},
		"moved":      {func(shop, _ *api.Digest) { slices.Reverse(shop.Regions) }, "shop>ap shop>us", true},
		"no access":  {func(shop, _ *api.Digest) { shop.Regions = nil }, "", true},
		"drained":    {func(_, eu *api.Digest) { eu.Drained = true }, "shop>ap shop>us", true},
		"inputs":     {func(_, eu *api.Digest) { eu.InputSites = []string{"shop"} }, "shop>eu shop>us eu>shop", false},
	} {
		zones := world(c.change)
		table := plan(zones)
		var got []string
		for _, s := range table {
			if s.From == "shop" || s.To == "shop" {
				got = append(got, s.From+">"+s.To)
			}
		}
		if strings.Join(got, " ") != c.want || c.urgent && !reroutes(calm, table, zones) {
			t.Errorf("%s: %v, want %s; proposed at once: %t", name, got, c.want, reroutes(calm, table, zones))
		}
	}
}
