package catalog

import (
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

func (s *script) versions() (out []uint64) {
	for _, f := range s.c.Function("acme", "f").Versions {
		out = append(out, f.Version)
	}
	return out
}

func TestPublishedVersionsStay(t *testing.T) {
	s := newScript(t)
	put := Command{Kind: PutFunction, Function: function("acme", "f")}
	publish := func(v uint64) Command { return Command{Kind: PublishVersion, Tenant: "acme", Name: "f", Target: v} }
	alias := func(a api.Alias) Command { return Command{Kind: PutAlias, Tenant: "acme", Name: "f", Alias: &a} }
	s.refused(api.CodeNotFound, publish(0))
	s.ok(put)
	if r := s.ok(publish(0)); r.Version != 1 {
		t.Fatalf("published %d, want 1", r.Version)
	}
	for range 5 {
		s.ok(put)
	}
	s.refused(api.CodeNotFound, publish(2)) // too old
	s.ok(alias(api.Alias{Name: "Live", Version: 4, Other: 1, OtherPermille: 100}))
	s.ok(put)
	s.ok(put)
	if got := s.versions(); !slices.Equal(got, []uint64{1, 4, 6, 7, 8}) {
		t.Fatalf("kept %v", got)
	}
	s.refused(api.CodeNotFound, alias(api.Alias{Name: "Live", Version: 5}))
	s.refused(api.CodeInvalid, alias(api.Alias{Name: "12", Version: 4}))
	s.refused(api.CodeInvalid, alias(api.Alias{Name: "live", Version: 4, Other: 4, OtherPermille: 10}))

	unpublish := Command{Kind: UnpublishVersion, Tenant: "acme", Name: "f", Target: 1}
	s.refused(api.CodeExists, unpublish) // the alias uses it
	s.ok(alias(api.Alias{Name: "Live", Version: 4}))
	s.ok(alias(api.Alias{Name: "Beta", Version: 8}))
	s.ok(unpublish)
	s.refused(api.CodeNotFound, unpublish)
	if got := s.versions(); !slices.Equal(got, []uint64{4, 6, 7, 8}) {
		t.Fatalf("kept %v", got)
	}
	f := s.c.Function("acme", "f")
	if len(f.Aliases) != 2 || f.Aliases[0].Name != "Beta" || f.Current().Version != 8 {
		t.Fatalf("function %+v", f)
	}
	gone := Command{Kind: DeleteAlias, Tenant: "acme", Name: "f", Alias: &api.Alias{Name: "Live"}}
	s.ok(gone)
	s.refused(api.CodeNotFound, gone)
}

func TestPublishedVersionsAreLimited(t *testing.T) {
	s := newScript(t)
	publish := Command{Kind: PublishVersion, Tenant: "acme", Name: "f"}
	for range MaxPublished {
		s.ok(Command{Kind: PutFunction, Function: function("acme", "f")})
		s.ok(publish)
	}
	for i := range MaxAliases {
		s.ok(Command{Kind: PutAlias, Tenant: "acme", Name: "f", Alias: &api.Alias{Name: fmt.Sprint("a", i), Version: 9}})
	}
	s.refused(api.CodeOverloaded,
		Command{Kind: PutAlias, Tenant: "acme", Name: "f", Alias: &api.Alias{Name: "more", Version: 9}})
	s.ok(Command{Kind: PutFunction, Function: function("acme", "f")})
	s.refused(api.CodeOverloaded, publish)
	s.c.bytes = MaxCatalogBytes
	s.refused(api.CodeOverloaded, Command{Kind: PutAlias, Tenant: "acme", Name: "f", Alias: &api.Alias{
		Name: "a1", Version: 9, Description: "longer",
	}})
}

func TestKeptSettingsAreLimited(t *testing.T) {
	kept := function("acme", "f")
	kept.Runtime, kept.Package = api.RuntimeProcess, api.PackageZip
	kept.Kept = map[string]string{"TracingConfig": `{"Mode":"Active"}`}
	s, put := newScript(t), Command{Kind: PutFunction, Function: kept}
	s.ok(put)
	if back := s.restored(t); !reflect.DeepEqual(back.Functions(""), s.c.Functions("")) {
		t.Errorf("restored %+v", back.Functions(""))
	}
	kept.Kept["LoggingConfig"] = fmt.Sprintf("%04096d", 1)
	s.refused(api.CodeInvalid, put)
}
