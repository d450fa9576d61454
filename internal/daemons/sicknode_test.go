package daemons_test

import (
	"archive/zip"
	"bytes"
	"context"
	"log/slog"
	"os"
	"slices"
	"testing"
	"testing/fstest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/daemons"
	"github.com/rubato-faas/rubato/internal/testkit/needtest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// A sandbox of this function fails all calls after the one that tells it to.
const breakable = `broken = False
def handler(event, context):
    global broken
    if broken:
        raise ConnectionError("no database")
    broken = event == "break"
`

// failingNode returns the node that functions avoid, or "".
func failingNode(ctx context.Context, t *testing.T, c *client.Client) string {
	var nodes []zoneview.Node
	must(t, c.Look(ctx, "nodes", &nodes))
	if i := slices.IndexFunc(nodes, func(n zoneview.Node) bool { return n.Failing != nil }); i >= 0 {
		return nodes[i].Name
	}
	return ""
}

// breakNode makes a function fail on one node of a zone with two, and returns that node once the leader names it.
func breakNode(ctx context.Context, t *testing.T, c *client.Client) string {
	t.Helper()
	needtest.Programs(t, "python3")
	f := client.Function{Name: "breakable", Runtime: api.RuntimeProcess, Artifact: zipped(ctx, t, c, breakable)}
	f.Package, f.Interpreter, f.Handler = api.PackageZip, "python3", "app.handler"
	_, err := c.Deploy(ctx, f, "")
	must(t, err)
	_, err = c.Invoke(ctx, client.Invocation{Function: f.Name, Payload: []byte(`"break"`)})
	must(t, err)
	polltest.Until(t, "the leader names a failing node", func() bool {
		_, _ = c.Invoke(ctx, client.Invocation{Function: f.Name, Payload: []byte("{}")}) // the first calls fail
		return failingNode(ctx, t, c) != ""
	})
	return failingNode(ctx, t, c)
}

// zipped uploads a package with the file app.py, and returns its digest.
func zipped(ctx context.Context, t *testing.T, c *client.Client, source string) string {
	var code bytes.Buffer
	archive := zip.NewWriter(&code)
	must(t, archive.AddFS(fstest.MapFS{"app.py": {Data: []byte(source), Mode: 0o644}}))
	must(t, archive.Close())
	file := t.TempDir() + "/code.zip"
	must(t, os.WriteFile(file, code.Bytes(), 0o600))
	return artifact(ctx, t, c, file)
}

func TestOperatorClearsAFailingNode(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	o := daemons.DefaultOptions(t.TempDir(), slog.New(slog.DiscardHandler))
	o.Zones, o.Nodes, o.Schedulers, o.Zone.Gateway.Auth = o.Zones[:1], 2, 1, "off"
	cl := startCluster(ctx, t, o)
	defer down(t, cl)
	c, err := client.New(cl.GatewayURLs())
	must(t, err)
	node := breakNode(ctx, t, c)
	var now zoneview.Node
	must(t, c.Undrain(ctx, "", node, &now))
	if now.Name != node || now.Failing != nil || failingNode(ctx, t, c) != "" {
		t.Errorf("after --undo, %s is avoided by %v", now.Name, now.Failing)
	}
}
