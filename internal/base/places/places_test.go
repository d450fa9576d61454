package places

import (
	"testing"

	"github.com/rubato-faas/rubato/api"
)

func TestKinds(t *testing.T) {
	otherShop := New("other", "", true)
	for _, c := range []struct {
		place   Place
		kind    Kind
		text    string
		trusted bool
	}{
		{New("", "", false), Hub, "the hub", true},
		{New(api.HubName, "", false), Hub, "the hub", true},
		{New("", api.SiteControl, false), ControlPlane, "the hub", true},
		{New("eu", api.SiteRegion, false), Region, "region eu", true},
		{New("shop", "", true), JoinedSite, "site shop", false},
		{New("shop", "", false), UnconfinedSite, "site shop", false},
		{New("shop", api.SiteRegion, true), JoinedSite, "site shop", false},
		{New("shop", api.SiteControl, false), UnconfinedSite, "site shop", false},
		{New("shop", "a later role", false), UnconfinedSite, "site shop", false},
	} {
		p := c.place
		if p.Kind() != c.kind || p.String() != c.text || p.Trusted() != c.trusted {
			t.Errorf("got kind %d, %v, trusted %v; want %+v", p.Kind(), p, p.Trusted(), c)
		}
		if !p.Reaches(p) || !p.Reaches(Place{}) || p.Reaches(otherShop) != c.trusted || otherShop.Reaches(p) != c.trusted {
			t.Errorf("%v reaches the wrong places", p)
		}
	}
}
