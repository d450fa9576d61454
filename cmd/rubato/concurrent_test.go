package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
)

// racing is a tenant with the function f, whose changes race with each other.
type racing struct {
	t      *testing.T
	tenant string
	*client.Client
}

func newRacing(t *testing.T, tenant string) *racing {
	t.Parallel()
	c, err := client.New([]string{gateway}, client.WithTenant(tenant))
	if err != nil {
		t.Fatal(err)
	}
	r := &racing{t, tenant, c}
	r.rubato("deploy", "f", function)
	return r
}

func (r *racing) rubato(args ...string) {
	root := newRoot(func(k string) string {
		return map[string]string{"RUBATO_SERVER": gateway, "RUBATO_TENANT": r.tenant}[k]
	})
	root.SetArgs(args)
	root.SetOut(io.Discard)
	root.SetErr(r.t.Output())
	if err := root.ExecuteContext(r.t.Context()); err != nil {
		r.t.Errorf("rubato %v: %v", args, err)
	}
}

// send returns the status and the body of a request with these pairs of headers.
func (r *racing) send(method, path, body string, headers ...string) (int, string) {
	req, _ := http.NewRequestWithContext(r.t.Context(), method, gateway+path, strings.NewReader(body))
	req.Header.Set("X-Tenant", r.tenant)
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		r.t.Error(err)
		return 0, ""
	}
	defer func() { _ = resp.Body.Close() }()
	text, _ := io.ReadAll(resp.Body)
	return resp.StatusCode, resp.Header.Get("ETag") + string(text)
}

// race runs n changes at once, and counts their statuses.
func race(n int, change func(i int) int) map[int]int {
	statuses := map[int]int{}
	var mu sync.Mutex
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() {
			status := change(i)
			mu.Lock()
			defer mu.Unlock()
			statuses[status]++
		})
	}
	all.Wait()
	return statuses
}

func TestConcurrentChangesAllCount(t *testing.T) {
	r := newRacing(t, "merging")
	const n = 9
	statuses := race(n, func(i int) (status int) {
		switch i % 3 {
		case 0:
			r.rubato("deploy", "f", function, "--no-check", "--env", fmt.Sprintf("V%d=1", i))
			return http.StatusOK
		case 1:
			status, _ = r.send("PUT", "/v1/functions/f?keep=true", fmt.Sprintf(`{"env": {"V%d": "1"}}`, i))
		default:
			status, _ = r.send("POST", "/2017-03-31/tags/f", fmt.Sprintf(`{"Tags": {"t%d": "1"}}`, i))
		}
		return status
	})
	f, err := r.Function(t.Context(), "f")
	if err != nil || len(f.Env)+len(f.OwnerTags) != n || f.Version != 1+n {
		t.Errorf("version %d has %v and %v; statuses %v: %v", f.Version, f.Env, f.OwnerTags, statuses, err)
	}
}

func TestOneConditionalChangeWins(t *testing.T) {
	r := newRacing(t, "conditional")
	const n = 6
	one := func(what string, won, lost int, change func(i int) (int, string)) {
		got := race(n, func(i int) int { status, _ := change(i); return status })
		if got[won] != 1 || got[lost] != n-1 {
			t.Errorf("%s: statuses %v, want one %d and else %d", what, got, won, lost)
		}
	}
	if _, got := r.send("GET", "/v1/functions/f", ""); !strings.HasPrefix(got, `"1"{`) {
		t.Errorf("ETag and body: %s", got)
	}
	one("If-Match", 200, 412, func(int) (int, string) {
		return r.send("PUT", "/v1/functions/f?keep=true", `{"memory_mb": 256}`, "If-Match", `"1"`)
	})
	one("a new alias", 200, 412, func(int) (int, string) {
		return r.send("PUT", "/v1/functions/f/aliases/live", `{"version": 1}`, "If-None-Match", "*")
	})
	one("a moved alias", 200, 412, func(int) (int, string) {
		return r.send("PUT", "/v1/functions/f/aliases/live", `{"version": 2}`, "If-Match", `"1"`)
	})
	const lambda = "/2015-03-31/functions/f"
	one("CreateAlias", 201, 409, func(int) (int, string) {
		return r.send("POST", lambda+"/aliases", `{"Name": "next", "FunctionVersion": "2"}`)
	})
	var current struct{ RevisionId string }
	if _, body := r.send("GET", lambda+"/configuration", ""); json.Unmarshal([]byte(body), &current) != nil {
		t.Fatal(body)
	}
	one("RevisionId", 200, 412, func(i int) (int, string) {
		return r.send("PUT", lambda+"/configuration", fmt.Sprintf(`{"Timeout": %d, "RevisionId": %q}`, 1+i, current.RevisionId))
	})
	f, _ := r.Function(t.Context(), "f")
	f.IfVersion = new(uint64)
	if _, err := r.Deploy(t.Context(), f, ""); !errors.Is(err, api.ErrPrecondition) {
		t.Errorf("the client creates a function that exists: %v", err)
	}
	if status, body := r.send("PUT", "/v1/functions/f?keep=true", `{}`, "If-Match", "latest"); status != 400 {
		t.Errorf("an invalid If-Match: %d %s", status, body)
	}
}

func TestDeletionsHonorIfMatch(t *testing.T) {
	r := newRacing(t, "deleting")
	r.send("PUT", "/v1/functions/f?keep=true", `{"memory_mb": 256}`)
	r.send("PUT", "/v1/functions/f/aliases/live", `{"version": 2, "other": 1, "other_permille": 100}`)
	r.send("PUT", "/v1/functions/f/aliases/any", `{"version": 2}`)
	r.send("PUT", "/v1/objects/o", "text")
	for i, c := range []struct{ path, current string }{
		{"/v1/objects/o", `"` + api.SHA256([]byte("text")) + `"`},
		{"/v1/functions/f/aliases/live", `"2"`},
		{"/v1/functions/f/aliases/any", "*"},
		{"/v1/functions/f", `"2"`},
	} {
		if status, body := r.send("DELETE", c.path, "", "If-Match", `"1"`); status != 412 {
			t.Errorf("%s with an old tag: %d %s", c.path, status, body)
		}
		for attempt := range 2 {
			status, body := r.send("DELETE", c.path, "", "If-Match", c.current, "Idempotency-Key", fmt.Sprint("k", i))
			if status != 204 {
				t.Errorf("%s, attempt %d: %d %s", c.path, attempt, status, body)
			}
		}
	}
	for method, path := range map[string]string{"GET": "/v1/objects/o", "DELETE": "/v1/functions/f"} {
		if status, body := r.send(method, path, "", "If-Match", `"2"`); status != 404 {
			t.Errorf("%s %s afterwards: %d %s", method, path, status, body)
		}
	}
}

func TestARetryGetsTheFirstResultAfterOtherChanges(t *testing.T) {
	r := newRacing(t, "retrying")
	for i, headers := range [][]string{{"Idempotency-Key", "a", "If-Match", `"1"`}, {"Idempotency-Key", "b"}} {
		change := func(body string) (int, string) { return r.send("PUT", "/v1/functions/f?keep=true", body, headers...) }
		status, first := change(`{"memory_mb": 256}`)
		r.send("PUT", "/v1/functions/f?keep=true", fmt.Sprintf(`{"env": {"V%d": "1"}}`, i))
		if _, again := change(`{"memory_mb": 256}`); status != http.StatusOK || again != first {
			t.Errorf("%v: %d %s, then %s", headers, status, first, again)
		}
		if status, body := change(`{"memory_mb": 512}`); status != http.StatusBadRequest {
			t.Errorf("%v with another request: %d %s", headers, status, body)
		}
	}
}

// Somebody deploys f just before each command's own deployment arrives.
func TestCommandsStartOverAfterAConcurrentChange(t *testing.T) {
	r := newRacing(t, "overtaken")
	target, err := url.Parse(gateway)
	if err != nil {
		t.Fatal(err)
	}
	var overtake atomic.Bool
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if req.Method == http.MethodPut && req.URL.Path == "/v1/functions/f" && overtake.Swap(false) {
			r.send("PUT", "/v1/functions/f?keep=true", `{"memory_mb": 321}`)
		}
		httputil.NewSingleHostReverseProxy(target).ServeHTTP(w, req)
	}))
	defer proxy.Close()
	dir := t.TempDir()
	writeSources(t, dir, map[string]string{"app.yaml": "app: a\nfunctions:\n  f: {path: " + function + ", env: {B: b}}\n"})
	for _, c := range []struct {
		args     []string
		says     string
		memoryMB int
	}{
		{[]string{"apply", "-f", dir}, `(?s)planning again.*321`, 128}, // the second plan shows what it resets
		{[]string{"deploy", "f", function, "--env", "A=a"}, "merging again", 321},
	} {
		overtake.Store(true)
		var out strings.Builder
		args := append(c.args, "--no-check", "--server", proxy.URL, "--tenant", r.tenant)
		code := run(t.Context(), args, func(string) string { return "" }, strings.NewReader(""), &out, &out)
		f, _ := r.Function(t.Context(), "f")
		if code != 0 || !regexp.MustCompile(c.says).MatchString(out.String()) || f.MemoryMB != c.memoryMB || f.Env["B"] != "b" {
			t.Errorf("%s: exit code %d, %d MB, %v:\n%s", args[0], code, f.MemoryMB, f.Env, &out)
		}
	}
}

func TestADeploymentKeepsSettingsThatItsSenderDoesNotKnow(t *testing.T) {
	r := newRacing(t, "unknown-settings")
	f, _ := r.Function(t.Context(), "f")
	for _, c := range []struct {
		version, fields string
		calls           int
	}{
		{version: "4", calls: 1},
		{version: "4", fields: `, "calls": []`},
		{version: "5"},
		{version: "99"},
		{},
	} {
		r.rubato("deploy", "f", function, "--no-check", "--calls", "f", "--no-sketch")
		body := fmt.Sprintf(`{"runtime": %q, "artifact": %q%s}`, f.Runtime, f.Artifact, c.fields)
		status, response := r.send("PUT", "/v1/functions/f", body, "X-Settings-Version", c.version)
		got, _ := r.Function(t.Context(), "f")
		if status != http.StatusOK || len(got.Calls) != c.calls || got.NoSketch {
			t.Errorf("%+v: %d %s; calls %v, no_sketch %v", c, status, response, got.Calls, got.NoSketch)
		}
	}
	r.rubato("deploy", "f", function, "--no-check", "--calls", "f")
	if _, warnings, err := r.DeployWithWarnings(t.Context(), f, ""); err != nil || len(warnings) > 0 {
		t.Errorf("the client states what it knows, but got %v, %v", warnings, err)
	}
	if status, response := r.send("PUT", "/v1/functions/f", "{}", "X-Settings-Version", "all"); status != 400 ||
		!strings.Contains(response, "X-Settings-Version") {
		t.Errorf("an invalid header: %d %s", status, response)
	}
}
