package httpevent

import (
	"errors"
	"fmt"
	"net/url"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

func outcome(routes []string, request string) string {
	method, target, _ := strings.Cut(request, " ")
	r, err := Match(routes, method, target)
	if m, ok := errors.AsType[*MethodError](err); ok {
		return "allow " + m.Allow
	} else if err != nil {
		return string(api.CodeOf(err))
	}
	return strings.TrimSuffix(fmt.Sprint(r.Key(), " ", r.Decoded()), " map[]")
}

func TestMostSpecificRouteWinsInAnyOrder(t *testing.T) {
	routes := []string{
		"GET /", "get /items/", "POST /items", "GET /items/{id}", "ANY /items/{id}", "GET /items/new", "GET /café",
		"GET /files/{path+}", "GET /files/{a}/{rest+}", "GET /{user}/profile",
	}
	for range 2 {
		for request, want := range map[string]string{
			"GET /": "GET /", "GET /items": "GET /items/", "POST /items/": "POST /items", "PUT /items": "allow GET, POST",
			"HEAD /": "allow GET", "GET /caf%c3%a9": "GET /café",
			"GET /items/new":     "GET /items/new",
			"PUT /items/new":     "ANY /items/{id} map[id:new]",
			"GET /items/a%20b+":  "GET /items/{id} map[id:a b+]",
			"GET /items/profile": "GET /items/{id} map[id:profile]",
			"GET /files/profile": "GET /{user}/profile map[user:files]",
			"GET /files/a":       "GET /files/{path+} map[path:a]",
			"GET /files/a/b/c/":  "GET /files/{a}/{rest+} map[a:a rest:b/c/]",
		} {
			if got := outcome(routes, request); got != want {
				t.Errorf("%s: %s, want %s", request, got, want)
			}
		}
		slices.Reverse(routes)
	}
	bare := []string{"POST", "POST /{proxy+}"}
	for request, want := range map[string]string{
		"POST /": Default, "POST /a": "POST /{proxy+} map[proxy:a]", "GET /": "allow POST",
	} {
		if got := outcome(bare, request); got != want {
			t.Errorf("%s: %s, want %s", request, got, want)
		}
	}
}

var guarded = []string{"GET /public/{path+}", "GET /items/{id}", "GET /health"}

var detours = []string{
	"/admin", "//health", "/health//", "/Health", "/%68ealth", "/health;a", "/public", "/public/", "/public//",
	"/items/", "/items/1/delete", "/items/1%2Fdelete", "/items/1%252fdelete", "/items/1%5Cdelete", "/items/;a",
	"/items/..", "/items/%2e%2E", "/public/a/../../admin", "/public/..%2Fadmin", "/public/..%5cadmin",
	"/public/%252e%252e/admin", "/public/..;/admin", "/public/.%09./admin", "/public/..%00/admin",
}

func TestOtherSpellingsOfPathsMatchNothing(t *testing.T) {
	for _, p := range detours {
		if got := outcome(guarded, "GET "+p); got != string(api.CodeNotFound) {
			t.Errorf("%s: %s", p, got)
		}
	}
}

// What a server makes of an allowed path by decoding and cleaning it is still below that route.
func FuzzMatch(f *testing.F) {
	for _, p := range append(detours, "/public/a%2Fb", "/items/%31") {
		f.Add("GET /{a}/b/{c+}", p[1:])
	}
	f.Fuzz(func(t *testing.T, route, rest string) {
		if api.CheckRoute(route) == nil {
			_, _ = Match([]string{route}, "GET", "/"+rest) // it must not panic
		}
		decoded, err := url.PathUnescape("/" + rest)
		if _, rejected := Match(guarded, "GET", "/"+rest); rejected != nil || err != nil {
			return
		}
		seen := path.Clean(strings.ReplaceAll(decoded, `\`, "/"))
		if seen != "/health" && path.Dir(seen) != "/items" && !strings.HasPrefix(seen+"/", "/public/") {
			t.Errorf("%q reaches %q", "/"+rest, seen)
		}
	})
}
