package allinone_test

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/internal/base/freeport"
	"github.com/rubato-faas/rubato/internal/cli/setup"
	"github.com/rubato-faas/rubato/internal/daemons/allinone"
	"github.com/rubato-faas/rubato/internal/sandbox/attached/servertest"
	"github.com/rubato-faas/rubato/internal/testkit/clustertest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

func appendTo(t *testing.T, file, format string, args ...any) {
	t.Helper()
	text, err := os.ReadFile(file)
	must(t, err)
	must(t, os.WriteFile(file, fmt.Appendf(text, format+"\n", args...), 0o600))
}

// Machines with and without a scheduler, at the hub and at an edge site, serve models with the NATS users that
// `rubato init` gives them.
func TestMachinesAttachModelServers(t *testing.T) {
	t.Parallel()
	dir, values := t.TempDir(), ports(t)
	file := func(name string) string { return filepath.Join(dir, name, "site.yaml") }
	plan, err := setup.NewPlan([]setup.Named{{Name: "m", Address: "127.0.0.1"}, {Name: "gpu", Address: "127.0.0.2"}},
		nil, nil)
	must(t, err)
	plan.Machines["gpu"] = setup.Machine{Address: "127.0.0.2", Zone: "main", Roles: []string{allinone.RoleNode}}
	c, err := setup.Create(dir, plan, time.Now(), life)
	must(t, err)
	port, err := freeport.Port()
	must(t, err)
	appendTo(t, file("m"), "ports: {sites: %d}", port)
	must(t, c.Add("shop", []setup.Named{{Name: "till", Address: "127.0.0.3"}}, setup.Pools{}))

	servers := map[string]*servertest.Server{}
	for _, name := range []string{"m", "gpu", "till"} {
		servers[name] = servertest.Ollama(t, servertest.Model{Name: name})
	}
	servers["m"].RequireKey("secret")
	must(t, os.WriteFile(filepath.Join(dir, "m", "m.key"), []byte("secret\n"), 0o600))
	appendTo(t, file("m"), "attach: [{url: %q, name: big, api_key_file: m.key, memory_mb: 999}]", servers["m"].URL)
	appendTo(t, file("gpu"), "attach: [%q]", servers["gpu"].URL+",parallel=2")
	appendTo(t, file("till"), "attach: [{url: %q}]", servers["till"].URL)
	if _, err := load(file("gpu"), values); err == nil || !strings.Contains(err.Error(), "rubato init renew") {
		t.Fatalf("with the old NATS user: %v", err)
	}
	must(t, c.Renew())
	for _, name := range []string{"m", "gpu", "till"} {
		start(t, file(name), values)
	}

	long := strings.Repeat("x", 300_000) // too large for a message
	for model, addr := range map[string]string{"m": "127.0.0.1", "gpu": "127.0.0.1", "till": "127.0.0.3"} {
		gateway := connect(t, dir, "https://"+net.JoinHostPort(addr, fmt.Sprint(values["ports.gateway"])))
		clustertest.AwaitReady(t, 1, gateway)
		body := fmt.Appendf(nil, `{"model": %q, "stream": true, "messages": [{"role": "user", "content": %q}]}`, model,
			long)
		polltest.NoError(t, "chat with "+model, func() error {
			res, err := gateway.Do(t.Context(), http.MethodPost, "/v1/chat/completions", nil, body)
			if err != nil {
				return err
			}
			defer func() { _ = res.Body.Close() }()
			if text, err := io.ReadAll(res.Body); err != nil || !strings.Contains(string(text), "[DONE]") {
				return fmt.Errorf("%s, %w", text, err)
			}
			return nil
		})
	}
}

func TestWrongAttachmentsSayWhatIsWrong(t *testing.T) {
	t.Parallel()
	for yaml, want := range map[string]string{
		"attach: [gpu1, 'http://gpu1:11434']":       "named twice",
		"attach: [{url: gpu1, name: m}]":            "the machine's own node",
		"attach: [{name: x}]":                       "want an HTTP address",
		"attach: [{url: gpu1, api_key_file: none}]": "server gpu1-11434: invalid: attach.api_key_file",
		"attach: [{url: gpu1, memory: 1}]":          "invalid keys: memory",
		"models: {callers: [A]}":                    `models.callers: tenant "A"`,
	} {
		dir := t.TempDir()
		create(t, dir, []setup.Named{{Name: "m", Address: "127.0.0.1"}})
		file := filepath.Join(dir, "m", "site.yaml")
		appendTo(t, file, "%s", yaml)
		if _, err := load(file, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", yaml, err, want)
		}
	}
}
