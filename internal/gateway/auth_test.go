package gateway

import (
	"crypto/sha256"
	"fmt"
	"net/http/httptest"
	"sync"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

// indexedAccess finds tokens and accounts as a scheduler's catalog cache does. accesstest scans for them.
type indexedAccess struct {
	AccessStore
	tokens, accounts sync.Map
	issuer           *api.Resource
}

func (x *indexedAccess) Token(hash [sha256.Size]byte) *api.Resource {
	v, _ := x.tokens.Load(hash)
	r, _ := v.(*api.Resource)
	return r
}

func (x *indexedAccess) Account(tenant string) *api.Account {
	v, _ := x.accounts.Load(tenant)
	a, _ := v.(*api.Account)
	return a
}

func (x *indexedAccess) Issuer(_, _ string) *api.Resource { return x.issuer }

func (x *indexedAccess) add(tenant string) (token string) {
	token = NewToken()
	hash := sha256.Sum256([]byte(token))
	x.accounts.Store(tenant, &api.Account{State: api.TenantActive})
	x.tokens.Store(hash, &api.Resource{Tenant: tenant, Name: api.TokenID(hash[:]), Token: &api.Token{
		Label: "ci", Role: api.RoleCall, Hash: hash[:], ExpiresMs: 1 << 60,
	}})
	return token
}

// BenchmarkAuthenticate measures authentication alone, and a whole call through the gateway, with 10,000 tenants and
// tokens.
func BenchmarkAuthenticate(b *testing.B) {
	d, issuer := newFixture(b, "on"), newTestIssuer(b)
	access := &indexedAccess{AccessStore: d.access, issuer: &api.Resource{Name: "idp", Issuer: &api.Issuer{
		URL: issuer.url, Audience: "rubato",
		Rules: []api.ClaimRule{{Claims: map[string]string{"sub": "ci"}, Tenant: "acme", Role: api.RoleCall}},
	}}}
	for i := range 9999 {
		access.add(fmt.Sprint("tenant-", i))
	}
	deps := d.deps()
	deps.Access = access
	g := d.serve(b, deps)
	for _, c := range [][2]string{
		{"file", acmeToken}, {"catalog", access.add("acme")}, {"oidc", issuer.token("rubato", "ci")},
	} {
		d.want(d.do("POST", invokeF, c[1], ""), 200, "result")
		b.Run("check/"+c[0], func(b *testing.B) {
			r := httptest.NewRequest("POST", invokeF, nil)
			r.Header.Set("Authorization", "Bearer "+c[1])
			b.ReportAllocs()
			for b.Loop() {
				if who, err := g.Auth.Check(r); who.Tenant != "acme" {
					b.Fatal(err)
				}
			}
		})
		b.Run("call/"+c[0], func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				d.do("POST", invokeF, c[1], "")
				d.z.Seen = d.z.Seen[:0]
			}
		})
	}
}
