package globald

import (
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator/catalog"
)

// Three coordinators agree on the newest version of the log.
func TestSchedulersGetWhatTheyRead(t *testing.T) {
	t.Parallel()
	b, f := newBed(t, 3, nil, nil), function("f")
	f.Runtime, f.HTTP = api.RuntimeProcess, &api.HTTP{Public: true}
	b.artifact(f)
	for _, cmd := range []catalog.Command{
		{Kind: catalog.PutFunction, Function: f},
		{Kind: catalog.PublishVersion, Tenant: "t", Name: "f"},
		{Kind: catalog.SetPrivate, Tenant: "t", Name: "f", Controls: &api.Controls{Private: true}},
	} {
		if r := b.control(cmd); r.Code != api.CodeOK {
			t.Fatalf("%v: %+v", cmd, r)
		}
	}
	now := request[wire.CatalogChanges](b, wire.SubjectCatalog, pull("z", 0))
	if p := now.Published["t/f"]; !now.Functions[0].IsPublic() || !p.Versions[0].IsPublic() || !p.Controls.Private {
		t.Errorf("a new scheduler gets %+v", now)
	}
	if f := now.Functions[0]; !f.HoldMemory || !f.Isolated {
		t.Errorf("a new version lacks its memory limit or isolation: %+v", f)
	}
}

// pull returns the request of a scheduler of this release.
func pull(zone string, since uint64) *wire.CatalogPull {
	return &wire.CatalogPull{Since: since, Zone: zone, Reads: catalog.LogVersion}
}
