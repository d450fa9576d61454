package api

import (
	"strings"
	"testing"
)

func TestCheckRoute(t *testing.T) {
	for route, want := range map[string]string{
		"GET": "", "any /": "", " PUT  /a/{b}/c:d/{e+} ": "", "GET /café/": "",
		"": "a method and a path", "/a": "a method and a path", "FETCH /a": "a method and a path",
		"GET a": `begins with "/"`, "GET /a//b": "between slashes", "GET //": "between slashes",
		"GET /a/:id": "{NAME}", "GET /a/*": "{NAME}", "GET /a?b": "{NAME}", "GET /a/..": "{NAME}", "GET /a{b}": "{NAME}",
		"GET /a\nb": "{NAME}", "GET /{a+}/b": "only at the end", "GET /{a}/{a}": "different names",
		"GET /\xff": "UTF-8", "GET /" + strings.Repeat("a", maxText): "at most",
	} {
		if err := CheckRoute(route); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", route, err, want)
		}
	}
}
