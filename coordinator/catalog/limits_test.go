package catalog

import (
	"crypto/sha256"
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

func token(text string) api.Resource {
	hash := sha256.Sum256([]byte(text))
	value := &api.Token{Label: "ci", Role: api.RoleCall, Hash: hash[:]}
	return api.Resource{Kind: api.KindToken, Tenant: "acme", Name: api.TokenID(hash[:]), Token: value}
}

func revocation(machine string) api.Resource {
	value := &api.Revocation{Machine: machine, BeforeMs: 1}
	return api.Resource{Kind: api.KindRevocation, Name: value.ID(), Revocation: value}
}

func account(tenant string, state api.TenantState) api.Resource {
	return api.Resource{Kind: api.KindAccount, Tenant: tenant, Name: tenant, Account: &api.Account{State: state}}
}

// fillNames adds deleted functions until the catalog has so many names.
func (s *script) fillNames(names int) {
	for n := s.c.Usage("").Names; n < names; n++ {
		s.i++
		f := &FunctionVersions{Tenant: "old", Name: fmt.Sprint("f", n), Last: 1}
		s.c.set(&Entry{Rev: s.i, Kind: FunctionEntry, Key: "old/" + f.Name, Deleted: true, Function: f})
	}
	s.c.index = s.i
}

// The log of a cluster that was full under an earlier release must replay with the same rejections.
func TestNoReserveBeforeTheLimitsAreRaised(t *testing.T) {
	s := newScript(t)
	s.c.names[FunctionEntry] = MaxFunctions
	for _, r := range []api.Resource{token("a"), revocation("m"), account("acme", api.TenantSuspended)} {
		s.refused(api.CodeOverloaded, s.access(r))
	}
	if s.restored(t).LimitsRaised() {
		t.Error("the limits are raised without the command")
	}
	s.ok(Command{Kind: RaiseLimits})
	s.ok(s.access(revocation("m")))
	want := Usage{Names: 2_000_000, Versions: 1_000_000, Bytes: 2560 << 20}
	if got := s.restored(t).Limits(); got != want {
		t.Errorf("limits %+v after a restart, want %+v", got, want)
	}
}

func TestReservesOfAFullCatalog(t *testing.T) {
	for name, fill := range map[string]func(s *script, r reserve, less int){
		"names": func(s *script, r reserve, less int) {
			s.c.names[FunctionEntry] += limitsOf(true, r).Names - s.c.Usage("").Names - less
		},
		"bytes": func(s *script, r reserve, less int) { s.c.bytes = limitsOf(true, r).Bytes - 512*less },
	} {
		t.Run(name, func(t *testing.T) {
			s := newScript(t)
			secret := &api.Resource{Kind: api.KindSecret, Tenant: "acme", Name: "s"}
			secret.Secret = &api.Secret{Ciphertext: make([]byte, 64), KeyID: strings.Repeat("a", 16)}
			s.ok(Command{Kind: RaiseLimits})
			s.ok(Command{Kind: PutZone, Zone: &Zone{Name: "z"}})
			for range KeepVersions {
				s.ok(Command{Kind: PutFunction, Function: function("acme", "f")})
			}
			s.ok(Command{Kind: SetResource, Resource: secret})

			fill(s, noReserve, 0)
			s.refused(api.CodeOverloaded, Command{Kind: PutFunction, Function: function("acme", "g")})
			s.refused(api.CodeOverloaded, s.access(account("new", api.TenantActive)))
			fill(s, tokenReserve, 1)
			s.ok(s.access(token("a")))
			s.refused(api.CodeOverloaded, s.access(token("b")))
			s.ok(s.access(revocation("m")))
			s.ok(s.access(account("other", api.TenantSuspended)))
			s.ok(s.access(account("third", api.TenantDeleting)))

			fill(s, denialReserve, 0)
			s.refused(api.CodeOverloaded, s.access(revocation("n")))
			revoked := token("a") // none of these adds anything
			revoked.Token.RevokedMs = 1
			s.ok(s.access(revoked))
			s.ok(s.access(account("other", api.TenantActive)))
			s.ok(Command{Kind: PutFunction, Function: function("acme", "f")})
			s.ok(Command{Kind: SetPrivate, Tenant: "acme", Name: "f", Controls: &api.Controls{Private: true}})
			secret.Secret.Ciphertext[0]++
			s.ok(Command{Kind: SetResource, Resource: secret})
			s.ok(Command{Kind: DeleteFunction, Tenant: "acme", Name: "f"})
		})
	}
}

var fullReserves = flag.Bool("full-reserves", false, "fill the catalog to the end of its reserves, in about 2 GB")

func TestSnapshotWithFullReservesLoads(t *testing.T) {
	names := limitsOf(true, denialReserve).Names
	if !*fullReserves {
		names = 2*MaxFunctions + 2*MaxTenants // more entries than a snapshot of version 9 may have
	}
	s := newScript(t)
	s.ok(Command{Kind: RaiseLimits})
	s.fillNames(names - 1)
	s.ok(s.access(revocation("m")))
	s.c = s.restored(t)
	if got := s.c.Usage("").Names; got != names || len(s.c.Fleet()) != 1 {
		t.Fatalf("%d names, want %d", got, names)
	}
	if *fullReserves {
		s.refused(api.CodeOverloaded, s.access(revocation("n")))
	}
}

func TestChosenVersionNumbersNeverGoBack(t *testing.T) {
	s := newScript(t)
	put := func(target uint64) Command {
		return Command{Kind: PutFunction, Function: function("acme", "f"), Target: target}
	}
	var got []uint64
	for _, target := range []uint64{300, 7, 0} {
		got = append(got, s.ok(put(target)).Version)
	}
	s.ok(Command{Kind: DeleteFunction, Tenant: "acme", Name: "f"})
	got = append(got, s.ok(put(300)).Version)
	if want := []uint64{300, 301, 302, 303}; !slices.Equal(got, want) {
		t.Errorf("versions %v, want %v", got, want)
	}
	s.refused(api.CodeInvalid, put(1<<63))
}

func TestPagesOfAJoinedSiteSkipOtherTenants(t *testing.T) {
	s := newScript(t)
	site := &api.Site{Account: strings.Repeat("A", 56), Zones: []string{"z"}, Tenants: []string{"acme", "former"}}
	site.Assign([]string{"acme"}, 1)
	s.ok(s.access(api.Resource{Kind: api.KindSite, Name: "shop", Site: site}))
	s.ok(Command{Kind: PutFunction, Function: function("acme", "deleted")})
	s.fillNames(maxSkipped + 1000)
	s.ok(Command{Kind: DeleteFunction, Tenant: "acme", Name: "deleted"})
	s.ok(s.access(token("a")))
	s.ok(s.access(account("former", api.TenantDeleting)))
	s.ok(Command{Kind: PutPolicy, Policy: map[string]string{"k": "v"}})
	s.ok(s.access(account("stranger", api.TenantDeleting)))
	var keys []string
	since, pages := uint64(0), 0
	for more := true; more; pages++ {
		var entries []Entry
		entries, since, more = s.c.ChangesFor("shop", since, 256)
		for _, e := range entries {
			keys = append(keys, e.Key)
		}
	}
	ownToken := token("a")
	want := []string{"acme", "acme/deleted", ownToken.Key(), "tenant/former/former", singleKey}
	if !slices.Equal(keys, want) || pages != 2 || since != s.c.Revision() {
		t.Errorf("%d pages up to revision %d of %d have %q, want %q", pages, since, s.c.Revision(), keys, want)
	}
}
