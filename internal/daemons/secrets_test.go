package daemons_test

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/keyring"
	"github.com/rubato-faas/rubato/internal/daemons"
	"github.com/rubato-faas/rubato/internal/sandbox/sandboxtest"
	"github.com/rubato-faas/rubato/internal/testkit/openapitest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// secretStem begins all values, so that one search finds them.
const secretStem = "correct-horse-battery-staple-"

// secretsBed is a cluster with the function f, which has the secret db in the variable PASSWORD.
type secretsBed struct {
	t   *testing.T
	ctx context.Context
	c   *client.Client
	url string
	ids []string // of calls
}

func (b *secretsBed) set(suffix string) {
	b.t.Helper()
	if s, err := b.c.SetSecret(b.ctx, "db", secretStem+suffix); err != nil || len(s.Warnings) > 0 {
		b.t.Fatalf("set: %+v, %v", s, err)
	}
}

func (b *secretsBed) call(target, payload string) (*client.Result, error) {
	r, err := b.c.Invoke(b.ctx, client.Invocation{Function: target, Payload: []byte(`"` + payload + `"`)})
	if err == nil {
		b.ids = append(b.ids, r.ID)
	}
	return r, err
}

func (b *secretsBed) sees(target, suffix string) {
	b.t.Helper()
	r, err := b.call(target, "env:PASSWORD")
	must(b.t, err)
	if want := `"` + secretStem + suffix + `"`; string(r.Body) != want {
		b.t.Errorf("%s has %s, want %s", target, r.Body, want)
	}
}

// send returns the status and the text of a response.
func (b *secretsBed) send(method, path, body string) (int, string) {
	b.t.Helper()
	req, err := http.NewRequestWithContext(b.ctx, method, b.url+path, strings.NewReader(body))
	must(b.t, err)
	resp, err := http.DefaultClient.Do(req)
	must(b.t, err)
	text, err := io.ReadAll(resp.Body)
	must(b.t, errors.Join(err, resp.Body.Close()))
	return resp.StatusCode, string(text)
}

func (b *secretsBed) hidden(where string, text []byte) {
	b.t.Helper()
	for offset := range 3 { // base64 depends on the position
		part := secretStem[offset:][:24]
		if bytes.Contains(text, []byte(part)) || bytes.Contains(text, base64.StdEncoding.AppendEncode(nil, []byte(part))) {
			b.t.Errorf("%s has the secret", where)
			return
		}
	}
}

func TestSecrets(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	guest, err := sandboxtest.Build(t.TempDir(), sandboxtest.Guest, sandboxtest.Process)
	must(t, err)
	dir := t.TempDir()
	log, err := os.Create(filepath.Join(dir, "log"))
	must(t, err)
	defer func() { _ = log.Close() }()
	o := daemons.DefaultOptions(dir, slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug})))
	o.Zones, o.Nodes, o.Coordinators, o.Zone.Gateway.Auth = o.Zones[:1], 1, 1, "off"
	cl := startCluster(ctx, t, o)
	defer down(t, cl)
	b := &secretsBed{t: t, ctx: ctx, url: cl.GatewayURLs()[1]} // of the standby
	b.c, err = client.New([]string{b.url})
	must(t, err)

	b.set("1")
	f := client.Function{Name: "f", Runtime: api.RuntimeProcess, Artifact: artifact(ctx, t, b.c, guest), MinWarm: 1,
		Secrets: map[string]string{"PASSWORD": "db"}}
	if _, warnings, err := b.c.DeployChecked(ctx, f, ""); err != nil || len(warnings) > 0 {
		t.Fatal(warnings, err)
	}
	must(t, b.c.PutAlias(ctx, "f", api.Alias{Name: "live", Version: 1}))
	if status, text := b.send("PUT", "/2015-03-31/functions/f/configuration",
		`{"Environment": {"Variables": {"A": "b"}}}`); status != http.StatusOK {
		t.Fatal(status, text)
	}
	b.sees("f:live", "1")
	b.sees("f", "1")
	b.set("2")
	b.sees("f:live", "2")
	b.sees("f", "2")
	b.olderClients(&f)
	b.leaks(dir)
	b.otherKeys(filepath.Join(dir, keyring.File))
}

// olderClients cannot remove secrets, but a rollback from the list of versions can.
func (b *secretsBed) olderClients(f *client.Function) {
	plain := `{"runtime": "process", "artifact": "` + f.Artifact + `"}`
	for _, step := range []struct {
		query, body string
		status      int
	}{{"", plain, 200}, {"?keep=true", `{"secrets": {"A": "db"}}`, 200}, {"", plain, 400}} {
		if status, text := b.send("PUT", "/v1/functions/g"+step.query, step.body); status != step.status {
			b.t.Errorf("%s: %d %s", step.body, status, text)
		}
	}
	var versions []struct{ Secrets json.RawMessage }
	must(b.t, b.c.Look(b.ctx, "functions/g/versions", &versions))
	if len(versions) != 2 || string(versions[0].Secrets) != "{}" {
		b.t.Errorf("the versions have the secrets %s", versions)
	}
}

// leaks lets the function print its secret, and then searches all responses and files for it.
func (b *secretsBed) leaks(dir string) {
	for _, verb := range []string{"log:", "fail:", "panic:"} {
		if _, err := b.call("f", verb+secretStem+"2"); err != nil {
			b.hidden("the error after "+verb, []byte(err.Error()))
		}
	}
	id, err := b.c.InvokeAsync(b.ctx, client.Invocation{Function: "f", Payload: []byte(`"echo"`)})
	must(b.t, err)
	finished(b.ctx, b.t, b.c, id)
	if _, text := b.send("GET", "/v1/functions/f/logs", ""); !strings.Contains(text, "***") {
		b.t.Errorf("the logs have no masked value: %s", text)
	}
	paths := []string{"/2015-03-31/functions/f", "/2015-03-31/functions/f/versions"}
	for _, op := range openapitest.Load(b.t, openAPIFile).Operations() {
		if op.Method == http.MethodGet && !strings.HasPrefix(op.Path, "/function/") {
			for _, id := range []string{b.ids[0], id} {
				paths = append(paths, strings.NewReplacer("{name}", "f", "{id}", id).Replace(op.Path))
			}
		}
	}
	for _, path := range paths {
		_, text := b.send("GET", path, "")
		b.hidden(path, []byte(text))
	}
	must(b.t, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			var text []byte
			text, err = os.ReadFile(path)
			b.hidden(path, text)
		}
		if errors.Is(err, fs.ErrNotExist) { // of a sandbox that was closed
			return nil
		}
		return err
	}))
}

// otherKeys replaces the key file while the cluster runs.
func (b *secretsBed) otherKeys(file string) {
	must(b.t, keyring.Generate().Write(file))
	if _, err := b.c.SetSecret(b.ctx, "db", "x"); err == nil || !strings.Contains(err.Error(), "different key") {
		b.t.Errorf("set with another key: %v", err)
	}
	metricsTell(b.ctx, b.t, b.url, map[string]float64{"rubato_zone_secrets_without_key": 1})
	polltest.Until(b.t, "the leader has read the file", func() bool {
		status, text := b.send("POST", "/v1/functions/f/invoke", `"echo"`)
		if status == http.StatusOK {
			return false
		}
		if status != http.StatusServiceUnavailable || !strings.Contains(text, "different key") {
			b.t.Errorf("a call with another key: %d %s", status, text)
		}
		return true
	})
	_, err := b.c.ForceSecret(b.ctx, "db", secretStem+"3")
	must(b.t, err)
	b.sees("f", "3")
	must(b.t, os.Remove(file))
	if _, err := b.c.SetSecret(b.ctx, "db", "x"); err == nil || !strings.Contains(err.Error(), "rubato init renew") {
		b.t.Errorf("set without a key: %v", err)
	}
}
