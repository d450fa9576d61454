package globald

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/coordinator/catalog"
)

func TestTenantLimits(t *testing.T) {
	t.Parallel()
	b := newBed(t, 1, quick, nil)
	b.artifact(function("f"))
	want := func(cmd catalog.Command, denied string) {
		t.Helper()
		r := b.control(cmd)
		if denied == "" && r.Code != api.CodeOK || denied != "" && r.Code != api.CodeDenied ||
			!strings.Contains(r.Message, denied) {
			t.Errorf("%v: %+v, want %q", cmd, r, denied)
		}
	}
	deploy := func(name string, memoryMB int, sites ...string) catalog.Command {
		f := function(name)
		f.MemoryMB, f.Sites = memoryMB, sites
		return catalog.Command{Kind: catalog.PutFunction, Function: f}
	}
	alias := func(a api.Alias) catalog.Command {
		return catalog.Command{Kind: catalog.PutAlias, Tenant: "t", Name: "f", Alias: &a}
	}
	want(deploy("f", 512), "")
	want(alias(api.Alias{Name: "live", Version: 1}), "")
	want(deploy("f", 512), "")
	r, err := b.replicas[0].catalog.self.raft.Apply(t.Context(), catalog.Command{
		Kind: catalog.SetAccess, Tenant: "t", Resource: &api.Resource{
			Kind: api.KindAccount, Tenant: "t", Name: "t", Account: &api.Account{
				State: api.TenantActive, Limits: api.TenantLimits{Functions: 5, MemoryMB: 128, Zones: []string{"eu"}},
			},
		},
	})
	if err != nil || r.Err() != nil {
		t.Fatal(r, err)
	}

	want(deploy("f", 129), "has 129 MB of memory: tenant t is limited to 128 MB")
	want(deploy("f", 128, "us"), "can run in no zone")
	want(catalog.Command{Kind: catalog.PublishVersion, Tenant: "t", Name: "f"}, "--memory")
	want(alias(api.Alias{Name: "latest"}), "--memory")
	want(deploy("f", 128, "eu", "us"), "")
	want(alias(api.Alias{Name: "live", Version: 1, Other: 3, OtherPermille: 100}), "")
	want(alias(api.Alias{Name: "live", Version: 3}), "")
	want(alias(api.Alias{Name: "live", Version: 3, Other: 1, OtherPermille: 100}), "--memory")

	var all sync.WaitGroup
	var deployed [12]atomic.Int32
	for i := range 2 * len(deployed) {
		all.Go(func() {
			if b.control(deploy(fmt.Sprint("g", i/2), 64)).Code == api.CodeOK {
				deployed[i/2].Add(1)
			}
		})
	}
	all.Wait()
	byCount := map[int32]int{}
	for i := range deployed {
		byCount[deployed[i].Load()]++
	}
	if byCount[2] != 4 || byCount[1] != 0 {
		t.Errorf("names by their successful deployments: %v, want both of 4 names", byCount)
	}
	want(deploy("h", 64), "too many functions to add h: tenant t is limited to 5;")
	want(deploy("f", 64), "")
	want(catalog.Command{Kind: catalog.DeleteFunction, Tenant: "t", Name: "f"}, "")
	want(deploy("h", 64), "")
	restore := deploy("restored", 512)
	restore.RequestID = "restore-1"
	want(restore, "")
}
