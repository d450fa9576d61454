package doctor

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/coordinator"
)

func TestSiblings(t *testing.T) {
	for _, c := range []struct {
		digest api.Digest
		zones  int
		want   string
	}{
		{api.Digest{Region: "eu"}, 1, ""},
		{api.Digest{Region: api.DefaultRegion}, 2, ""},
		{api.Digest{Region: "eu", HomeZones: true}, 2, ""},
		{api.Digest{Region: "eu"}, 2, "home zones are off in z0, z1"},
		{api.Digest{Region: "eu", HomeZones: true}, 65, "only the first 64 by name are home zones"},
		{api.Digest{Site: "eu", SiteRole: api.SiteRegion}, 65, "its regions have 65 zones"},
	} {
		var zones []coordinator.ZoneStatus
		for i := range c.zones {
			c.digest.Zone, c.digest.Slots = fmt.Sprint("z", i), 4
			zones = append(zones, coordinator.ZoneStatus{Name: c.digest.Zone, State: coordinator.ZoneLive, Digest: c.digest})
		}
		gateways := healthy()
		for i := range gateways {
			gateways[i].Report.Zones = zones
		}
		text := diagnose(gateways, nil, time.Now()).Text(500)
		if !strings.Contains(text, c.want) || strings.Contains(text, "scale.md") != (c.want != "") {
			t.Errorf("%d zones like %+v: want %q in:\n%s", c.zones, c.digest, c.want, text)
		}
	}
}
