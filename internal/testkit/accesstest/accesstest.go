// Package accesstest keeps accounts, tokens and issuers in a real catalog without raft, for tests of gateways. It is
// safe for concurrent use.
package accesstest

import (
	"context"
	"crypto/sha256"
	"math"
	"slices"
	"strings"
	"sync"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/coordinator/catalog"
)

// Store is a gateway.AccessStore.
type Store struct {
	mu      sync.Mutex
	catalog *catalog.Catalog
	index   uint64
}

// New returns an empty store.
func New() *Store { return &Store{catalog: catalog.New()} }

// Account returns a tenant's account, or nil.
func (s *Store) Account(tenant string) *api.Account {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.catalog.Account(tenant)
}

// Token returns the token with a hash, or nil.
func (s *Store) Token(hash [sha256.Size]byte) *api.Resource {
	for _, r := range s.Resources(api.KindToken, "") {
		if slices.Equal(r.Token.Hash, hash[:]) {
			return &r
		}
	}
	return nil
}

// TokenByID returns the token with an ID, or nil.
func (s *Store) TokenByID(id string) *api.Resource {
	if r, ok := s.Resource(api.KindToken, "", id); ok {
		return &r
	}
	return nil
}

// Issuer returns the issuer with a URL and an audience, or nil.
func (s *Store) Issuer(url, audience string) *api.Resource {
	for _, r := range s.Resources(api.KindIssuer, "") {
		if i := r.Issuer; i.URL == url && i.Audience == audience && i.RemovedMs == 0 {
			return &r
		}
	}
	return nil
}

// Resource returns one resource.
func (s *Store) Resource(kind api.ResourceKind, tenant, name string) (api.Resource, bool) {
	for _, r := range s.Resources(kind, tenant) {
		if r.Name == name {
			return r, true
		}
	}
	return api.Resource{}, false
}

// Resources lists those of a kind and a tenant, or with "" of all tenants, sorted by key.
func (s *Store) Resources(kind api.ResourceKind, tenant string) (all []api.Resource) {
	s.mu.Lock()
	defer s.mu.Unlock()
	entries, _, _ := s.catalog.Changes(0, math.MaxInt)
	for _, e := range entries {
		if r := e.Resource; r.Kind == kind && (tenant == "" || r.Tenant == tenant) {
			all = append(all, *r)
		}
	}
	slices.SortFunc(all, func(a, b api.Resource) int { return strings.Compare(a.Key(), b.Key()) })
	return all
}

// ChangeAccess applies change to a resource. It fails after a concurrent change of the same one.
func (s *Store) ChangeAccess(_ context.Context, kind api.ResourceKind, tenant, name, _ string,
	change func(*api.Resource) error) (api.Resource, error) {
	old, _ := s.Resource(kind, tenant, name)
	r := old.Clone()
	r.Kind, r.Tenant, r.Name = kind, tenant, name
	if err := change(&r); err != nil {
		return r, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.index++
	result := s.catalog.Apply(s.index, catalog.Command{Kind: catalog.SetAccess, Tenant: tenant, Resource: &r})
	r.Rev = result.Rev
	return r, result.Err()
}

// ForgetZone retires a zone.
func (s *Store) ForgetZone(_ context.Context, zone, _ string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.index++
	return s.catalog.Apply(s.index, catalog.Command{Kind: catalog.RetireZone, Name: zone}).Err()
}

// SetAccount replaces a tenant's account.
func (s *Store) SetAccount(tenant string, a api.Account) error {
	_, err := s.ChangeAccess(context.Background(), api.KindAccount, tenant, tenant, "", func(r *api.Resource) error {
		r.Account = &a
		return nil
	})
	return err
}
