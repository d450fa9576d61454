package gateway

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
)

// withHostNames makes a gateway with a wildcard domain and custom domains.
func withHostNames(t *testing.T, auth string) *fixture {
	d := newFixture(t, auth)
	d.cfg.Domain, d.loopback = "fn.example.com", true
	d.cfg.CustomDomains = map[string]string{
		"example.com": "open.acme", "example.org": "open.acme", "www.example.org": "open.acme",
		"a.example.net": "open.acme", "b.example.net": "f",
	}
	d.rewire(t)
	d.publish(api.HTTP{})
	return d
}

func TestEveryPathAtItsHostIsTheFunctions(t *testing.T) {
	d := withHostNames(t, "off")
	for _, path := range []string{
		"/", "/v1/functions", "/v1/flush", "/2015-03-31/functions", "/function/open.acme", "/async-function/f", "//a%2Fb/",
	} {
		w := d.do("POST", "http://F.fn.example.com.:7070"+path, "", "", "Sec-Fetch-Site: cross-site", "X-Tenant: Its Own",
			"X-Forwarded-Prefix: /mine", "X_Forwarded_Prefix: /mine")
		d.want(w, 200, "result")
		inv, e := d.last()
		if inv.Tenant != "default" || inv.Function != "f" || e.RawPath != path || e.Headers["x-tenant"] != "Its Own" ||
			strings.Contains(fmt.Sprint(e.Headers), "prefix") {
			t.Errorf("%s reached %s/%s as %+v", path, inv.Tenant, inv.Function, e)
		}
	}
	d.want(d.do("GET", "http://f.fn.example.com/a/../b", "", ""), 400, "/../")
	d.want(d.do("GET", "http://g.fn.example.com/v1/functions", "", ""), 404, "no function")
	d.want(d.do("GET", "http://a.f.fn.example.com/v1/functions", "", ""), 404, "NAME--TENANT")
	d.want(d.do("GET", "http://xfn.example.com/v1/functions", "", ""), 403, "gateway.hosts")
}

func TestTheHostNameDecidesTheTenant(t *testing.T) {
	d := withHostNames(t, "on")
	for _, c := range []struct {
		host, token string
		status      int
		want        string
	}{
		{"open--acme.fn.example.com", "", 200, "acme/open"},
		{"www.example.org", otherToken, 200, "acme/open"},
		{"f--acme.fn.example.com", acmeToken, 200, "acme/f"},
		{"f--acme.fn.example.com", "", 401, "--public"},
		{"missing--acme.fn.example.com", "", 401, "--public"},
		{"f--acme.fn.example.com", otherToken, 404, "not public"},
		{"f.fn.example.com", acmeToken, 404, "tenant default"},
		{"b.example.net", acmeToken, 404, "tenant default"},
	} {
		w := d.do("GET", "http://"+c.host+"/", c.token, "")
		if c.status != 200 {
			d.want(w, c.status, c.want)
			continue
		}
		d.want(w, 200, "result")
		if inv, e := d.last(); inv.Tenant+"/"+inv.Function != c.want || e.Headers["authorization"] != "" {
			t.Errorf("%s reached %s/%s with %v", c.host, inv.Tenant, inv.Function, e.Headers)
		}
	}
	d.cfg.DomainTenant = "acme"
	d.rewire(t)
	d.want(d.do("GET", "http://open.fn.example.com/", "", ""), 200, "result")
	d.want(d.do("GET", "http://open--acme.fn.example.com/", "", ""), 200, "result")
}

func TestViewsNameTheURL(t *testing.T) {
	d := withHostNames(t, "off")
	long := strings.Repeat("a", api.MaxNameLen)
	odd := api.Function{Tenant: "acme", Name: "My_Shop", Version: 2}
	d.z.Put(odd, api.Function{Tenant: "default", Name: long}, api.Function{Tenant: "default", Name: "shop"})
	d.z.Versions[odd.ID()] = api.Published{
		Versions: []api.Function{odd}, Aliases: []api.Alias{{Name: "live", Version: 2}},
	}
	get := func(gateway, tenant, path string, into any, headers ...string) {
		t.Helper()
		w := d.do("GET", gateway+"/v1/functions"+path, "", "", append(headers, "X-Tenant: "+tenant)...)
		if err := json.Unmarshal(w.Body.Bytes(), into); err != nil {
			t.Fatal(err)
		}
	}
	var v client.Function
	for _, c := range [][4]string{
		{"http://localhost:7070", "default", "shop", "http://shop.fn.example.com:7070/"},
		{"https://localhost", "acme", "f", "https://f--acme.fn.example.com/"},
		{"http://[::1]:7070", "acme", "open", "http://a.example.net:7070/"},
		{"http://localhost", "default", long, "http://localhost/function/" + long + ".default"},
	} {
		if get(c[0], c[1], "/"+c[2], &v); v.URL != c[3] {
			t.Errorf("%s: URL %s, want %s", c[2], v.URL, c[3])
		}
	}
	var versions []client.Function
	get("http://localhost", "acme", "/My_Shop", &v, "X-Forwarded-Proto: https")
	get("https://localhost", "acme", "/My_Shop/versions", &versions)
	for url, qualifier := range map[string]string{v.URL: "", v.AliasURLs["live"]: "live", versions[1].URL: "2"} {
		d.want(d.do("GET", url, "", ""), 200, "result")
		inv, _ := d.last()
		if inv.Function != odd.Name || inv.Qualifier != qualifier || !strings.HasPrefix(url, "https://my") {
			t.Errorf("%s reached %s:%s", url, inv.Function, inv.Qualifier)
		}
	}
	d.cfg.Domain = "fn.localhost"
	d.rewire(t)
	if get("http://192.0.2.7:7070", "default", "/shop", &v); v.URL != "http://192.0.2.7:7070/function/shop.default" {
		t.Errorf("another machine gets the URL %s", v.URL)
	}
}

func TestHeadersStayAtTheirHost(t *testing.T) {
	d := withHostNames(t, "on")
	const own, hsts = "open--acme.fn.example.com", "max-age=9; includeSubDomains"
	for _, c := range [][4]string{
		{own, "Set-Cookie", "a=1; Domain=fn.example.com; Path=/", "a=1; Path=/"},
		{own, "Set-Cookie", "domain=1;\tDOMAIN = .Example.com ;domain=fn.ex%61mple.com", "domain=1"},
		{own, "Set-Cookie", "a=1; Domain=" + own, "a=1; Domain=" + own},
		{"www.example.org", "Set-Cookie", "a=1; Domain=.example.org", "a=1; Domain=.example.org"},
		{"example.com", "Set-Cookie", "a=1; Domain=example.com", "a=1"},
		{"a.example.net", "Set-Cookie", "a=1; Domain=example.net", "a=1"},
		{own, "Strict-Transport-Security", hsts, hsts},
		{"example.com", "Strict-Transport-Security", hsts, "max-age=9"},
		{own, "Clear-Site-Data", `"*"`, `"cache", "storage"`},
		{own, "Clear-Site-Data", `"cookies"`, ""},
		{"a.example.net", "Clear-Site-Data", `"cookies", "cache"`, `"cache"`},
		{"www.example.org", "Clear-Site-Data", `"*"`, `"*"`},
		{own, "Service-Worker-Allowed", "/", "/"},
		{own, "Alt-Svc", "clear", "clear"},
		{"localhost/function/open.acme", "Service-Worker-Allowed", "/", ""},
	} {
		d.answers(fmt.Sprintf(`{"statusCode": 200, "headers": {%q: %q}}`, c[1], c[2]))
		w := d.do("GET", "http://"+c[0]+"/", "", "")
		if got := w.Header().Get(c[1]); w.Code != http.StatusOK || got != c[3] {
			t.Errorf("%s sent %s: %s, and the caller got %d with %q, want %q", c[0], c[1], c[2], w.Code, got, c[3])
		}
	}
}

func TestCallersCannotSetRubatosHeaders(t *testing.T) {
	d := newFixture(t, "off")
	d.want(d.do("GET", "/function/f", "", "", "X-Rubato-Remote-Addr: forged", "X_Rubato_Id: forged",
		"x-rubato_id: forged", "X_Forwarded_Prefix: forged"), 200, "")
	if _, e := d.last(); strings.Contains(fmt.Sprint(e.Headers), "forged") {
		t.Errorf("headers %v", e.Headers)
	}
}

func TestWrongHostSettingsAreNamed(t *testing.T) {
	for want, change := range map[string]func(*Config){
		`domain "*.example.com"`:   func(c *Config) { c.Domain = "*.example.com" },
		`domain "localhost"`:       func(c *Config) { c.Domain = "localhost" },
		"domain_tenant":            func(c *Config) { c.DomainTenant = "" },
		`custom_domains "1.2.3.4"`: func(c *Config) { c.CustomDomains = map[string]string{"1.2.3.4": "f"} },
		"like shop.acme":           func(c *Config) { c.CustomDomains = map[string]string{"example.org": "acme/f"} },
		"outside the domain":       func(c *Config) { c.CustomDomains = map[string]string{"g.fn.example.com": "f"} },
		`trusted_proxies "lb"`:     func(c *Config) { c.TrustedProxies = []string{"lb"} },
	} {
		cfg := DefaultConfig()
		cfg.Domain = "fn.example.com"
		change(&cfg)
		if err := cfg.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want one with %s", err, want)
		}
	}
}
