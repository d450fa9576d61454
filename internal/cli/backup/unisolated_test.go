package backup

import (
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

// After a restore, nothing tells these versions from those whose owners requested no isolation.
func TestRestoreWarnsOfVersionsWithoutIsolation(t *testing.T) {
	t.Parallel()
	plan := restorePlan{functions: []savedFunction{{Versions: []api.Function{
		{Tenant: "t", Name: "f", Version: 1, Runtime: api.RuntimeProcess},
		{Tenant: "t", Name: "f", Version: 2, Runtime: api.RuntimeProcess, Isolated: true},
	}}}}
	if text := plan.String(); !strings.Contains(text, "restored with --isolation process: t/f:1. ") {
		t.Error(text)
	}
}
