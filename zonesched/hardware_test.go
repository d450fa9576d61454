package zonesched

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

func TestDerivedClassesGetDistinctNumbersAndLeaveOperatorsTheirs(t *testing.T) {
	names := []string{"slow"}
	for i := 0; len(names) < 5; i++ {
		if name := fmt.Sprint("auto-", i); api.HardwareClass(name) == api.HardwareClass("slow") {
			names = append(names, name)
		}
	}
	leader, standby := hardwareClasses{}, hardwareClasses{}
	for i := range names {
		leader.number(names[i])
		standby.number(names[len(names)-1-i])
	}
	distinct := slices.Compact(slices.Sorted(maps.Values(leader)))
	if !maps.Equal(leader, standby) || len(distinct) != len(names) || leader["slow"] != api.HardwareClass("slow") {
		t.Errorf("the leader has %v, and the standby %v", leader, standby)
	}
}
