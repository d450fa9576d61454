package report

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"testing"
	"time"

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
		r.AddUnisolated(AppendCallable(nil, &f, published))
		if !reflect.DeepEqual(r.Unisolated.Names, want) ||
			!reflect.DeepEqual(r.UnisolatedOnRequest.Names, []string{"t/f:2"}) {
			t.Errorf("newest version %d: %+v, on request %+v", newest, r.Unisolated, r.UnisolatedOnRequest)
		}
	}
}

// The catalog yields functions in any order. A report has the same ones each time.
func TestReportListsTheFirstVersionsOfALargeCatalog(t *testing.T) {
	t.Parallel()
	const total = 5 * MaxListed
	var versions []*api.Function
	var want []string
	rollouts := map[string]*api.Rollout{}
	for i := range total {
		f := &api.Function{Tenant: fmt.Sprintf("t-%d", i/10), Name: fmt.Sprint("f", i%10), Runtime: api.RuntimeProcess}
		f.S3 = "store"
		versions = append(versions, f)
		want = append(want, f.ID())
		rollouts[f.ID()] = &api.Rollout{}
	}
	slices.Sort(want)
	slices.Reverse(versions)
	var r Report
	r.AddUnisolated(versions)
	r.AddS3(versions, nil)
	r.AddRestrictions(versions, []zoneview.Node{{Restrictions: &api.Restrictions{Tenants: []string{"other"}}}})
	r.AddRollouts(time.Now(), maps.All(rollouts))
	lengths := []int{len(r.Unisolated.Names), len(r.S3), len(r.Restrictions.Forbidden), len(r.StalledRollouts)}
	if !slices.Equal(lengths, slices.Repeat([]int{MaxListed}, 4)) || r.Unisolated.More != total-MaxListed {
		t.Fatalf("lists of %v, and %d more", lengths, r.Unisolated.More)
	}
	for i, id := range want[:MaxListed] {
		got := []string{
			r.Unisolated.Names[i], r.S3[i].Version, r.Restrictions.Forbidden[i].Version, r.StalledRollouts[i],
		}
		if !slices.Equal(got, []string{id + ":0", id + ":0", id + ":0", id}) {
			t.Fatalf("entry %d: %q, want %s", i, got, id)
		}
	}
}

func TestReportCountsS3Proxies(t *testing.T) {
	private := api.Labels{Runs: []string{api.NetworkOutbound}}
	store := []wire.S3Store{{Name: "a", Tenants: []string{"t"}}}
	r := Report{Zone: "edge"}
	r.AddS3([]*api.Function{
		{Tenant: "t", Name: "f", S3: "a"}, {Tenant: "u", Name: "f", S3: "a"},
		{Tenant: "t", Name: "pinned", S3: "a", Sites: []string{"core"}},
		{Tenant: "t", Name: "plain"},
	}, []zoneview.Node{
		{Live: true, Labels: private, S3Stores: store}, {Live: true, S3Stores: store},
		{Live: true, Labels: private}, {},
	})
	if want := []S3{{"t/f:0", "a", 3, 1}, {"u/f:0", "a", 3, 0}}; !slices.Equal(r.S3, want) {
		t.Errorf("got %v, want %v", r.S3, want)
	}
}
