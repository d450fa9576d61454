package catalog

import (
	"slices"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

func TestPinnedZones(t *testing.T) {
	f := &FunctionVersions{Tenant: "t", Name: "f", Published: []uint64{1}}
	for i, zone := range []string{"published", "replaced", "current"} {
		f.Versions = append(f.Versions, api.Function{Version: uint64(i + 1), Sites: []string{zone}})
	}
	account := &api.Account{Limits: api.TenantLimits{Zones: []string{"limit"}}}
	c := New()
	c.set(&Entry{Rev: 1, Kind: FunctionEntry, Key: "t/f", Function: f})
	c.set(&Entry{Rev: 2, Kind: ResourceEntry, Key: "t", Resource: &api.Resource{Kind: api.KindAccount, Account: account}})
	if got := c.PinnedZones(); !slices.Equal(got, []string{"current", "limit", "published"}) {
		t.Error(got)
	}
}
