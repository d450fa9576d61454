package main

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
)

// through runs a command through a proxy that responds 404 to the requests that fail selects.
func through(t *testing.T, fail func(*http.Request) bool, stdin, command string) (code int, output string) {
	t.Helper()
	target, err := url.Parse(gateway)
	if err != nil {
		t.Fatal(err)
	}
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if fail != nil && fail(r) {
			http.Error(w, `{"code": "not_found", "message": "injected"}`, http.StatusNotFound)
			return
		}
		httputil.NewSingleHostReverseProxy(target).ServeHTTP(w, r)
	}))
	defer proxy.Close()
	var out strings.Builder
	args := append(strings.Fields(command), "--no-check", "--server", proxy.URL, "--tenant", "rollback-faults")
	code = run(t.Context(), args, func(string) string { return "" }, strings.NewReader(stdin), &out, &out)
	return code, out.String()
}

func TestRollbackAfterFaults(t *testing.T) {
	t.Parallel()
	requests := func(prefix string) func(*http.Request) bool {
		return func(r *http.Request) bool { return strings.HasPrefix(r.Method+" "+r.URL.Path, prefix) }
	}
	var deployed atomic.Bool
	afterOneDeployment := func(r *http.Request) bool { // for the cluster, the command is killed
		return deployed.Load() || requests("PUT /v1/functions/")(r) && deployed.Swap(true)
	}
	const apply, rollback = "apply -f -", "rollback --app a"
	for i, step := range []struct {
		command, memory string
		fail            func(*http.Request) bool
		code            int
		want            string
	}{
		{apply, "100", nil, 0, ""},
		{apply, "200", afterOneDeployment, 1, "remaining: update function g"},
		{rollback, "", requests("GET /v1/artifacts/"), 1, "function f: its code or a layer has been garbage collected"},
		{rollback, "", nil, 0, "function f\n    ~ memory: 200 -> 100\na: 1 change planned"},
		{"deploy f --example noop --memory 150", "", nil, 0, ""},
		{apply, "300", nil, 0, ""},
		{rollback + " --dry-run", "", nil, 0, "memory: 300 -> 150"},
		{apply, "400", requests("PUT /v1/objects/"), 0, "this apply is not recorded"},
		{rollback, "", nil, 1, "no apply of a is recorded"},
	} {
		file := "app: a\nfunctions: {f: &f {example: noop, memory: " + step.memory + "}, g: *f}"
		code, out := through(t, step.fail, file, step.command)
		if code != step.code || !strings.Contains(out, step.want) {
			t.Fatalf("step %d: want exit code %d and %q, got %d:\n%s", i+1, step.code, step.want, code, out)
		}
	}
}
