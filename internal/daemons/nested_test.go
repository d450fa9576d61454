package daemons_test

import (
	"archive/zip"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/daemons"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/testkit/needtest"
)

// nestedResult is what testdata/nested/app.py returns.
type nestedResult struct {
	Status, Hops int
	Body         string
}

// The only node has one slot, and memory for three sandboxes.
func TestNestedCalls(t *testing.T) {
	t.Parallel()
	needtest.Programs(t, "python3")
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	const token = "nested-token-0123456789"
	o := daemons.DefaultOptions(t.TempDir(), slog.New(slog.DiscardHandler))
	o.Zones, o.Nodes, o.Schedulers, o.Coordinators = o.Zones[:1], 1, 1, 1
	o.Zone.Gateway.Auth, o.Zone.Gateway.Tokens = "on", []gateway.Token{{Token: token, Tenant: "acme"}}
	o.Node.Node.Node.Slots, o.Node.Node.Node.MemoryMB = 1, 3*128
	cl := startCluster(ctx, t, o)
	c, err := client.New(cl.GatewayURLs(), client.WithToken(token))
	must(t, err)

	var code bytes.Buffer
	archive := zip.NewWriter(&code)
	must(t, archive.AddFS(os.DirFS("testdata/nested")))
	must(t, archive.Close())
	file := t.TempDir() + "/code.zip"
	must(t, os.WriteFile(file, code.Bytes(), 0o600))
	digest := artifact(ctx, t, c, file)
	for name, calls := range map[string][]string{"front": {"worker", "web"}, "worker": nil, "loop": {"loop"}, "web": {"web"}} {
		f := client.Function{Name: name, Runtime: api.RuntimeProcess, Artifact: digest, MemoryMB: 128, TimeoutMs: 120_000}
		f.Package, f.Interpreter, f.Handler, f.Calls = api.PackageZip, "python3", "app.handler", calls
		if name == "web" {
			f.Web, f.Handler, f.Network = &api.Web{}, "app.app", api.NetworkHost // which every machine has
			f.SingleServer = true                                                // so that its CPU use does not decide how many calls it takes
		}
		_, err := c.Deploy(ctx, f, "")
		must(t, err)
	}
	call := func(function, event string, status int, want string) (r nestedResult) {
		t.Helper()
		got, err := c.Invoke(ctx, client.Invocation{Function: function, Payload: []byte(event)})
		if err == nil {
			err = json.Unmarshal(got.Body, &r)
		}
		if err != nil || r.Status != status || !strings.Contains(r.Body, want) {
			t.Errorf("%s with %.200s: %d %.300s, %v; want %d %.200s", function, event, r.Status, r.Body, err, status, want)
		}
		return r
	}
	const worker, async = `"to": "/v1/functions/worker/invoke"`, `"headers": {"Prefer": "respond-async"}`

	var burst sync.WaitGroup // more callers than fit
	for i := range 8 {
		burst.Go(func() { call("front", fmt.Sprintf(`{%s, "send": {"n": %d}}`, worker, 100+i), 200, fmt.Sprint(100+i)) })
	}
	burst.Wait()
	call("front", `{`+worker+`, `+async+`, "send": {"n": 12345}}`, 202, "12345")
	call("front", `{"to": "/v1/functions/loop/invoke", "send": {}}`, 403, "--calls loop")

	large := strings.Repeat("0123456789", api.InlineBytes/5)
	call("front", `{`+worker+`, "send": {"text": "`+large+`"}}`, 200, large)
	call("front", `{"to": "/function/web/", "send": {"text": "`+large+`"}}`, 200, large)

	if r := call("web", `{"to": "/function/web/"}`, 400, "exceeds 16 calls"); r.Hops != api.MaxDepth {
		t.Errorf("the recursion ends after %d calls", r.Hops)
	}
	r := call("loop", `{"to": "/v1/functions/loop/invoke", `+async+`}`, 202, "pending")
	for r.Status == 202 && r.Hops <= api.MaxDepth {
		var next struct{ ID string }
		must(t, json.Unmarshal([]byte(r.Body), &next))
		must(t, json.Unmarshal([]byte(finished(ctx, t, c, next.ID)), &r))
	}
	if r.Status != 400 || r.Hops != api.MaxDepth {
		t.Errorf("the asynchronous loop: %+v", r)
	}

	// On the host network, others can connect to a sandbox's server.
	url := call("web", `{"to": ""}`, 0, "http://127.0.0.1:").Body
	guess := url[:strings.LastIndex(url, "/")+1] + strings.Repeat("A", 26)
	call("web", `{"base": "`+guess+`", "to": "/function/web/", "send": {}}`, 404, "page not found")

	call("loop", `{"to": "/v1/functions/loop/invoke"}`, 429, "wait for other functions") // it needs 17 sandboxes
}
