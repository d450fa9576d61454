package gateway

import (
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/places"
)

func TestOnlySomeTenantsHaveCookiesAtTheSharedOrigin(t *testing.T) {
	const path = "/function/open.acme"
	site := func(tenants ...string) func(*fixture, *Deps) {
		return func(d *fixture, deps *Deps) {
			deps.Place = places.New("shop", "", true)
			if len(tenants) > 0 {
				delete(d.z.Deployed, "default/f") // its tenant has no account
			}
			for _, tenant := range tenants {
				if err := d.access.SetAccount(tenant, api.Account{State: api.TenantActive}); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	for name, c := range map[string]struct {
		change  func(*fixture, *Deps)
		url     string
		foreign bool
	}{
		"another tenant":   {func(*fixture, *Deps) {}, path, true},
		"domain tenant":    {func(d *fixture, _ *Deps) { d.cfg.DomainTenant = "acme" }, path, false},
		"listed":           {func(d *fixture, _ *Deps) { d.cfg.SameOriginTenants = []string{"acme"} }, path, false},
		"all":              {func(d *fixture, _ *Deps) { d.cfg.SameOriginTenants = []string{"*"} }, path, false},
		"without tokens":   {func(d *fixture, _ *Deps) { d.cfg.Auth = "off" }, path, false},
		"at its own host":  {func(d *fixture, _ *Deps) { d.cfg.Domain = "fn.test" }, "http://open--acme.fn.test/", false},
		"its own site":     {site("acme"), path, false},
		"without accounts": {site(), path, true},
		"a shared site":    {site("acme", "other"), path, true},
	} {
		d := newFixture(t, "on")
		d.cfg.SameOriginTenants = nil
		deps := d.deps()
		c.change(d, &deps)
		d.serve(t, deps)
		d.publish(api.HTTP{})
		d.answers(`{"statusCode": 200, "cookies": ["b=2"]}`)
		h := d.do("GET", c.url, "", "", "Cookie: a=1").Header()
		_, e := d.last()
		gets, sets, isSandboxed := len(e.Cookies) > 0, h.Get("Set-Cookie") != "", h.Get("Content-Security-Policy") != ""
		if gets == c.foreign || sets == c.foreign || isSandboxed != c.foreign {
			t.Errorf("%s: gets cookies: %v, sets them: %v, is sandboxed: %v", name, gets, sets, isSandboxed)
		}
	}
}
