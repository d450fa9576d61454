package daemons_test

import (
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/daemons"
	"github.com/rubato-faas/rubato/internal/sandbox/s3cache"
	"github.com/rubato-faas/rubato/internal/sandbox/s3cache/s3test"
	"github.com/rubato-faas/rubato/internal/testkit/needtest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// downloader is a function that returns the size of what is at the URL in its payload.
const downloader = `#!/usr/bin/python3
import os
from urllib.request import urlopen
api = f"http://{os.environ['AWS_LAMBDA_RUNTIME_API']}/2018-06-01/runtime/invocation"
while True:
    call = urlopen(f"{api}/next")
    try:
        result = len(urlopen(call.read().decode()).read())
    except OSError as e:
        result = e
    urlopen(f"{api}/{call.headers['Lambda-Runtime-Aws-Request-Id']}/response", str(result).encode()).close()
`

func TestNodesCacheTheStoresInTheirSettings(t *testing.T) {
	t.Parallel()
	needtest.Programs(t, "/usr/bin/python3")
	const size = 2 * api.LocalityBytes
	ctx, store := t.Context(), s3test.StartTLS(t)
	store.Put("b", "k", make([]byte, size))
	o := daemons.DefaultOptions(t.TempDir(), slog.New(slog.DiscardHandler))
	o.Zones, o.Nodes, o.Schedulers, o.Coordinators, o.Zone.Gateway.Auth = o.Zones[:1], 1, 1, 1, "off"
	o.Node.S3Stores = []s3cache.Store{
		{Name: "open", URL: store.URL, CAFile: store.CAFile, Tenants: []string{"*"}},
		{Name: "theirs", URL: store.URL, CAFile: store.CAFile, Tenants: []string{"other"}},
	}
	cl := startCluster(ctx, t, o)
	c, err := client.New(cl.GatewayURLs())
	must(t, err)
	node := func() zoneview.Node {
		var nodes []zoneview.Node
		must(t, c.Look(ctx, "nodes", &nodes))
		return nodes[0]
	}
	if got := fmt.Sprint(node().S3Stores); got != "[{open [*]} {theirs [other]}]" {
		t.Errorf("the node reports %s", got)
	}
	if !slices.Contains(node().Labels.Runs, api.NetworkOutbound) {
		needtest.Lacks(t, "this machine has no private networks")
	}
	file := filepath.Join(t.TempDir(), "downloader")
	must(t, os.WriteFile(file, []byte(downloader), 0o600))
	for _, name := range []string{"open", "theirs", "missing"} {
		f := client.Function{Name: name, Runtime: api.RuntimeProcess, Artifact: artifact(ctx, t, c, file),
			S3: name}
		_, err := c.Deploy(ctx, f, "")
		must(t, err)
	}
	get, err := http.NewRequestWithContext(ctx, http.MethodGet, store.URL+"/b/k", nil)
	must(t, err)
	s3test.Root.Presign(get)
	download := func(function string) string {
		r, err := c.Invoke(ctx, client.Invocation{Function: function, Payload: []byte(get.URL.String())})
		must(t, err)
		return string(r.Body)
	}

	for function, reason := range map[string]string{"theirs": "may not use it", "missing": "no such store"} {
		got := download(function)
		lines, err := c.Logs(ctx, function, 10)
		if !strings.Contains(got, "refused") || !strings.Contains(fmt.Sprint(lines), reason) {
			t.Errorf("%s got %s, and logged %v, %v", function, got, lines, err)
		}
	}
	if got := download("open") + " " + download("open"); got != fmt.Sprint(size, size) || store.Sent.Load() >= 2*size {
		t.Errorf("got %s; the store has sent %d bytes", got, store.Sent.Load())
	}
	if n := node(); n.ObjectBytes != size {
		t.Errorf("the leader knows of %d cached bytes, want %d", n.ObjectBytes, size)
	}
	var use api.FunctionUse
	must(t, c.Look(ctx, "functions/open/use", &use))
	if use.S3.Hits != 1 || use.S3.Misses != 1 {
		t.Errorf("counted %+v", use.S3)
	}

	must(t, c.Flush(ctx, "edge"))
	polltest.Until(t, "the cache is empty", func() bool {
		files, err := os.ReadDir(filepath.Join(o.Dir, "nodes", "edge-n1", "s3"))
		must(t, err)
		return len(files) == 0
	})
}
