package coordinator

import (
	"slices"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

func TestJoinedSiteCannotSteerOthers(t *testing.T) {
	between := func(claim api.Digest) []api.Share {
		claim.Site, claim.Joined = "shop", true
		zones := []*zone{
			{name: "a", digest: api.Digest{Slots: 10, Busy: 10, Queued: 5, Probing: true}},
			{name: "b", digest: api.Digest{Slots: 20}}, {name: "shop", digest: claim},
		}
		return slices.DeleteFunc(plan(zones, requested(zones, 2)...), func(s api.Share) bool {
			return s.From == "shop" || s.Class == api.InputsClass
		})
	}
	want := between(api.Digest{})
	for _, claim := range []api.Digest{{Slots: 1 << 20}, {Slots: 1 << 20, Queued: 1 << 29}} {
		if got := between(claim); len(got) == 0 || !slices.Equal(got, want) {
			t.Errorf("with %d queued calls: %v, want %v", claim.Queued, got, want)
		}
	}
}
