package globald

import (
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator/catalog"
)

func TestOldSchedulersAreRejected(t *testing.T) {
	b := newBed(t, 1, quick, nil)
	f := function("f")
	b.artifact(f)
	deploy := func(id string) wire.Reply {
		raw, err := catalog.EncodeCommand(catalog.Command{Kind: catalog.PutFunction, RequestID: id, Function: f})
		if err != nil {
			t.Fatal(err)
		}
		return request[wire.Reply](b, wire.SubjectControl, &wire.Control{RequestID: id, Command: raw})
	}
	const want = "older than " + wire.OldestRelease
	if r := deploy("a"); r.Code != api.CodeInvalid || !strings.Contains(r.Message, want) {
		t.Errorf("an old gateway got %+v", r)
	}
	if r := deploy("restore-a"); r.Version != 1 {
		t.Errorf("an old restore command got %+v", r)
	}
	ch := request[wire.CatalogChanges](b, wire.SubjectCatalog, &wire.CatalogPull{Zone: "z", Reads: 5})
	if len(ch.Functions) > 0 || ch.Code != api.CodeInvalid || !strings.Contains(ch.Message, want) {
		t.Errorf("an old scheduler got %+v", ch)
	}
}

func TestOnlyJoinedSitesMayStayOnAnEarlierRelease(t *testing.T) {
	for reads, tooOldAtSite := range map[int]bool{6: true, 7: false, 8: false} {
		pull, control := wire.CatalogPull{Zone: "z", Reads: reads}, wire.Control{Reads: reads}
		if !pull.TooOld() || !control.TooOld() {
			t.Errorf("a scheduler of the hub that reads version %d is served", reads)
		}
		pull.Site, control.Author = "shop", wire.SiteAuthor+"shop"
		if pull.TooOld() != tooOldAtSite || control.TooOld() != tooOldAtSite {
			t.Errorf("a joined site that reads version %d: want too old %v", reads, tooOldAtSite)
		}
	}
}

// Whatever the release of a backup command, it gets all that the catalog holds, or an error that says what it lacks.
func TestBackupsAreCompleteOrRejected(t *testing.T) {
	with := func(extras api.Extras) catalog.Command {
		f := function("f")
		f.Extras = extras
		return catalog.Command{Kind: catalog.PutFunction, Function: f}
	}
	setSecret := func(s *api.Secret) catalog.Command {
		r := api.Resource{Kind: api.KindSecret, Tenant: function("f").Tenant, Name: "db", Secret: s}
		return catalog.Command{Kind: catalog.SetResource, Resource: &r}
	}
	secret, plain := &api.Secret{Ciphertext: []byte("sealed"), KeyID: "k"}, with(api.Extras{})
	workers := with(api.Extras{Package: api.PackageZip, Interpreter: "python3", Handler: "app.handler", Concurrency: 2})
	workers.Function.Runtime = api.RuntimeProcess
	limit := catalog.Command{
		Kind: catalog.SetMaxRunning, Tenant: plain.Function.Tenant, Name: "f", Controls: &api.Controls{MaxRunning: new(1)},
	}
	private, restart := limit, catalog.Command{Kind: catalog.Restart, Tenant: limit.Tenant, Name: "f"}
	private.Kind, private.Controls = catalog.SetPrivate, &api.Controls{Private: true}
	for name, c := range map[string]struct {
		commands []catalog.Command
		needs    int
	}{
		"a function":              {[]catalog.Command{plain}, 3},
		"named settings":          {[]catalog.Command{with(api.Extras{Named: []string{"arch"}})}, 3},
		"a deleted secret":        {[]catalog.Command{setSecret(secret), setSecret(nil)}, 3},
		"a secret":                {[]catalog.Command{setSecret(secret)}, 4},
		"a limit":                 {[]catalog.Command{plain, limit}, 4},
		"a pin of an old version": {[]catalog.Command{with(api.Extras{Sites: []string{"edge"}}), plain}, 4},
		"Python workers":          {[]catalog.Command{workers}, 5},
		"a private function":      {[]catalog.Command{plain, private}, 6},
		"a restart":               {[]catalog.Command{plain, restart}, 3},
		"a path prefix":           {[]catalog.Command{with(api.Extras{PathPrefix: true})}, 5},
	} {
		t.Run(name, func(t *testing.T) {
			held := catalog.New()
			held.Apply(1, catalog.Command{Kind: catalog.PutTenant, Tenant: plain.Function.Tenant})
			for i, cmd := range c.commands {
				if err := held.Apply(uint64(i+2), cmd).Err(); err != nil {
					t.Fatal(err)
				}
			}
			for reads := 3; reads <= catalog.LogVersion; reads++ {
				ch := changesFor(held, &wire.CatalogPull{Reads: reads})
				if rejected := ch.Rev == 0; rejected != (reads < c.needs) {
					t.Errorf("a command that reads version %d got %+v", reads, ch)
				}
			}
			if ch := changesFor(held, &wire.CatalogPull{Reads: 5, Zone: "z"}); ch.Rev != held.Revision() {
				t.Errorf("a scheduler of 0.5.0 got %+v", ch)
			}
		})
	}
}

// A scheduler of 0.5.0 would not know the kind, and a backup of that release would omit the source.
func TestOlderReadersGetNoSources(t *testing.T) {
	c := catalog.New()
	gone := api.Resource{Kind: api.KindSource, Tenant: "acme", Name: "s"}
	added := gone
	added.Source = &api.EventSource{Broker: "b", Topics: []string{"t"}, Function: "f", Zone: "z", ID: "aaaaaaaa"}
	for i, r := range []*api.Resource{&added, &gone} {
		if err := c.Apply(uint64(i+1), catalog.Command{Kind: catalog.SetResource, Resource: r}).Err(); err != nil {
			t.Fatal(err)
		}
		for reads, want := range map[int]int{5: 0, 6: 1} {
			if ch := changesFor(c, &wire.CatalogPull{Zone: "z", Reads: reads}); len(ch.Resources) != want {
				t.Errorf("a scheduler that reads version %d gets %+v", reads, ch.Resources)
			}
		}
		if ch := changesFor(c, &wire.CatalogPull{Reads: 5}); (ch.Code == api.CodeOK) != r.Deleted() {
			t.Errorf("deleted: %v, but an older backup gets %+v", r.Deleted(), ch)
		}
	}
}
