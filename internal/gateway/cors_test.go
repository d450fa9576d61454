package gateway

import (
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

func TestOtherOrigins(t *testing.T) {
	const page, other = "Origin: https://app.example", "Origin: https://evil.example"
	get := []string{"Access-Control-Request-Method: PUT", "Access-Control-Request-Headers: x-a, authorization"}
	named := api.HTTP{Origins: []string{"https://App.example"}}
	full := api.HTTP{Origins: []string{"https://app.example", "*"}, Methods: []string{"GET"}, Headers: []string{"X-B"},
		Exposed: []string{"X-C"}, Credentials: true, MaxAgeSeconds: 60}
	for _, c := range []struct {
		name      string
		s         api.HTTP
		preflight bool
		origin    string
		want      string // the headers Access-Control-*, in the order of the loop below
		called    bool
	}{
		{"no settings", api.HTTP{}, false, page, "|||||", true},
		{"no settings: the function answers preflights", api.HTTP{}, true, page, "|||||", true},
		{"named", named, false, page, "https://app.example|||||", true},
		{"not named", named, false, other, "|||||", true},
		{"may it?", named, true, page, "https://app.example||PUT|x-a, authorization||", false},
		{"may another one?", named, true, other, "|||||", false},
		{"all settings", full, false, page, "https://app.example|true||||X-C", true},
		{"all settings, may it?", full, true, page, "https://app.example|true|GET|X-B|60|", false},
		{"any page gets no credentials", full, false, other, "*|||||X-C", true},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := newFixture(t, "on")
			d.publish(c.s)
			method, headers := "GET", []string{c.origin}
			if c.preflight {
				method, headers = "OPTIONS", append(headers, get...)
			}
			w := d.do(method, "/function/open.acme/x", "", "", headers...)
			var got []string
			for _, k := range []string{"Allow-Origin", "Allow-Credentials", "Allow-Methods", "Allow-Headers", "Max-Age",
				"Expose-Headers"} {
				got = append(got, w.Header().Get("Access-Control-"+k))
			}
			if s := strings.Join(got, "|"); s != c.want || w.Code >= 300 {
				t.Errorf("%d, headers %q, want %q", w.Code, s, c.want)
			}
			if called := len(d.z.Seen) > 0; called != c.called {
				t.Errorf("called: %v", called)
			}
			if varies := strings.Contains(w.Header().Get("Vary"), "Origin"); varies != (len(c.s.Origins) > 0) {
				t.Errorf("Vary: %q", w.Header().Values("Vary"))
			}
		})
	}
}

// A page can call a function with a token, and read why it was refused. Browsers ask first, without the token.
func TestPagesWithTokens(t *testing.T) {
	d := newFixture(t, "on")
	d.z.Deployed["acme/f"] = api.Function{Tenant: "acme", Name: "f", Version: 1,
		HTTP: &api.HTTP{Origins: []string{"https://app.example"}}}
	const page, other = "Origin: https://app.example", "Origin: https://evil.example"
	ask := "Access-Control-Request-Method: POST"
	for _, c := range []struct {
		method, token, origin string
		status                int
		readable              bool
	}{
		{"OPTIONS", "", page, 204, true}, {"OPTIONS", "", other, 401, false},
		{"POST", acmeToken, page, 200, true}, {"POST", acmeToken, other, 200, false},
		{"POST", "", page, 401, true}, {"POST", "", other, 401, false},
	} {
		w := d.do(c.method, "/function/f.acme", c.token, "", c.origin, ask)
		if readable := w.Header().Get("Access-Control-Allow-Origin") != ""; w.Code != c.status || readable != c.readable {
			t.Errorf("%s from %s with token %q: %d, readable %v", c.method, c.origin, c.token, w.Code, readable)
		}
	}
}

// The settings win over what the function itself answers. Without settings, the function decides.
func TestFunctionsThatAnswerForOtherOrigins(t *testing.T) {
	d := newFixture(t, "on")
	d.answers(`{"statusCode":200,"headers":{"Access-Control-Allow-Origin":"*","Vary":"Accept"}}`)
	for _, c := range []struct {
		origins []string
		want    string
	}{{nil, "*"}, {[]string{"https://app.example"}, ""}} {
		d.publish(api.HTTP{Origins: c.origins})
		w := d.do("GET", "/function/open.acme", "", "", "Origin: https://evil.example")
		if got := w.Header().Get("Access-Control-Allow-Origin"); got != c.want {
			t.Errorf("with %q: %q, want %q", c.origins, got, c.want)
		}
		if v := strings.Join(w.Header().Values("Vary"), ","); !strings.HasSuffix(v, "Accept") {
			t.Errorf("Vary: %q", v)
		}
	}
}
