package globald

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator/catalog"
)

// New versions of functions have a memory limit and are isolated, unless a coordinator is too old to know it.
func TestNewFunctionsAreHeldAndIsolated(t *testing.T) {
	log := slog.New(slog.DiscardHandler)
	for _, tt := range []struct {
		name           string
		change         func(*api.Function)
		reads          int // of the oldest replica
		held, isolated bool
		bad            bool
	}{
		{"a process", func(*api.Function) {}, 3, true, true, false},
		{"a replica of the last release", func(*api.Function) {}, 2, true, false, false},
		{"a package, and a replica of the last release", func(f *api.Function) { f.Package = api.PackageZip }, 2,
			true, false, false},
		{"a replica of the first release", func(*api.Function) {}, 1, false, false, false},
		{"such a replica and other new settings", func(f *api.Function) { f.AtMostOnce = true }, 1, false, false, true},
		{"a module", func(f *api.Function) { f.Runtime = api.RuntimeWasm }, 3, false, false, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			f := function("f")
			f.Runtime = api.RuntimeProcess
			tt.change(f)
			var stored *api.Function
			_, err := deploy(t.Context(), log, catalog.Command{Kind: catalog.PutFunction, Function: f},
				func(_ context.Context, cmd catalog.Command) (catalog.Result, error) {
					if cmd.Version() > tt.reads {
						return catalog.Result{}, oldReplicasError{api.ErrInvalid}
					}
					stored = cmd.Function
					return catalog.Result{}, nil
				})
			if tt.bad {
				if !errors.Is(err, api.ErrInvalid) {
					t.Errorf("%v, want a refusal", err)
				}
				return
			}
			if err != nil || stored == nil || stored.HoldMemory != tt.held || stored.Isolated != tt.isolated || f.HoldMemory {
				t.Errorf("stored %+v, %v; want held %v, isolated %v", stored, err, tt.held, tt.isolated)
			}
		})
	}
}

func TestOlderGatewaysCannotRemoveSettings(t *testing.T) {
	var secrets map[string]string
	b := newBed(t, 1, quick, nil)
	b.artifact(function("f"))
	deploy := func(id, store string, reads int) wire.Reply {
		f := function("f")
		f.S3, f.Secrets = store, secrets
		raw, err := catalog.EncodeCommand(catalog.Command{Kind: catalog.PutFunction, RequestID: id, Function: f})
		if err != nil {
			t.Fatal(err)
		}
		return request[wire.Reply](b, wire.SubjectControl, &wire.Control{RequestID: id, Command: raw, Reads: reads})
	}
	deploy("a", "minio", catalog.LogVersion)
	if r := deploy("b", "", 0); r.Code != api.CodeInvalid || !strings.Contains(r.Message, "S3 store minio") {
		t.Errorf("an older gateway got %+v", r)
	}
	deploy("c", "", catalog.LogVersion)
	if r := deploy("d", "", 0); r.Version != 3 {
		t.Errorf("after the store was removed, an older gateway got %+v", r)
	}
	secrets = map[string]string{"A": "a"}
	deploy("e", "", catalog.LogVersion)
	secrets = nil
	if r := deploy("f", "", 0); r.Code != api.CodeInvalid || !strings.Contains(r.Message, "has secrets") {
		t.Errorf("an older gateway got %+v", r)
	}
	pull := &wire.CatalogPull{Zone: "z", Reads: 3}
	if ch := request[wire.CatalogChanges](b, wire.SubjectCatalog, pull); len(ch.Functions) > 0 {
		t.Errorf("an older scheduler got %+v", ch.Functions)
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
				if ch := changesFor(held, &wire.CatalogPull{Reads: reads, Zone: "z"}); ch.Rev != held.Revision() {
					t.Errorf("a scheduler that reads version %d got %+v", reads, ch)
				}
			}
		})
	}
}
