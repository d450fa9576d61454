package daemons_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/examples/functions"
	"github.com/rubato-faas/rubato/internal/daemons"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/testkit/clustertest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// up starts a cluster as small as they come on a folder and gives a client of its edge zone.
func up(ctx context.Context, t *testing.T, dir string) (*daemons.Cluster, *client.Client) {
	t.Helper()
	return upWithLog(ctx, t, dir, slog.New(slog.DiscardHandler))
}

func upWithLog(ctx context.Context, t *testing.T, dir string, log *slog.Logger) (*daemons.Cluster, *client.Client) {
	t.Helper()
	o := daemons.DefaultOptions(dir, log)
	o.Nodes = 1
	o.Zone.Gateway.Auth = "off"
	cl := startCluster(ctx, t, o)
	c, err := client.New([]string{cl.GatewayURL("edge")})
	if err != nil {
		t.Fatal(err)
	}
	return cl, c
}

// startCluster returns a cluster when all its gateways are ready. It stops with the test, unless down stops it earlier.
func startCluster(ctx context.Context, t *testing.T, o daemons.Options) *daemons.Cluster {
	t.Helper()
	var options []client.Option
	if o.Zone.Gateway.Auth != "off" { // only an operator sees whether it is ready
		operator := gateway.Token{Token: "readiness-token-0123456789", Tenant: "ops", Operator: true}
		o.Zone.Gateway.Tokens = append(slices.Clone(o.Zone.Gateway.Tokens), operator)
		options = append(options, client.WithToken(operator.Token))
	}
	cl, err := daemons.Up(ctx, o)
	must(t, err)
	t.Cleanup(func() { down(t, cl) })
	must(t, clustertest.WaitForURLs(ctx, o.Nodes, cl.GatewayURLs(), options...))
	return cl
}

func down(t *testing.T, cl *daemons.Cluster) {
	t.Helper()
	if err := cl.Down(); err != nil {
		t.Error(err)
	}
}

// wordcount deploys the example. The test binary runs it: see TestMain.
func wordcount(ctx context.Context, t *testing.T, c *client.Client) {
	t.Helper()
	example, err := functions.Find("wordcount")
	must(t, err)
	file := filepath.Join(t.TempDir(), "wordcount")
	must(t, os.WriteFile(file, example.Script(), 0o600))
	if _, err := c.Deploy(ctx, client.Function{
		Name: "wordcount", Runtime: api.RuntimeProcess, Artifact: artifact(ctx, t, c, file), MemoryMB: 256,
	}, ""); err != nil {
		t.Fatal(err)
	}
}

// artifact stores a file as an artifact, and returns its digest.
func artifact(ctx context.Context, t *testing.T, c *client.Client, file string) string {
	t.Helper()
	art, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	sum := sha256.Sum256(art)
	digest := hex.EncodeToString(sum[:])
	if err := c.PutArtifact(ctx, digest, int64(len(art)), reader(art)); err != nil {
		t.Fatal(err)
	}
	return digest
}

func reader(b []byte) func() (io.Reader, error) {
	return func() (io.Reader, error) { return bytes.NewReader(b), nil }
}

// finished waits for an asynchronous call and gives its result.
func finished(ctx context.Context, t *testing.T, c *client.Client, id string) string {
	t.Helper()
	var result string
	polltest.Until(t, id+" is done", func() bool {
		s, err := c.Result(ctx, id)
		if err != nil || s.Code != api.CodeOK {
			t.Fatalf("result of %s: %+v, %v", id, s, err)
		}
		result = string(s.Result)
		return s.State == "done"
	})
	return result
}

// metricsTell waits until a door's metrics are at least as large as wanted, on the tick after the next.
func metricsTell(ctx context.Context, t *testing.T, door string, want map[string]float64) {
	t.Helper()
	polltest.NoError(t, "metrics", func() error {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, door+"/metrics", nil)
		if err != nil {
			t.Fatal(err)
		}
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		b, err := io.ReadAll(resp.Body)
		resp.Body.Close()
		if err != nil {
			t.Fatal(err)
		}
		missing := ""
		for name, least := range want {
			got := -1.
			for line := range strings.Lines(string(b)) {
				if rest, ok := strings.CutPrefix(line, name+"{"); ok {
					fields := strings.Fields(rest)
					got, _ = strconv.ParseFloat(fields[len(fields)-1], 64) // what is no number is too small
				}
			}
			if got < least {
				missing += fmt.Sprintf(" %s is %v, want %v;", name, got, least)
			}
		}
		if missing != "" {
			return errors.New(missing)
		}
		return nil
	})
}

// coordinators returns the sums of their metrics.
func coordinators(t *testing.T, cl *daemons.Cluster) map[string]float64 {
	t.Helper()
	sum := map[string]float64{}
	for _, g := range cl.Globals {
		tells, err := g.Metrics().Gather()
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range tells {
			sum[m.GetName()] += m.GetMetric()[0].GetGauge().GetValue()
		}
	}
	return sum
}

// What `rubato up --data` promises: functions, objects and results are there again after a restart.
func TestRestartKeepsFunctionsObjectsAndResults(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	dir := t.TempDir()
	cl, c := up(ctx, t, dir)
	wordcount(ctx, t, c)
	text := []byte("to be or not to be")
	if _, err := c.Put(ctx, "books/one.txt", int64(len(text)), reader(text)); err != nil {
		t.Fatal(err)
	}
	call := client.Invocation{Function: "wordcount", Inputs: []string{"books/one.txt"}}
	id, err := c.InvokeAsync(ctx, call)
	if err != nil {
		t.Fatal(err)
	}
	before := finished(ctx, t, c, id)
	// The scheduler that leads has counted it for its function: the last phase is the run.
	metricsTell(ctx, t, "http://"+cl.Leader("edge").Addr+"/v1", map[string]float64{
		"rubato_function_phase_seconds_total": 1e-9,
	})
	down(t, cl)

	cl, c = up(ctx, t, dir)
	fns, err := c.Functions(ctx)
	if err != nil || len(fns) != 1 || fns[0].Name != "wordcount" || fns[0].Version != 1 {
		t.Fatalf("functions after the restart: %+v, %v", fns, err)
	}
	objs, err := c.Objects(ctx, "", 10)
	if err != nil || len(objs) != 1 || objs[0].Key != "books/one.txt" {
		t.Fatalf("objects after the restart: %+v, %v", objs, err)
	}
	// Another path than an object's is not taken for it: not even by a client that follows where it is sent.
	req, err := http.NewRequestWithContext(ctx, http.MethodDelete, "http://"+cl.Leader("edge").Addr+
		"/v1/objects/books//one.txt", nil)
	if err != nil {
		t.Fatal(err)
	}
	unclean, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	if unclean.Body.Close(); unclean.StatusCode != http.StatusBadRequest {
		t.Errorf("an unclean path is answered by %s", unclean.Status)
	}
	res, err := c.Invoke(ctx, call)
	if err != nil || !strings.Contains(string(res.Body), `"total":6`) {
		t.Fatalf("call after the restart: %+v, %v", res, err)
	}
	if after := finished(ctx, t, c, id); after != before {
		t.Errorf("result was %s and is %s after the restart", before, after)
	}
	metricsTell(ctx, t, "http://"+cl.Leader("edge").Addr, map[string]float64{
		"rubato_zone_calls_total": 1, "rubato_zone_slots": 1, "rubato_model_samples_total": 1,
		"rubato_model_regrow_samples": 48, "rubato_zone_leader": 1,
	})
	polltest.NoError(t, "one coordinator leads", func() error { // on a busy machine, they may elect a leader again
		if sum := coordinators(t, cl); sum["rubato_global_leader"] != 1 || sum["rubato_global_revision"] < 1 {
			return fmt.Errorf("coordinators say %v", sum)
		}
		return nil
	})
	// The coordinator came back too, and goes on counting versions where it was.
	wordcount(ctx, t, c)
	if f, err := c.Function(ctx, "wordcount"); err != nil || f.Version <= 1 {
		t.Errorf("deployed again: %+v, %v", f, err)
	}
}

func TestFolderServesOneClusterAtATime(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	dir := t.TempDir()
	up(ctx, t, dir)
	_, err := daemons.Up(ctx, daemons.DefaultOptions(dir, slog.New(slog.DiscardHandler)))
	if !errors.Is(err, api.ErrUnavailable) || !strings.Contains(err.Error(), dir) {
		t.Errorf("a second cluster on the same folder: %v", err)
	}
	// Nor does a node that is started twice empty the folder of the one that runs.
	cfg := daemons.DefaultNodeConfig()
	cfg.Node.Zone, cfg.Node.Name, cfg.Node.Dir = "edge", "edge-n1", filepath.Join(dir, "nodes", "edge-n1")
	kept := filepath.Join(cfg.Node.Dir, "objects", "an-input")
	if err := os.WriteFile(kept, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := daemons.NewNode(ctx, cfg, slog.New(slog.DiscardHandler)); !errors.Is(err, api.ErrUnavailable) ||
		!strings.Contains(err.Error(), cfg.Node.Dir) {
		t.Errorf("a second node on the same folder: %v", err)
	}
	if _, err := os.Stat(kept); err != nil {
		t.Errorf("what the first one has: %v", err)
	}
}
