package backup

import (
	"slices"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

func TestRestoreNamesWhatOnlyASiteHas(t *testing.T) {
	version := func(name string, n uint64) api.Function { return api.Function{Tenant: "t", Name: name, Version: n} }
	schedules := func(changed string) savedResources {
		all := savedResources{}
		all.apply([]api.Resource{
			{Kind: api.KindSchedule, Tenant: "t", Name: "same", Schedule: &api.Schedule{Cron: "@daily"}},
			{Kind: api.KindSchedule, Tenant: "t", Name: "changed", Schedule: &api.Schedule{Cron: changed}},
		})
		return all
	}
	saved := &savedCatalog{Resources: schedules("@daily"), Functions: []savedFunction{
		{Versions: []api.Function{version("newer", 1)}}, {Versions: []api.Function{version("same", 1), version("same", 2)}},
	}}
	hub := &savedCatalog{Functions: []savedFunction{{Versions: []api.Function{version("at-hub", 1)}}}}
	site := []api.Function{version("at-hub", 1), version("new", 1), version("newer", 2), version("same", 2)}
	want := []string{"function t/new, version 1", "function t/newer, version 2", "schedule t/changed"}
	if got := missingIn(site, schedules("@hourly"), saved, hub); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestRestoreNamesOnlyChangedSecretsOfAJoinedSite(t *testing.T) {
	secrets := func(key string, modified map[string]int64) savedResources {
		all := savedResources{}
		for name, ms := range modified {
			secret := &api.Secret{KeyID: key, Ciphertext: []byte(key), ModifiedMs: ms}
			all.apply([]api.Resource{{Kind: api.KindSecret, Tenant: "t", Name: name, Secret: secret}})
		}
		return all
	}
	saved := &savedCatalog{Resources: secrets("hub", map[string]int64{"SAME": 1, "CHANGED": 1})}
	site := secrets("site", map[string]int64{"SAME": 1, "CHANGED": 2, "NEW": 1})
	want := []string{"secret t/CHANGED", "secret t/NEW"}
	if got := missingIn(nil, site, saved); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
