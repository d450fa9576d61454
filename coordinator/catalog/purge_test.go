package catalog

import (
	"bytes"
	"crypto/sha256"
	"slices"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

// access returns the command that replaces r.
func (s *script) access(r api.Resource) Command {
	if e := s.c.get(ResourceEntry, r.Key()); e != nil {
		r.Rev = e.Rev
	}
	return Command{Kind: SetAccess, Tenant: r.Tenant, Resource: &r}
}

func (s *script) state(state api.TenantState) Command {
	account := &api.Account{State: state, SinceMs: 1000}
	return s.access(api.Resource{Kind: api.KindAccount, Tenant: "acme", Name: "acme", Account: account})
}

// purge commits the steps one by one, each after a restart from a snapshot.
func (s *script) purge() {
	s.t.Helper()
	for {
		var b bytes.Buffer
		_, err := s.c.Snapshot().WriteTo(&b)
		if err == nil {
			s.c, err = Restore(&b)
		}
		if err != nil {
			s.t.Fatal(err)
		}
		steps := s.c.PurgeSteps(2000, 1)
		if len(steps) == 0 {
			return
		}
		s.ok(steps[0])
	}
}

func (s *script) wantAccount(state api.TenantState, purging ...string) {
	s.t.Helper()
	if a := s.c.Account("acme"); a.State != state || !slices.Equal(a.Purging, purging) {
		s.t.Fatalf("account %+v, want %s and %v", a, state, purging)
	}
}

func confirm(zone string, deletedMs uint64) Command {
	return Command{Kind: ConfirmPurge, Tenant: "acme", Name: zone, Target: deletedMs}
}

func TestDeletionRemovesOnlyItsTenant(t *testing.T) {
	s := newScript(t)
	s.ok(Command{Kind: PutTenant, Tenant: "acme2"})
	additions := func(tenant string) []Command {
		hash := sha256.Sum256([]byte(tenant))
		return []Command{
			{Kind: PutTenant, Tenant: tenant},
			{Kind: PutFunction, Function: function(tenant, "f")},
			{Kind: PutAlias, Tenant: tenant, Name: "f", Alias: &api.Alias{Name: "live", Version: 1}},
			{Kind: SetResource, Resource: &api.Resource{
				Kind: api.KindSecret, Tenant: tenant, Name: "s", Secret: &api.Secret{Ciphertext: []byte("x")},
			}},
			{Kind: SetResource, Resource: &api.Resource{
				Kind: api.KindSchedule, Tenant: tenant, Name: "s",
				Schedule: &api.Schedule{Function: "f", Zone: "z", Cron: "@daily"},
			}},
			{Kind: SetResource, Resource: &api.Resource{
				Kind: api.KindSource, Tenant: tenant, Name: "s", Source: setSource(func(*api.EventSource) {}).Resource.Source,
			}},
			{Kind: ResumeSource, Tenant: tenant, Name: "s"},
			s.access(api.Resource{
				Kind: api.KindToken, Tenant: tenant, Name: api.TokenID(hash[:]),
				Token: &api.Token{Label: "ci", Role: api.RoleCall, Hash: hash[:]},
			}),
			s.access(api.Resource{Kind: api.KindIssuer, Name: tenant, Issuer: &api.Issuer{
				URL: "u", Audience: "a",
				Rules: []api.ClaimRule{{Claims: map[string]string{"sub": "x"}, Tenant: tenant, Role: api.RoleCall}},
			}}),
		}
	}
	for _, cmd := range slices.Concat(additions("acme"), additions("acme2")) {
		s.ok(cmd)
	}
	retried := Command{Kind: PutFunction, RequestID: "r", Function: function("acme", "g")}
	s.ok(retried)
	s.ok(Command{Kind: PutPolicy, Policy: map[string]string{"a": "mode z acme/f off", "b": "mode z acme2/f off"}})
	before := s.c.Revision()

	s.ok(s.state(api.TenantDeleting))
	for _, cmd := range additions("acme") {
		s.refused(api.CodeInvalid, cmd)
	}
	s.refused(api.CodeInvalid, s.state(api.TenantActive))
	s.refused(api.CodeInvalid, s.state(api.TenantDeleted))
	s.purge()
	s.wantAccount(api.TenantDeleted)
	s.refused(api.CodeInvalid, additions("acme")[0])

	var changed []string
	entries, _, _ := s.c.Changes(before, 100)
	for _, e := range entries {
		r := e.Resource
		if e.Deleted || r != nil && r.Account == nil && len(beneficiaries(r)) == 0 {
			changed = append(changed, e.Key)
		}
	}
	hash := sha256.Sum256([]byte("acme"))
	want := []string{
		api.ResourceKey(api.KindToken, "acme", api.TokenID(hash[:])), api.ResourceKey(api.KindIssuer, "", "acme"),
		"acme/f", "acme/g", api.ResourceKey(api.KindSecret, "acme", "s"), api.ResourceKey(api.KindSchedule, "acme", "s"),
		api.ResourceKey(api.KindSource, "acme", "s"), "acme",
	}
	if !slices.Equal(changed, want) || len(s.c.Policy()) != 1 || s.c.Policy()["b"] == "" {
		t.Errorf("removed %q, want %q; policy %v", changed, want, s.c.Policy())
	}

	s.ok(s.state(api.TenantActive))
	s.ok(additions("acme")[0])
	if r := s.ok(retried); r.Repeated || len(s.c.Function("acme", "g").Versions) != 1 {
		t.Errorf("the new tenant got %+v for a request ID of the old one", r)
	}
}

func TestDeletionWaitsForEveryZone(t *testing.T) {
	s := newScript(t)
	for _, zone := range []string{"hub", "lost", "offline"} {
		s.ok(Command{Kind: PutZone, Zone: &Zone{Name: zone}})
	}
	s.ok(Command{Kind: DeleteZone, Name: "offline"}) // as after a day of silence
	s.ok(s.state(api.TenantDeleting))
	s.ok(s.state(api.TenantDeleting))
	s.refused(api.CodeNotFound, confirm("hub", 999))
	s.ok(confirm("hub", 1000))
	s.ok(confirm("hub", 1000))
	s.purge()
	s.wantAccount(api.TenantDeleting, "lost", "offline")
	s.refused(api.CodeInvalid, s.state(api.TenantDeleted))

	s.refused(api.CodeNotFound, Command{Kind: RetireZone, Name: "typo"})
	s.ok(Command{Kind: RetireZone, Name: "lost"})
	s.purge()
	s.wantAccount(api.TenantDeleting, "offline")
	s.ok(confirm("offline", 1000))
	s.purge()
	s.wantAccount(api.TenantDeleted)

	// A late confirmation does not count for the next deletion, even if the clock stands still.
	s.ok(s.state(api.TenantActive))
	s.ok(s.state(api.TenantDeleting))
	s.refused(api.CodeNotFound, confirm("hub", 1000))
	s.wantAccount(api.TenantDeleting, "hub", "offline")
}

func TestDeletionWaitsOnlyForJoinedSitesWithTheTenant(t *testing.T) {
	s := newScript(t)
	for i, name := range []string{"lost", "other", "shop"} {
		site := &api.Site{Account: strings.Repeat("A", 55) + "BCD"[i:i+1], Zones: []string{name}}
		if name != "other" {
			site.Tenants = []string{"acme"}
		}
		s.ok(Command{Kind: PutZone, Zone: &Zone{Name: name}})
		s.ok(s.access(api.Resource{Kind: api.KindSite, Name: name, Site: site}))
		s.refused(api.CodeInvalid, s.access(api.Resource{Kind: api.KindSite, Name: "twin", Site: site}))
	}
	if s.c.AccessSum() != 0 {
		t.Errorf("checksum %d", s.c.AccessSum())
	}
	s.ok(s.state(api.TenantDeleting))
	s.wantAccount(api.TenantDeleting, "lost", "shop")
	lost := &api.Revocation{Zones: []string{"lost"}, Keys: []string{strings.Repeat("A", 55) + "B"}}
	s.ok(s.access(api.Resource{Kind: api.KindRevocation, Name: lost.ID(), Revocation: lost}))
	s.ok(confirm("shop", 1000))
	s.purge()
	s.wantAccount(api.TenantDeleted)
	if shop := s.c.Fleet()[3].Site; shop.Hosts("acme") || !shop.EverHosted("acme") {
		t.Errorf("the next tenant with this name would be at the site: %+v", shop)
	}
}

func TestNewTenantInheritsOnlyTheDeletedOnesNames(t *testing.T) {
	s := newScript(t)
	preview := func(name string, wantInherited int) {
		t.Helper()
		before := s.c.InheritedNames("acme")
		s.ok(Command{Kind: PutTenant, Tenant: "acme"})
		s.ok(Command{Kind: PutFunction, Function: function("acme", name)})
		s.ok(Command{Kind: DeleteFunction, Tenant: "acme", Name: name})
		s.ok(s.state(api.TenantActive)) // as a change of its limits
		if before != wantInherited {
			t.Errorf("before %s: %d names are inherited, want %d", name, before, wantInherited)
		}
	}
	preview("a", 0)
	preview("b", 0)
	s.ok(s.state(api.TenantDeleting))
	s.purge()
	s.ok(s.state(api.TenantActive))
	preview("c", 2)
	preview("a", 2)
	preview("d", 1)
}
