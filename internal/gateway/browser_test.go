//go:build integration

package gateway

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/testkit/browsertest"
	"github.com/rubato-faas/rubato/internal/testkit/pagetest"
)

// page calls functions of another origin and tells its own server what it could read.
const page = `<!doctype html><script>
const read = (name, init) =>
  fetch("GATEWAY/function/" + name, init).then(async r => r.status + " " + await r.text(), e => e.name)
const put = {method: "PUT", headers: {"X-Own": "1", "Content-Type": "application/json"}, body: "{}"}
Promise.all([
  read("open.acme/a?b=c", put), read("closed.acme"), read("closed.acme", put),
  read("f.acme", {headers: {Authorization: "Bearer TOKEN"}}), read("f.acme")
]).then(all => fetch("/done", {method: "POST", body: JSON.stringify(all)}))
</script>`

// Whether a page may call a function is up to browsers, so a real one must agree.
func TestIntegrationBrowserCallsFunctions(t *testing.T) {
	t.Parallel()
	d := newFixture(t, "on")
	gateway := httptest.NewServer(d.h)
	defer gateway.Close()
	done := make(chan []string, 1)
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/done" {
			w.Header().Set("Content-Type", "text/html")
			_, _ = io.WriteString(w, strings.NewReplacer("GATEWAY", gateway.URL, "TOKEN", acmeToken).Replace(page))
			return
		}
		var all []string
		if err := json.NewDecoder(r.Body).Decode(&all); err != nil {
			t.Error(err)
		}
		done <- all
	}))
	defer site.Close()
	d.publish(api.HTTP{Origins: []string{site.URL}})
	closed, _ := d.z.Function("acme/open")
	closed.Name, closed.HTTP = "closed", &api.HTTP{Public: true}
	own := closed
	own.Name, own.HTTP = "f", &api.HTTP{Origins: []string{site.URL}}
	d.z.Put(closed, own)

	all := browse(t, site.URL, done)
	for i, want := range []string{"200 result", "TypeError", "TypeError", "200 result", "401 "} {
		if !strings.HasPrefix(all[i], want) {
			t.Errorf("call %d: the page reads %q, want %q", i, all[i], want)
		}
	}
}

// stranger tries what any page may without a token, and goes on.
const stranger = `<!doctype html><script>
const post = {method: "POST", mode: "no-cors", body: "{}"}
Promise.allSettled(["/2015-03-31/functions", "/v1/flush", "/function/f"].map(path => fetch("GATEWAY" + path, post)))
  .then(() => location = "NEXT")
</script>`

// The first page is on another port of this machine, the second one has a name that points at the gateway.
func TestIntegrationBrowserRunsNothingWithoutTokens(t *testing.T) {
	t.Parallel()
	d := newFixture(t, "off")
	d.loopback = true
	d.rewire(t)
	done, answers := make(chan []string, 1), make(chan string, 100)
	show := func(w http.ResponseWriter, gateway, next string) {
		w.Header().Set("Content-Type", "text/html")
		_, _ = io.WriteString(w, strings.NewReplacer("GATEWAY", gateway, "NEXT", next).Replace(stranger))
	}
	gateway := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/page":
			show(w, "", "/done")
		case "/done":
			var all []string
			for len(answers) > 0 {
				all = append(all, <-answers)
			}
			slices.Sort(all)
			done <- all
		case "/favicon.ico":
		default:
			answer := httptest.NewRecorder()
			d.h.ServeHTTP(answer, r)
			name, _, _ := strings.Cut(r.Host, ":")
			answers <- fmt.Sprint(name, r.URL.Path, " ", answer.Code)
		}
	}))
	defer gateway.Close()
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		show(w, gateway.URL, strings.Replace(gateway.URL, "127.0.0.1", pagetest.Name, 1)+"/page")
	}))
	defer site.Close()
	got := browse(t, site.URL, done, "--host-resolver-rules=MAP "+pagetest.Name+" 127.0.0.1")
	want := []string{
		"127.0.0.1/2015-03-31/functions 403", "127.0.0.1/function/f 200", "127.0.0.1/v1/flush 403",
		pagetest.Name + "/2015-03-31/functions 403", pagetest.Name + "/function/f 403", pagetest.Name + "/v1/flush 403",
	}
	if !slices.Equal(got, want) {
		t.Errorf("the gateway answered\n%q, want\n%q", got, want)
	}
}

// browse opens a page and returns what it sends to done.
func browse(t *testing.T, url string, done <-chan []string, flags ...string) []string {
	t.Helper()
	browsertest.Start(t, flags...).Open(url, "")
	select {
	case all := <-done:
		return all
	case <-time.After(time.Minute):
		t.Fatal("no word from the page")
	}
	return nil
}

// At their own host names, functions share no cookies, and their pages cannot use the API even without tokens.
func TestIntegrationBrowserIsolatesHostNames(t *testing.T) {
	t.Parallel()
	d := newFixture(t, "off")
	d.cfg.Domain, d.loopback = "fn.localhost", true
	d.rewire(t)
	d.z.Put(api.Function{Tenant: "default", Name: "g", Version: 1})
	d.z.Respond = func(_ context.Context, inv *api.Invocation) *wire.Response {
		var e event
		if err := json.Unmarshal(inv.Payload, &e); err != nil {
			t.Errorf("a page used the API to call %s", inv.Function)
		}
		result := map[string]any{"statusCode": 200, "body": fmt.Sprint(inv.Function, " ", e.RawPath, " ", e.Cookies)}
		switch e.RawPath {
		case "/login":
			result["cookies"] = []string{inv.Function + "=1; Domain=fn.localhost"}
		case "/logout":
			result["headers"] = map[string]string{"Clear-Site-Data": `"cookies"`}
		}
		b, _ := json.Marshal(result)
		return &wire.Response{ID: inv.ID, Result: b}
	}
	gateway := httptest.NewServer(d.h)
	defer gateway.Close()
	browser := browsertest.Start(t)
	want := func(p *browsertest.Page, script, want string) {
		t.Helper()
		const read = `const read = (url, init) => fetch(url, init).then(r => r.text(), e => e.name);
			const at = host => "http://" + host + ":" + location.port;`
		if got, err := p.Run(read + script); err != nil || got != want {
			t.Errorf("%s: %q, %v, want %q", script, got, err, want)
		}
	}
	f := browser.Open(strings.Replace(gateway.URL, "127.0.0.1", "f.fn.localhost", 1)+"/login", "")
	want(f, `return read("/v1/functions")`, "f /v1/functions [f=1]")
	g := browser.Open(strings.Replace(gateway.URL, "127.0.0.1", "g.fn.localhost", 1)+"/login", "")
	want(g, `return read("/logout")`, "g /logout [g=1]")
	want(f, `return read("/")`, "f / [f=1]")
	want(g, `return read(at("f.fn.localhost"), {credentials: "include"})`, "TypeError")
	for _, host := range []string{"localhost", "127.0.0.1", "fn.localhost"} { // the last one is of the same site
		want(g, `await read(at("`+host+`") + "`+invokeF+`", {method: "POST", mode: "no-cors", body: "x"});
			return read(at("`+host+`") + "/v1/functions")`, "TypeError")
	}
}
