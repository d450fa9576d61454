package zonesched

import (
	"slices"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/zoneview"
)

// restricted reports a node with restrictions, and warm sandboxes of f.
func (b *bed) restricted(name string, warm int, r *api.Restrictions) {
	b.t.Helper()
	hb := b.report(name, 4, warm)
	hb.Restrictions = r
	b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
	if err := b.z.Check(); err != nil {
		b.t.Fatal(err)
	}
}

func TestCallsAvoidNodesThatForbidThem(t *testing.T) {
	b := newBed(t, nil)
	b.restricted("reserved", 2, &api.Restrictions{Tenants: []string{"other"}})
	b.invoke("1", "f")
	if m := b.responded("1", api.CodeUnavailable).Message; !strings.Contains(m, "tenant t is not admitted") ||
		strings.Contains(m, "other") {
		t.Error(m)
	}
	if kinds := b.view().Kinds(8); len(kinds) != 1 || len(kinds[0].Excludes) != 1 {
		t.Errorf("the coordinator gets the kinds %+v", kinds)
	}
	b.granted("far", 1)
	b.invoke("2", "f")
	b.forwarded("2", "far")

	b.restricted("cold", 0, nil)
	b.invoke("3", "f")
	b.ran("3", "cold")
	b.restricted("reserved", 2, &api.Restrictions{Tenants: []string{"other", "t"}})
	b.invoke("4", "f")
	b.ran("4", "reserved")
}

// The network is no label, so nothing else tells the zone that the new version fits other nodes.
func TestNewVersionsAreComparedWithRestrictions(t *testing.T) {
	b := newBed(t, nil)
	b.restricted("a", 1, &api.Restrictions{NoHostNetwork: true})
	host := b.nextVersion(func(f *api.Function) { f.Network, f.MinWarm = api.NetworkHost, 1 })
	b.after(warmDelay)
	if runs := b.stage("d", host, zoneview.StageSkipped); len(runs) > 0 {
		t.Errorf("start checks: %+v", runs)
	}
	b.step(&Event{Kind: EvFunctions, Functions: []api.Function{host}})
	if runs := runsOf(b.step(&Event{Kind: EvTick})); len(runs) > 0 {
		t.Errorf("prewarms: %+v", runs)
	}
	b.invoke("1", "f")
	b.responded("1", api.CodeUnavailable)

	outbound := b.nextVersion(func(f *api.Function) { f.Network, f.Isolated = "", true })
	b.step(&Event{Kind: EvFunctions, Functions: []api.Function{outbound}})
	b.invoke("2", "f")
	b.ran("2", "a")
}

func TestClosedRangesMakeNoProfiles(t *testing.T) {
	b := newBed(t, nil)
	b.restricted("a", 0, &api.Restrictions{NoWasm: true, ClosedRanges: []string{"192.0.2.1/32"}})
	b.restricted("b", 0, &api.Restrictions{NoWasm: true, ClosedRanges: []string{"192.0.2.2/32"}})
	ranges := b.view().Node(b.now, "b").Restrictions.ClosedRanges
	if n := len(b.view().Largest(b.now)); n != 1 || !slices.Equal(ranges, []string{"192.0.2.2/32"}) {
		t.Errorf("%d profiles; node b has %v", n, ranges)
	}
}
