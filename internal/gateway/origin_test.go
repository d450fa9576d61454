package gateway

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/internal/testkit/pagetest"
)

// pages gives the answers to what pages send: the status, and whether the page's own name points at the gateway.
func (d *fixture) pages(method, path string, answered func(named bool, w *httptest.ResponseRecorder)) {
	d.t.Helper()
	for _, r := range pagetest.Requests(d.t, method, "http://127.0.0.1:7070"+path, "{}") {
		w := httptest.NewRecorder()
		d.h.ServeHTTP(w, r)
		answered(strings.HasPrefix(r.Host, pagetest.Name), w)
	}
}

// Without tokens, any page that somebody opens on the gateway's machine could run code there.
func TestPagesMayOnlyCallFunctions(t *testing.T) {
	d := newFixture(t, "off")
	d.loopback = true
	d.rewire(t)
	for _, path := range []string{
		"/2015-03-31/functions", "/2015-03-31/functions/f/invocations", invokeF, "/v1/functions/f/versions", "/v1/policy",
		"/v1/flush",
	} {
		d.pages("POST", path, func(_ bool, w *httptest.ResponseRecorder) {
			if w.Code != http.StatusForbidden {
				t.Errorf("POST %s: %d %s", path, w.Code, w.Body)
			}
		})
	}
	if len(d.z.Seen) > 0 || len(d.z.Deployed) != 2 {
		t.Errorf("pages made %d calls, and there are %d functions", len(d.z.Seen), len(d.z.Deployed))
	}
	// Browsers do not show the answers to pages of another origin.
	for _, c := range [][2]string{
		{"GET", "/v1/functions"}, {"GET", "/2015-03-31/functions"}, {"GET", "/function/f"}, {"POST", "/function/f"},
		{"POST", "/async-function/f"},
	} {
		d.pages(c[0], c[1], func(named bool, w *httptest.ResponseRecorder) {
			if (w.Code == http.StatusForbidden) != named || w.Header().Get("Access-Control-Allow-Origin") != "" {
				t.Errorf("%v, a page with the gateway's name: %v: %d %s %v", c, named, w.Code, w.Body, w.Header())
			}
			if named && !strings.Contains(w.Body.String(), "gateway.hosts") {
				t.Errorf("%s does not name the setting", w.Body)
			}
		})
	}
}

// Names count on loopback only, and pages only without tokens.
func TestWhoeverIsNoPageIsServed(t *testing.T) {
	d := newFixture(t, "off")
	d.cfg.Hosts = []string{"*.tunnel.example"}
	get := func(host string, headers ...string) int {
		r := httptest.NewRequest("POST", invokeF, strings.NewReader("x"))
		r.Host = host
		for _, h := range headers {
			k, v, _ := strings.Cut(h, ": ")
			r.Header.Set(k, v)
		}
		w := httptest.NewRecorder()
		d.h.ServeHTTP(w, r)
		return w.Code
	}
	for _, c := range []struct {
		auth     string
		loopback bool
		host     string
		want     int
	}{
		{"off", true, "", 200},
		{"off", true, "host.docker.internal:7070", 200},
		{"off", true, "a.tunnel.example", 200},
		{"off", true, "rubato.example", 403},
		{"off", false, "rubato.example", 200},
		{"on", true, "rubato.example", 200},
	} {
		d.cfg.Auth, d.loopback = c.auth, c.loopback
		d.rewire(t)
		if got := get(c.host, "Authorization: Bearer "+acmeToken, "Sec-Fetch-Mode: cors"); got != c.want {
			t.Errorf("%+v: %d", c, got)
		}
	}
	if got := get("rubato.example", "Authorization: Bearer "+acmeToken, "Sec-Fetch-Site: cross-site"); got != 200 {
		t.Errorf("a page with a token: %d", got)
	}
	d.cfg.Hosts = []string{"http://rubato.example"}
	if err := d.cfg.Validate(); err == nil || !strings.Contains(err.Error(), "hosts") {
		t.Errorf("a URL as a name: %v", err)
	}
}
