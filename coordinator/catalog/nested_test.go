package catalog

import (
	"testing"

	"github.com/rubato-faas/rubato/api"
)

// A scheduler of 0.4.0 would drop Calls, and the function would run without its URL.
func TestOlderDaemonsGetNoFunctionWithCalls(t *testing.T) {
	caller := api.Function{Name: "f", Version: 2, Extras: api.Extras{Calls: []string{"g"}}}
	if v := (&Command{Kind: PutFunction, Function: &caller}).Version(); v != 5 {
		t.Errorf("the command needs version %d of the log, want 5", v)
	}
	f := FunctionVersions{Versions: []api.Function{{Name: "f", Version: 1}, caller}}
	if older, newer := f.ForReader(4).Version, f.ForReader(5).Version; older != 1 || newer != 2 {
		t.Errorf("schedulers get the versions %d and %d, want 1 and 2", older, newer)
	}
}
