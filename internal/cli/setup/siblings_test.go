package setup

import (
	"fmt"
	"strings"
	"testing"
)

// oneEach returns one machine for each of n zones.
func oneEach(n int) (machines []Named) {
	for i := range n {
		machines = append(machines, Named{
			Zone: fmt.Sprint("z", i), Name: fmt.Sprint("m", i), Address: fmt.Sprint("10.1.0.", i),
		})
	}
	return machines
}

func TestLimitsOfZones(t *testing.T) {
	for _, n := range []int{64, 65} {
		machines := oneEach(n)
		_, inRegions := NewRegionsPlan([]Named{{Name: "h", Address: "10.0.0.1"}},
			[]Region{{"eu", machines[:30]}, {"us", machines[30:]}}, nil, nil)
		_, apart := NewPlan(machines, nil, nil)
		if err := SetZoneRegion(machines, "eu"); err != nil || apart != nil {
			t.Fatal(err, apart)
		}
		_, siblings := NewPlan(machines, nil, nil)
		for _, err := range []error{inRegions, siblings} {
			if (err != nil) != (n > 64) || err != nil && !strings.Contains(err.Error(), "64 zones") {
				t.Errorf("%d zones: %v", n, err)
			}
		}
	}
}

func TestOnlyNewClustersGetHomeZones(t *testing.T) {
	machines := oneEach(3)
	if SetZoneRegion(machines, "local") == nil || SetZoneRegion(machines, "eu") != nil {
		t.Fatal("want any region but the default")
	}
	p, err := NewPlan(machines[:2], nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []bool{true, false} {
		text, err := p.settings("m1", nil).file()
		hasHomes := strings.Contains(string(text), "home_zones")
		if err != nil || hasHomes != want || !strings.Contains(string(text), "region: eu") {
			t.Errorf("%v:\n%s", err, text)
		}
		p.HomeZones = false // as in the plan of an earlier release
	}
	if p.Add("shop", machines[2:]) == nil {
		t.Error("an edge site got the region of the hub's zones")
	}
}
