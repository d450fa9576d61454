package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
)

func TestTenantMustBeThatOfTheToken(t *testing.T) {
	const user, operator = `{"tenant": "main"}`, `{"tenant": "main", "operator": true}`
	for _, c := range []struct {
		line, env, identity, stderr string
		code                        int
	}{
		{line: "delete f --tenant main", env: "lab", identity: user},
		{line: "delete f --tenant lab", identity: operator, stderr: "belongs to the tenant main", code: 2},
		{line: "secret delete s --tenant lab", identity: user, stderr: "belongs to the tenant main", code: 2},
		{line: "delete f", env: "lab", identity: user, stderr: "warning: ignoring RUBATO_TENANT=lab"},
		{line: "tail -n 1 --tenant lab", identity: operator},
		{line: "tail -n 1 --tenant lab", identity: user, stderr: "belongs to the tenant main", code: 2},
		{line: "delete f --tenant lab", identity: "broken", stderr: "/v1/identity", code: 1},
		{line: "delete f", env: "lab", identity: "broken"},
	} {
		var acted atomic.Bool
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, isLookup := map[string]string{"/v1/identity": c.identity}[r.URL.Path]
			if !isLookup {
				acted.Store(true)
				body = `{"next": 2, "decisions": [{"id": "a"}]}`
			} else if body == "" {
				w.WriteHeader(http.StatusNotFound)
				body = `{"code": "not_found"}`
			}
			_, _ = io.WriteString(w, body)
		}))
		env := map[string]string{"RUBATO_SERVER": server.URL, "RUBATO_TOKEN": "token", "RUBATO_TENANT": c.env}
		var stderr strings.Builder
		code := run(t.Context(), strings.Fields(c.line), func(name string) string { return env[name] },
			strings.NewReader(""), io.Discard, &stderr)
		server.Close()
		if got := stderr.String(); code != c.code || acted.Load() != (code == 0) || !strings.Contains(got, c.stderr) ||
			c.stderr == "" && strings.Contains(got, "tenant") {
			t.Errorf("%+v: exit code %d, acted %v: %s", c, code, acted.Load(), got)
		}
	}
}
