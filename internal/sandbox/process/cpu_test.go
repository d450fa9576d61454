package process

import (
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
)

func TestSandboxesThatMostlyWaitTakeLittleOfTheirTenantsWeight(t *testing.T) {
	c, used := cpuAccounts{open: map[*box]*cpuAccount{}}, map[*box]time.Duration{}
	for tenant, cpuMs := range map[string][]time.Duration{"mixed": {100, 4, 4, 0}, "busy": {50, 50}} {
		for _, ms := range cpuMs {
			b := &box{fn: &api.Function{Tenant: tenant, MemoryMB: 100}}
			c.open[b] = &cpuAccount{}
			used[b] = ms * time.Millisecond
		}
	}
	c.measureLocked(used)
	if c.computingMB["mixed"] != 108 || c.computingMB["busy"] != 200 {
		t.Error(c.computingMB)
	}
}
