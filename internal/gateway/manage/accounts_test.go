package manage

import (
	"net/http"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

func TestOnlyOperatorsManageTenants(t *testing.T) {
	t.Parallel()
	d := newFixture(t, "on")
	for _, r := range [][2]string{
		{"POST", "/v1/tenants"}, {"GET", "/v1/accounts"}, {"GET", "/v1/tenants/acme"}, {"DELETE", "/v1/tenants/other"},
		{"PATCH", "/v1/tenants/acme/limits"}, {"POST", "/v1/tenants/other/suspend"}, {"POST", "/v1/tenants/acme/resume"},
		{"GET", "/v1/tenants/other/as/functions"}, {"GET", "/v1/tenants/acme/as/functions"}, {"DELETE", "/v1/zones/z"},
	} {
		d.want(d.do(r[0], r[1], acmeToken, "{}"), http.StatusForbidden, "only operators")
		d.want(d.do(r[0], r[1], "", "{}"), http.StatusUnauthorized, "")
	}
}

func TestLimitsChangeOneByOne(t *testing.T) {
	t.Parallel()
	d := newFixture(t, "on")
	const limits = "/v1/tenants/shop/limits"
	d.want(d.do("PATCH", limits, opToken, `{"functions": 1}`), 404, "rubato tenant create shop")
	d.want(d.do("POST", "/v1/tenants", opToken, `{"name": "Shop"}`), 400, "Shop")
	d.want(d.do("POST", "/v1/tenants", opToken, `{"name": "shop", "limits": {"functions": 3}}`), 201, `"active"`)
	d.want(d.do("POST", "/v1/tenants", opToken, `{"name": "shop"}`), 409, "rubato tenant set")
	d.want(d.do("POST", "/v1/tenants/shop/suspend", opToken, ""), 200, `"limits":{"functions":3}`)
	d.want(d.do("PATCH", limits, opToken, `{"zones": ["b", "a", "b"]}`), 200, `{"functions":3,"zones":["a","b"]}`)
	d.want(d.do("PATCH", limits, opToken, `{"functions": 0}`), 200, `"limits":{"zones":["a","b"]}`)
	d.want(d.do("PATCH", limits, opToken, `{"function": 1}`), 400, "unknown field")
	d.want(d.do("PATCH", limits, opToken, `{"memory_mb": -1}`), 400, "negative")
	d.want(d.do("GET", "/v1/accounts", opToken, ""), 200, `[{"name":"shop","state":"suspended"`)
}

func TestDeletionIsFinalAndBlocksTheName(t *testing.T) {
	t.Parallel()
	d := newFixture(t, "on")
	const other = "/v1/tenants/other" // only a file token names it
	d.want(d.do("DELETE", "/v1/tenants/ops", opToken, ""), 400, "your token belongs")
	d.want(d.do("GET", other, opToken, ""), 200, `"active"`)
	d.want(d.do("DELETE", other, opToken, ""), 202, `"deleting"`)
	d.want(d.do("DELETE", other, opToken, ""), 202, `"deleting"`)
	d.want(d.do("POST", other+"/resume", opToken, ""), 400, "cannot be undone")
	d.want(d.do("POST", "/v1/tenants", opToken, `{"name": "other"}`), 409, "being deleted")

	if err := d.access.SetAccount("gone", api.Account{State: api.TenantDeleted}); err != nil {
		t.Fatal(err)
	}
	d.want(d.do("POST", "/v1/tenants/gone/resume", opToken, ""), 404, "is deleted")
	d.want(d.do("GET", "/v1/tenants/gone/as/functions", opToken, ""), 404, "is deleted")
	d.want(d.do("POST", "/v1/tenants", opToken, `{"name": "gone"}`), 201, `"active"`)
}

func TestOperatorActsWithTheTenantsPermissions(t *testing.T) {
	t.Parallel()
	d := newFixture(t, "on")
	const as = "/v1/tenants/acme/as/"
	d.want(d.do("GET", "/v1/functions/f", opToken, ""), 404, "")
	d.want(d.do("GET", as+"functions/f", opToken, ""), 200, `"tenant":"acme"`)
	d.want(d.do("PUT", as+"objects/a%2Db", opToken, "text"), 201, "")
	d.want(d.do("GET", "/v1/objects/a-b", acmeToken, ""), 200, "text")
	d.want(d.do("GET", as+"nodes", opToken, ""), 403, "only operators")
	d.want(d.do("GET", as+"tenants/other/as/functions", opToken, ""), 404, "no route")
	d.want(d.do("GET", "/v1/tenants/typo/as/functions", opToken, ""), 404, "no tenant typo")

	w := d.do("POST", as+"functions/f/invoke", opToken, "", "Prefer: respond-async")
	d.want(w, 202, "")
	d.want(d.do("GET", w.Header().Get("Location"), opToken, ""), 200, "pending")
}
