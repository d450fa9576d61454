package gateway

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/sketch"
)

// sketching returns a gateway that has the secret, with the public function acme/f.
func sketching(t *testing.T, settings api.Extras) (*fixture, *sketch.Salt) {
	t.Helper()
	d := newFixture(t, "on")
	d.z.Secret, settings.HTTP = "secret", &api.HTTP{Public: true}
	d.z.Put(api.Function{Tenant: "acme", Name: "f", Version: 1, Extras: settings})
	return d, sketch.NewSalt([]byte("secret"), "acme")
}

// invocation sends a request, and returns the call that the zone got.
func (d *fixture) invocation(method, path, token, body string, headers ...string) *api.Invocation {
	d.t.Helper()
	d.z.Seen = nil
	w := d.do(method, path, token, body, headers...)
	if inv := d.z.Accepted[w.Header().Get("X-Request-Id")]; inv != nil {
		return inv
	}
	if len(d.z.Seen) != 1 {
		d.t.Fatalf("%s %s: %d %s", method, path, w.Code, w.Body)
	}
	return d.z.Seen[0]
}

func TestEveryWayOfCallingHasASketch(t *testing.T) {
	const body, lambda = `{"mode":"fast","n":7}`, "/2015-03-31/functions/f/invocations"
	d, salt := sketching(t, api.Extras{})
	payload, url := salt.Of("", "", []byte(body)), salt.Of("POST /users/*", "limit=3", []byte(body))
	for _, c := range []struct {
		path, header string
		sketch       *api.Sketch
		route        string
	}{
		{invokeF + "?limit=3", "A: b", payload, ""},
		{invokeF, "Prefer: respond-async", payload, ""},
		{lambda, "A: b", payload, ""},
		{lambda, "X-Amz-Invocation-Type: Event", payload, ""},
		{"/function/f/users/17?limit=3", "A: b", url, "POST /users/*"},
		{"/async-function/f/users/17?limit=3", "A: b", url, ""}, // the queue must not store the template
	} {
		inv := d.invocation("POST", c.path, acmeToken, body, c.header)
		if !reflect.DeepEqual(inv.Sketch, c.sketch) || inv.Route != c.route {
			t.Errorf("%s with %s: sketch %v, route %q", c.path, c.header, inv.Sketch, inv.Route)
		}
	}
	if inv := d.invocation("POST", invokeF, acmeToken, "plain text"); inv.Sketch != nil {
		t.Errorf("a payload that shows nothing has the sketch %v", inv.Sketch)
	}
}

func TestSketchesNeedTheSecretAndTheOwnersConsent(t *testing.T) {
	d, _ := sketching(t, api.Extras{NoSketch: true})
	check := func(path string, want bool) {
		t.Helper()
		if inv := d.invocation("GET", path, acmeToken, ""); (inv.Sketch != nil) != want || (inv.Route != "") != want {
			t.Errorf("%s: sketch %v, route %q", path, inv.Sketch, inv.Route)
		}
	}
	check("/function/f/a", false)
	d.z.Versions["acme/f"] = api.Published{Versions: []api.Function{d.z.Deployed["acme/f"]}}
	d.z.Put(api.Function{Tenant: "acme", Name: "f", Version: 2})
	check("/function/f:1/a", false)
	check("/function/f/a", true)
	d.z.Secret = ""
	check("/function/f/a", false)
}

// Gateways may disagree on sketches, so the retry of a call must be recognized without them.
func TestIdempotencyIgnoresTheSketch(t *testing.T) {
	d, _ := sketching(t, api.Extras{AffinityFrom: "path:1"})
	first := d.invocation("POST", "/function/f/a", acmeToken, "{}", "Idempotency-Key: k")
	d.z.Secret = ""
	retry := d.invocation("POST", "/function/f/a", acmeToken, "{}", "Idempotency-Key: k")
	if first.Same != retry.Same || *api.NewKeyed(first) != *api.NewKeyed(retry) {
		t.Errorf("%+v and %+v differ", first, retry)
	}
}

func TestAffinityFrom(t *testing.T) {
	const public = "/function/f.acme"
	long := strings.Repeat("é", 4*api.MaxKeyLen)
	for _, c := range []struct{ from, path, token, body, header, want string }{
		{"header:x-customer", public, "", "", "X-Customer: alice", "alice"},
		{"header:X-Customer", invokeF, acmeToken, "", "X-Customer: " + long, long},
		{"header:X-Customer", public, "", "", "A: b", ""},
		{"header:Host", public, "", "", "A: b", "example.com"},
		{"cookie:sid", public, "", "", `Cookie: xsid=1; prefs={"a":1};sid="abc=="`, "abc=="},
		{"query:c", public + "?cc=1&c=a%20b+c&c=2", "", "", "A: b", "a b c"},
		{"path:2", public + "/shops/caf%C3%A9/items", "", "", "A: b", "café"},
		{"path:2", public + "/shops", "", "", "A: b", ""},
		{"path:1", invokeF, acmeToken, "", "A: b", ""},
		{"json:user_id", public, "", `{"user_id": 17}`, "A: b", "17"},
		{"json:c", "/2015-03-31/functions/f/invocations", acmeToken, `{"c":"alice"}`, "A: b", "alice"},
		{"path:1", public + "/alice", acmeToken, "", "X-Affinity-Key: bob", "bob"},
		{"path:1", public + "/alice", "", "", "X-Affinity-Key: bob", "alice"}, // only the owner lets strangers set it
		{"", public, "", "", "X-Affinity-Key: bob", ""},
		{"header:X-Affinity-Key", public, "", "", "X-Affinity-Key: bob", "bob"},
	} {
		d, salt := sketching(t, api.Extras{AffinityFrom: api.AffinitySource(c.from)})
		want := ""
		if c.want != "" {
			want = salt.Key(c.want)
		}
		if got := d.invocation("POST", c.path, c.token, c.body, c.header).Affinity; got != want {
			t.Errorf("%s, %s, %.40s: key %q, want the hash of %.40q", c.from, c.path, c.header, got, c.want)
		}
	}
}

func TestAKeyInThePathMakesNoRoute(t *testing.T) {
	d, _ := sketching(t, api.Extras{AffinityFrom: "path:2"})
	for path, want := range map[string]string{"/shops/acme/items": "POST /shops/*/items", "/shops/": "POST /shops"} {
		if got := d.invocation("POST", "/function/f.acme"+path, "", "", "A: b").Route; got != want {
			t.Errorf("%s has the route %q, want %q", path, got, want)
		}
	}
}

func TestAffinityKeysWithoutTheSecret(t *testing.T) {
	d, _ := sketching(t, api.Extras{AffinityFrom: "cookie:sid"})
	d.z.Secret = ""
	if got := d.invocation("POST", invokeF, acmeToken, "", "X-Affinity-Key: bob").Affinity; got != "bob" {
		t.Errorf("key %q, want the same as from gateways of earlier releases", got)
	}
	if got := d.invocation("POST", invokeF, acmeToken, "", "Cookie: sid=xyz").Affinity; got == "" || got == "xyz" {
		t.Errorf("key %q, want a hash", got)
	}
}

func TestSketchersAreBounded(t *testing.T) {
	s := sketchers{by: map[functionName]*sketcher{}}
	for i := range maxSketchers + 10 {
		s.of(&api.Function{Name: fmt.Sprint("f", i)}, "secret")
	}
	if len(s.by) != maxSketchers {
		t.Errorf("%d sketchers", len(s.by))
	}
}

func TestSchedulingSettings(t *testing.T) {
	d := newFixture(t, "off")
	script := d.put("#!/bin/sh\n")
	put := func(settings string, status int, part string) {
		t.Helper()
		body := `{"runtime":"process","artifact":"` + script + `",` + settings + `}`
		d.want(d.do("PUT", "/v1/functions/g?keep=true", "", body), status, part)
	}
	put(`"sites":["Not A Zone"]`, 400, `zone \"Not A Zone\"`)
	for _, from := range []string{"X-Shop", "header:", "header:a b", "path:0", "path:x", "json:", "cookie:a=b"} {
		put(`"affinity_from":"`+from+`"`, 400, "affinity_from")
	}
	const all = `"sites":["test","shop"],"affinity_from":"path:2","no_sketch":true`
	put(all, 200, `"warnings":["there is no zone shop now; the zones are test"]`)
	put(`"memory_mb":64`, 200, `"version":2`)
	d.want(d.do("PUT", "/2015-03-31/functions/g/configuration", "", `{"Timeout":9}`), 200, `"Timeout":9`)
	d.want(d.do("GET", "/v1/functions/g", "", ""), 200, all)
	put(`"sites":[],"affinity_from":"","no_sketch":false`, 200, `"version":4}`)
	if f := d.z.Deployed["default/g"]; len(f.Sites) > 0 || f.AffinityFrom != "" || f.NoSketch {
		t.Errorf("not cleared: %+v", f.Extras)
	}
}
