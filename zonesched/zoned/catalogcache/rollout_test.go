package catalogcache

import (
	"fmt"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

func TestAZoneOfTheWaveIsReadyForAnAbort(t *testing.T) {
	stable := api.Function{Tenant: "t", Name: "f", Version: 1, Artifact: "old"}
	candidate := api.Function{Tenant: "t", Name: "f", Version: 2, Artifact: "new"}
	during := api.Published{Rollout: &api.ZoneRollout{Status: api.Rollout{Candidate: 2}, Stable: stable}}
	if kept := artifactsOf(&candidate, during); len(kept) != 2 {
		t.Errorf("the site keeps only %v", kept)
	}
	aborted, finished := rank(&stable, api.Published{}), rank(&candidate, api.Published{})
	if stale := rank(&candidate, during); stale >= aborted || aborted >= finished {
		t.Errorf("ranks: %d during the rollout, %d after an abort, %d after its finish", stale, aborted, finished)
	}
}

func TestAStickyAliasSplitsByAffinityKey(t *testing.T) {
	var x Index
	x.apply([]api.Function{{Tenant: "t", Name: "f", Version: 2}}, map[string]api.Published{"t/f": {Aliases: []api.Alias{
		{Name: "plain", Version: 1, Other: 2, OtherPermille: 500},
		{Name: "sticky", Version: 1, Other: 2, OtherPermille: 500, Sticky: true},
	}}}, nil)
	for alias, want := range map[string]int{"plain": 40, "sticky": 20} {
		visits, versions := map[string]bool{}, map[uint64]bool{}
		for i := range 600 {
			inv, err := x.Resolve(&api.Invocation{
				ID: fmt.Sprint(i), Tenant: "t", Function: "f", Qualifier: alias, Affinity: fmt.Sprint("visitor", i%20),
			})
			if err != nil {
				t.Fatal(err)
			}
			visits[fmt.Sprint(inv.Affinity, " ", inv.Version)] = true
			versions[inv.Version] = true
		}
		if len(visits) != want || len(versions) != 2 {
			t.Errorf("%s: %d pairs of visitor and version, want %d; versions %v", alias, len(visits), want, versions)
		}
	}
}
