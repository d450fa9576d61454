package globald

import (
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator/catalog"
)

// Three coordinators of this release agree on version 2 of the log. Schedulers of the first release get only what they
// can run: here the version before the one in a zip.
func TestSchedulersGetWhatTheyRead(t *testing.T) {
	t.Parallel()
	b := newBed(t, 3, nil, nil)
	plain, zip, capital := function("f"), function("f"), function("Thumb")
	plain.Tags = map[string]string{"team": "a"} // does not matter
	zip.Runtime, zip.Package = api.RuntimeProcess, api.PackageZip
	b.artifact(plain)
	for i, f := range []*api.Function{plain, zip, capital} {
		if r := b.control(catalog.Command{Kind: catalog.PutFunction, Function: f}); r.Code != api.CodeOK {
			t.Fatalf("function %d: %+v", i, r)
		}
	}
	alias := &api.Alias{Name: "live", Version: 1}
	put := catalog.Command{Kind: catalog.PutAlias, Tenant: "t", Name: "f", Alias: alias}
	if r := b.control(put); r.Code != api.CodeOK {
		t.Fatalf("alias: %+v", r)
	}
	old := request[wire.CatalogChanges](b, wire.SubjectCatalog, &wire.CatalogPull{Zone: "z"})
	if len(old.Functions) != 1 || old.Functions[0].Version != 1 || len(old.Deleted) != 1 || len(old.Published) != 0 {
		t.Errorf("an old scheduler gets %+v", old)
	}
	now := request[wire.CatalogChanges](b, wire.SubjectCatalog, &wire.CatalogPull{Zone: "z", Reads: 2})
	p := now.Published["t/f"]
	if len(now.Functions) != 2 || len(now.Deleted) != 0 || len(p.Versions) != 1 || len(p.Aliases) != 1 {
		t.Errorf("a new scheduler gets %+v", now)
	}
}

// A scheduler that ignores Sites gets neither a pinned version nor an earlier one. It runs the other new settings well.
func TestOldSchedulersGetNoPinnedFunction(t *testing.T) {
	t.Parallel()
	b := newBed(t, 1, nil, nil)
	plain, pinned, keyed := function("f"), function("f"), function("g")
	pinned.Sites, keyed.AffinityFrom, keyed.NoSketch = []string{"core"}, "path:1", true
	b.artifact(plain)
	for i, f := range []*api.Function{plain, pinned, keyed} {
		if r := b.control(catalog.Command{Kind: catalog.PutFunction, Function: f}); r.Code != api.CodeOK {
			t.Fatalf("function %d: %+v", i, r)
		}
	}
	for reads := 1; reads <= 3; reads++ {
		old := request[wire.CatalogChanges](b, wire.SubjectCatalog, &wire.CatalogPull{Zone: "z", Reads: reads})
		if len(old.Functions) != 1 || old.Functions[0].Name != "g" || len(old.Deleted) != 1 {
			t.Errorf("a scheduler that reads %d gets %+v", reads, old)
		}
	}
	now := request[wire.CatalogChanges](b, wire.SubjectCatalog, &wire.CatalogPull{Zone: "z", Reads: 4})
	if len(now.Functions) != 2 || len(now.Functions[0].Sites) != 1 {
		t.Errorf("a new scheduler gets %+v", now)
	}
}
