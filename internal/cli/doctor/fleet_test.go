package doctor

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/coordinator"
)

func TestThreeBrokenSitesOf200StandOut(t *testing.T) {
	var shops []coordinator.ZoneStatus
	for i := range 200 {
		name := fmt.Sprint("shop", i)
		shops = append(shops, coordinator.ZoneStatus{
			Name: name, JoinedSite: name, State: coordinator.ZoneLive, HasDigest: true,
			Digest: api.Digest{Zone: name, Site: name, Joined: true, Health: &api.ZoneHealth{}},
		})
	}
	shops[1].State = coordinator.ZoneSilent
	shops[2].Cloned = true
	shops[3].Digest.Health.Problems = 1
	shops[4].State, shops[4].Silence = coordinator.ZoneSilent, 90*24*time.Hour
	var said zoneview.Problems
	said.Add("till", wire.Remark{Problem: "disk\x1b[2J\nfull" + strings.Repeat(".", 1<<20)})
	gateways := healthy()
	gateways[1].Report.Zones = shops
	gateways[1].Report.Problems = map[string]zoneview.Problems{"shop3": said}
	d := diagnose(gateways, nil, time.Now())
	var named []string
	for _, f := range d.Findings {
		named = append(named, f.Severity+" "+strings.Join(f.Where, ","))
	}
	want := []string{"problem zone shop1", "problem zone shop2", "warning zone shop3", "note site shop4"}
	text := d.Text(200)
	if !slices.Equal(named, want) || len(text) > 3000 || strings.Contains(text, "\x1b") ||
		!strings.Contains(text, "197 of 200 zones") {
		t.Errorf("%q\n%.3000s", named, text)
	}
}

func TestAForgottenRolloutIsReported(t *testing.T) {
	gateways, now := healthy(), time.Now()
	rollouts := map[string]*api.Rollout{}
	for id, bake := range map[string]time.Duration{"t/forgotten": time.Minute, "t/baking": 24 * time.Hour} {
		status := api.Rollout{SinceMs: now.Add(-2 * time.Hour).UnixMilli()}
		status.Plan.BakeMs = bake.Milliseconds()
		rollouts[id] = &status
	}
	gateways[1].Report.AddRollouts(now, maps.All(rollouts))
	if d := diagnose(gateways, nil, now); len(d.Findings) != 1 || d.Findings[0].Where[0] != "function t/forgotten" {
		t.Errorf("%+v", d.Findings)
	}
}

func TestOnlyALocalOutageIsAProblem(t *testing.T) {
	gateways := healthy()
	d := api.Digest{Outages: []api.Outage{{Function: "t/f", Local: true}, {Function: "t/\x1b", Worked: true}}}
	gateways[1].Report.Zones = []coordinator.ZoneStatus{
		{Name: "eu", State: coordinator.ZoneLive, Digest: d}, {Name: "us", State: coordinator.ZoneSilent, Digest: d},
	}
	found := diagnose(gateways, nil, time.Now())
	for _, want := range []string{`PROBLEM  zone eu: function "t/f"`, `NOTE     zone eu: function "t/\x1b"`} {
		if text := found.Text(200); !strings.Contains(text, want) {
			t.Errorf("want %s in\n%s", want, text)
		}
	}
}

func TestAStalledSiteIsReported(t *testing.T) {
	gateways := healthy()
	gateways[1].Report.Zones = []coordinator.ZoneStatus{{Name: "shop", State: coordinator.ZoneLive, Stalled: true}}
	d := diagnose(gateways, nil, time.Now())
	if text := d.Text(200); !strings.Contains(text, "PROBLEM  zone shop: has a link, but") {
		t.Error(text)
	}
}
