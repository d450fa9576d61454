package coordinator

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// planFor returns the first proposal for these zones, and checks that the next plan is content with it.
func planFor(t *testing.T, digests []api.Digest, pinned []string) Action {
	p := newPlanner(t)
	var names []string
	for _, d := range digests {
		names = append(names, d.Zone)
	}
	p.Step(t0, &Event{Kind: LeaderChanged, Leading: true}, nil)
	p.Step(t0, &Event{Kind: ZonesChanged, Zones: names, Pinned: pinned}, nil)
	round := func(n int) Action {
		for _, d := range digests {
			d.Seq = uint64(n)
			p.Step(t0.Add(time.Duration(2*n-1)*time.Second), &Event{Kind: DigestArrived, Digest: d}, nil)
		}
		return p.Step(t0.Add(time.Duration(2*n)*time.Second), &Event{Kind: Tick}, nil)[0]
	}
	a := round(1)
	p.Step(t0.Add(2*time.Second), &Event{Kind: SharesChanged, Shares: SortedShares(a.Shares, a.Unstored)}, nil)
	if next := round(2); a.Kind != ProposeShares || next.Kind != Wake {
		t.Fatalf("actions of the kinds %d and %d, want one proposal", a.Kind, next.Kind)
	}
	sums := map[string]int{}
	for _, s := range a.Shares {
		sums[s.Class+s.From] += s.Permille
		if len(a.Shares) > api.MaxShares || s.Permille < 1 || sums[s.Class+s.From] > api.MaxPermille {
			t.Fatalf("the catalog would reject a table of %d rows with %v", len(a.Shares), s)
		}
	}
	return a
}

func TestTheHubReachesAThousandSites(t *testing.T) {
	for _, pins := range []int{0, 500, 1000} {
		var digests []api.Digest
		var sites []string
		for i := range 1000 {
			sites = append(sites, fmt.Sprintf("shop%04d", i))
			digests = append(digests, api.Digest{Zone: sites[i], Site: sites[i], Tier: api.TierEdge, Joined: true, Slots: 4})
		}
		listed := sites[:min(pins, api.MaxDigestZones)]
		a := planFor(t, append(digests,
			api.Digest{Zone: "full", Slots: 100, Busy: 100, Queued: 200, Pins: listed},
			api.Digest{Zone: "idle", Slots: 1000, Pins: listed}), sites[:pins])
		classes := map[[2]string]string{} // each share causes grants, so there must be no second one
		for _, s := range slices.Concat(a.Shares, a.Unstored) {
			classes[[2]string{s.From, s.To}] += s.Class
		}
		for i, site := range sites {
			want := api.InputsClass
			if i < pins {
				want = api.AllClasses
			}
			got := []string{classes[[2]string{"full", site}], classes[[2]string{"idle", site}], classes[[2]string{site, "idle"}]}
			if !slices.Equal(got, []string{want, want, api.AllClasses}) {
				t.Fatalf("%d pins: %s has the shares %q", pins, site, got)
			}
		}
		if !slices.ContainsFunc(a.Shares, func(s api.Share) bool { return s.To == "idle" && s.Permille > 900 }) {
			t.Errorf("%d pins: the links have displaced the share of the overloaded zone", pins)
		}
	}
}

func TestWhichZonesAreSiblings(t *testing.T) {
	region := api.Digest{Site: "eu", SiteRole: api.SiteRegion, HomeZones: true}
	named := api.Digest{Region: "eu", HomeZones: true}
	for name, c := range map[string]struct {
		groups     []api.Digest
		each, want int
	}{
		"a region":             {[]api.Digest{region}, 64, 64 * 63},
		"too many at the hub":  {[]api.Digest{named}, 65, 64 * 63},
		"a region and the hub": {[]api.Digest{region, named, {Region: "us", HomeZones: true}}, 2, 6},
		"the setting is off":   {[]api.Digest{{Region: "eu"}}, 2, 0},
		"the default label":    {[]api.Digest{{Region: api.DefaultRegion, HomeZones: true}}, 2, 0},
		"edge zones":           {[]api.Digest{{Region: "eu", Tier: api.TierEdge, HomeZones: true}}, 2, 0},
		"an edge site":         {[]api.Digest{{Region: "eu", Site: "shop", HomeZones: true}}, 2, 0},
	} {
		digests := slices.Repeat(c.groups, c.each)
		for i := range digests {
			digests[i].Zone, digests[i].Slots = fmt.Sprint("z", i), 4
		}
		a := planFor(t, digests, nil)
		others := func(s api.Share) bool { return s.Class != api.SiblingsClass }
		if got := len(slices.DeleteFunc(slices.Concat(a.Shares, a.Unstored), others)); got != c.want {
			t.Errorf("%s: %d shares between siblings, want %d", name, got, c.want)
		}
	}
}
