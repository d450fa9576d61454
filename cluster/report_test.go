package cluster

import (
	"reflect"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

func TestReportListsVersionsWithoutIsolation(t *testing.T) {
	t.Parallel()
	version := func(n uint64, e api.Extras) api.Function {
		return api.Function{Tenant: "t", Name: "f", Version: n, Runtime: api.RuntimeProcess, Extras: e}
	}
	published := api.Published{Versions: []api.Function{
		version(1, api.Extras{}), version(2, api.Extras{Isolated: true, Isolation: api.IsolationProcess}),
		version(3, api.Extras{Isolated: true}), version(4, api.Extras{HoldMemory: true}),
	}}
	for newest, want := range map[uint64][]string{4: {"t/f:1", "t/f:4"}, 5: {"t/f:1", "t/f:4", "t/f:5"}} {
		var r Report
		f := version(newest, api.Extras{HoldMemory: true})
		r.addUnisolated(&f, published)
		if !reflect.DeepEqual(r.Unisolated.Names, want) ||
			!reflect.DeepEqual(r.UnisolatedOnRequest.Names, []string{"t/f:2"}) {
			t.Errorf("newest version %d: %+v, on request %+v", newest, r.Unisolated, r.UnisolatedOnRequest)
		}
	}
	var r Report
	for n := range uint64(maxListed + 2) {
		f := version(n+1, api.Extras{})
		r.addUnisolated(&f, api.Published{})
	}
	if len(r.Unisolated.Names) != maxListed || r.Unisolated.More != 2 {
		t.Errorf("%d names and %d more", len(r.Unisolated.Names), r.Unisolated.More)
	}
}
