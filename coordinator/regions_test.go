package coordinator

import (
	"slices"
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
