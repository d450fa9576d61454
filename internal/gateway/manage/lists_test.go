package manage

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/zonesched/admin/admintest"
)

func (d *fixture) getJSON(path, token string, out any) {
	d.t.Helper()
	w := d.do("GET", path, token, "")
	d.want(w, 200, "")
	if err := json.Unmarshal(w.Body.Bytes(), out); err != nil {
		d.t.Fatal(err)
	}
}

func TestListOfFunctionsHasFilters(t *testing.T) {
	d := newFixture(t, "on")
	clear(d.z.Deployed)
	d.z.Put(
		api.Function{Tenant: "acme", Name: "cart", App: "shop", ModifiedMs: 2},
		api.Function{Tenant: "acme", Name: "llama-0a", Model: "Llama3.2"},
		api.Function{Tenant: "acme", Name: "pay", App: "shop", ModifiedMs: 1},
		api.Function{Tenant: "other", Name: "cart", App: "shop", ModifiedMs: 3},
	)
	for _, c := range []struct{ token, query, want string }{
		{opToken, "all=1", "acme/cart acme/llama-0a acme/pay other/cart"},
		{opToken, "all=1&after=acme/cart&limit=2", "acme/llama-0a acme/pay"},
		{opToken, "all=1&search=CAR", "acme/cart other/cart"},
		{opToken, "all=1&search=car&limit=1&after=acme/cart", "other/cart"},
		{opToken, "all=1&search=other/", "other/cart"},
		{opToken, "all=1&search=llama3.2", "acme/llama-0a"},
		{opToken, "all=1&app=acme/shop", "acme/cart acme/pay"},
		{opToken, "all=1&function=other/cart&function=pay&function=car", "acme/pay other/cart"},
		{opToken, "all=1&function=other/cart&function=acme/none&function=other/cart", "other/cart"},
		{opToken, "all=1&sort=modified&limit=2", "other/cart acme/cart"},
		{acmeToken, "search=cart", "acme/cart"},
		{acmeToken, "after=cart&app=acme/shop", "acme/pay"},
		{acmeToken, "function=other/cart", ""},
		{acmeToken, "app=other/shop", ""},
	} {
		var list []functionView
		d.getJSON("/v1/functions?"+c.query, c.token, &list)
		var ids []string
		for _, f := range list {
			ids = append(ids, f.Tenant+"/"+f.Name)
		}
		if got := strings.Join(ids, " "); got != c.want {
			t.Errorf("%s: got %q, want %q", c.query, got, c.want)
		}
	}
	d.want(d.do("GET", "/v1/functions?sort=size", acmeToken, ""), 400, "want modified")
}

// indexed is a catalog that fails a test if all functions are read.
type indexed struct {
	gateway.Catalog
	t *testing.T
}

func (c indexed) EachFunction(func(string, *api.Function) bool) { c.t.Error("all functions were read") }

func TestListsOfATenantOrOfIDsReadNoOtherFunctions(t *testing.T) {
	d := newFixture(t, "on")
	clear(d.z.Deployed)
	d.z.Put(api.Function{Tenant: "acme", Name: "cart"})
	s := Functions{
		finder: gateway.Finder{Catalog: indexed{d.z, t}}, zones: zones{admin: d.admin, own: "test"},
		url: func(*http.Request, string, string, string) string { return "" },
	}
	var c gateway.Caller
	c.Tenant, c.Operator = "acme", true
	for _, path := range []string{"/v1/functions", "/v1/functions?all=1&function=acme/cart"} {
		got, err := s.list(httptest.NewRequestWithContext(t.Context(), "GET", path, nil), c)
		if err != nil || len(got.([]functionView)) != 1 {
			t.Errorf("%s: got %v, %v", path, got, err)
		}
	}
}

func TestListOfTenantsHasPages(t *testing.T) {
	d := newFixture(t, "on")
	d.spread(map[string]string{
		"test": `{"tenants":[{"tenant":"a1"},{"tenant":"a2"},{"tenant":"a3"},{"tenant":"b"}],
			"refused":[{"tenant":"b","count":1}]}`,
	})
	d.setAccount("a1", api.TenantActive, api.TenantLimits{})
	d.setAccount("a2", api.TenantSuspended, api.TenantLimits{})
	for query, want := range map[string]string{
		"":                                     "[b a1 a2 a3] 0 []",
		"limit=30000":                          "[b a1 a2 a3] 0 []",
		"limit=2&accounts=true":                "[b a1] 2 [a1]",
		"limit=2&offset=1&accounts=true":       "[a1 a2] 1 [a1 a2]",
		"offset=0&limit=1":                     "[b] 3 []",
		"offset=9":                             "[] 0 []",
		"search=A&limit=1":                     "[a1] 2 []",
		"state=active":                         "[b a1 a3] 0 []",
		"state=deleted&state=suspended&search": "[a2] 0 []",
	} {
		var page tenantPage
		d.getJSON("/v1/tenants?"+query, opToken, &page)
		var tenants, accounts []string
		for _, v := range page.Tenants {
			tenants = append(tenants, v.Tenant)
		}
		for _, a := range page.Accounts {
			accounts = append(accounts, a.Name)
		}
		if got := fmt.Sprint(tenants, page.More, accounts); got != want {
			t.Errorf("%s: got %s, want %s", query, got, want)
		}
	}
	// The dashboard recognizes an older gateway by the absence of this field.
	d.want(d.do("GET", "/v1/tenants?search=none&accounts=true", opToken, ""), 200, `"accounts":[]`)
	if body := d.do("GET", "/v1/tenants", opToken, "").Body.String(); strings.Contains(body, "accounts") {
		t.Errorf("accounts without the parameter: %s", body)
	}
	d.want(d.do("GET", "/v1/tenants?offset=-1", opToken, ""), 400, "offset")
}

func TestZonesAreAskedIfTheTenantsDoNotFitIntoAMessage(t *testing.T) {
	d := newFixture(t, "on")
	d.admin = admintest.New("test", func(to, kind, _ string) (string, error) {
		switch {
		case to != "coordinator":
			return `{"tenants":[{"tenant":"acme","running":1}]}`, nil
		case kind == "tenants":
			return "", api.ErrTooLarge
		}
		return `{"zones":[{"Name":"far"},{"Name":"test"}]}`, nil
	})
	d.rewire(t)
	w := d.do("GET", "/v1/tenants", opToken, "")
	d.want(w, 200, `"running":2`)
	d.want(w, 200, `"missing":["coordinator"]`)
}

func TestSearchFindsNamesWithCapitals(t *testing.T) {
	functions := maps.All(map[string]*api.Function{"acme/OrderService": {Tenant: "acme", Name: "OrderService"}})
	for _, text := range []string{"OrderService", "order"} {
		if found := slices.Collect(matching(functions, url.Values{"search": {text}})); len(found) != 1 {
			t.Errorf("%s finds %v", text, found)
		}
	}
}
