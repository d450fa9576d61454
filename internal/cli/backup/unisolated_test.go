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
		{Tenant: "t", Name: "f", Version: 2, Runtime: api.RuntimeProcess, Extras: api.Extras{Isolated: true}},
	}}}}
	if text := plan.String(); !strings.Contains(text, "restored with --isolation process: t/f:1. ") {
		t.Error(text)
	}
}

// A release rejects a backup of a newer format. With an older format, it would restore it without these settings.
func TestFormatIsTheOldestThatHasEverything(t *testing.T) {
	t.Parallel()
	for want, extras := range map[int]api.Extras{
		1: {Isolated: true, Named: []string{"arch"}}, 2: {Sites: []string{"edge"}}, 3: {PathPrefix: true},
	} {
		c := savedCatalog{Functions: []savedFunction{{Versions: []api.Function{{Extras: extras}, {}}}}}
		if got := c.version(); got != want {
			t.Errorf("%+v: format %d, want %d", extras, got, want)
		}
	}
}
