package report

import (
	"reflect"
	"slices"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/api/zoneview"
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
		r.AddUnisolated(Callable(&f, published))
		if !reflect.DeepEqual(r.Unisolated.Names, want) ||
			!reflect.DeepEqual(r.UnisolatedOnRequest.Names, []string{"t/f:2"}) {
			t.Errorf("newest version %d: %+v, on request %+v", newest, r.Unisolated, r.UnisolatedOnRequest)
		}
	}
	var r Report
	for n := range uint64(MaxListed + 2) {
		f := version(n+1, api.Extras{})
		r.AddUnisolated(Callable(&f, api.Published{}))
	}
	if len(r.Unisolated.Names) != MaxListed || r.Unisolated.More != 2 {
		t.Errorf("%d names and %d more", len(r.Unisolated.Names), r.Unisolated.More)
	}
}

func TestReportCountsS3Proxies(t *testing.T) {
	private := api.Labels{Runs: []string{api.NetworkOutbound}}
	store := []wire.S3Store{{Name: "a", Tenants: []string{"t"}}}
	r := Report{Zone: "edge"}
	r.AddS3([]api.Function{
		{Tenant: "t", Name: "f", Extras: api.Extras{S3: "a"}}, {Tenant: "u", Name: "f", Extras: api.Extras{S3: "a"}},
		{Tenant: "t", Name: "pinned", Extras: api.Extras{S3: "a", Sites: []string{"core"}}},
		{Tenant: "t", Name: "plain"},
	}, []zoneview.Node{
		{Live: true, Labels: private, S3Stores: store}, {Live: true, S3Stores: store},
		{Live: true, Labels: private}, {},
	})
	if want := []S3{{"t/f:0", "a", 3, 1}, {"u/f:0", "a", 3, 0}}; !slices.Equal(r.S3, want) {
		t.Errorf("got %v, want %v", r.S3, want)
	}
}
