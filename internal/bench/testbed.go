package bench

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/examples/functions"
	"github.com/rubato-faas/rubato/internal/daemons"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/nodeagent"
)

// Testbed runs a workload on live clusters, each of which is built like that of `rubato up` and starts empty.
type Testbed struct {
	Loads []*Load
	// Functions is the directory with the built example functions. If it is empty, this program serves them
	// (functions.Serve).
	Functions string
	Log       *slog.Logger
}

// maxIdleConns is the number of connections that a Client keeps to each gateway. It is above the number of callers.
const maxIdleConns = 1024

// newHTTPClient returns a client that closes an idle connection before a gateway does, at 60 s. Otherwise a call at
// that moment would be lost.
func newHTTPClient() *http.Client {
	transport := &http.Transport{MaxIdleConnsPerHost: maxIdleConns, IdleConnTimeout: 50 * time.Second}
	return &http.Client{Transport: transport}
}

// Run starts a cluster with the options that configure sets, deploys the workload, calls use, and stops the cluster.
// Unless configure switches authentication off, each tenant gets an operator's token.
func (t *Testbed) Run(ctx context.Context, configure func(*daemons.Options), use func(*Client) error) (err error) {
	dir, err := os.MkdirTemp("", "rubato-bench-*")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	opts := daemons.DefaultOptions(dir, t.Log)
	auth := &opts.Zone.Gateway
	auth.Auth = "on"
	configure(&opts)
	hc := newHTTPClient()
	c := &Client{hc: hc, tokens: map[string]string{}}
	for _, l := range t.Loads {
		if auth.Auth == "on" && c.tokens[l.Tenant] == "" {
			c.tokens[l.Tenant] = rand.Text()
			auth.Tokens = append(auth.Tokens, gateway.Token{Token: c.tokens[l.Tenant], Tenant: l.Tenant, Operator: true})
		}
	}
	cl, err := daemons.Up(ctx, opts)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, cl.Down()) }()
	defer c.hc.CloseIdleConnections()
	for _, z := range opts.Zones {
		c.gateways = append(c.gateways, cl.GatewayURL(z.Name))
	}
	if err := c.deployAll(ctx, t.Loads, t.Functions); err != nil {
		return err
	}
	return use(c)
}

// Measure is Client.Replay that also returns the host's CPU time meanwhile, and logs the calls that failed.
func (t *Testbed) Measure(ctx context.Context, c *Client, policy string, arr []Arrival,
	progress func(done int)) ([]Call, HostCPU, error) {
	before := ReadCPU()
	calls := c.Replay(ctx, arr, progress)
	used := before.Since()
	if ctx.Err() != nil {
		return nil, used, context.Cause(ctx)
	}
	for i := range calls {
		if x := &calls[i]; !x.OK {
			t.Log.Warn("call failed", "policy", policy, "function", x.Arrival.Load.Function, "status", x.Status, "body",
				x.Body)
		}
	}
	return calls, used, nil
}

// SizeNode gives a node memory for one sandbox of each function, and a cache for some of the objects.
func (t *Testbed) SizeNode(n *nodeagent.Config, slots int, linkMbps float64) {
	n.Slots, n.LinkMbps, n.CacheBytes, n.MemoryMB = slots, linkMbps, 48<<20, 0
	for _, l := range t.Loads {
		n.MemoryMB += l.MemoryMB
	}
}

// pollInterval is the time between two requests that wait for a change in a cluster.
const pollInterval = 20 * time.Millisecond

// deployAll uploads objects and artifacts, and deploys the functions. When it returns, all zones know them.
func (c *Client) deployAll(ctx context.Context, loads []*Load, dir string) (err error) {
	uploaded := map[[2]string]bool{} // by tenant and digest
	for _, l := range loads {
		art, rt := l.Artifact, api.RuntimeProcess
		if art == nil {
			if art, rt, err = artifactOf(l.Example, dir); err != nil {
				return err
			}
		}
		ctx, url, token := c.as(ctx, l.Tenant), c.gateways[0], c.tokens[l.Tenant]
		settings := map[string]any{
			"runtime": rt, "memory_mb": l.MemoryMB, "objective_deadline_ms": l.Deadline.Milliseconds(), "env": l.Env,
		}
		maps.Copy(settings, l.Settings)
		art = append(art, l.Suffix...)
		digest := api.SHA256(art)
		if key := [2]string{l.Tenant, digest}; !uploaded[key] {
			if _, err := request(ctx, c.hc, http.MethodPut, url+"/v1/artifacts/"+digest, token, art); err != nil {
				return err
			}
			uploaded[key] = true
		}
		if err := putFunction(ctx, c.hc, url, token, l.Function, digest, settings); err != nil {
			return err
		}
		for _, o := range l.Objects {
			if _, err := request(ctx, c.hc, http.MethodPut, url+"/v1/objects/"+o.Key, token, o.Data); err != nil {
				return err
			}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for zone, url := range c.gateways {
		for _, l := range loads {
			known := func() error { return c.get(ctx, zone, l.Tenant, "/v1/functions/"+l.Function, nil) }
			for err := known(); err != nil; err = known() {
				if Pause(ctx, pollInterval) != nil {
					return fmt.Errorf("function %s has not reached %s: %w", l.Function, url, err)
				}
			}
		}
	}
	return nil
}

// artifactOf returns an example function from dir, or from this program if dir is empty.
func artifactOf(example, dir string) ([]byte, api.Runtime, error) {
	if example == "" {
		if art, err := os.ReadFile(filepath.Join(dir, "standin")); dir != "" && err == nil { // older builds lack it
			return art, api.RuntimeProcess, nil
		}
		return functions.StandInScript(), api.RuntimeProcess, nil
	}
	s, err := functions.Find(example)
	if err != nil {
		return nil, "", err
	}
	return s.Artifact(dir)
}

// writeArtifact writes an example function to a file.
func writeArtifact(file, example, dir string) error {
	art, _, err := artifactOf(example, dir)
	if err != nil {
		return err
	}
	return os.WriteFile(file, art, 0o600)
}

// deploy uploads an artifact, and deploys a function of it with these settings.
func deploy(ctx context.Context, hc *http.Client, gateway, token, name string, artifact []byte,
	settings map[string]any) error {
	digest := api.SHA256(artifact)
	if _, err := request(ctx, hc, http.MethodPut, gateway+"/v1/artifacts/"+digest, token, artifact); err != nil {
		return err
	}
	return putFunction(ctx, hc, gateway, token, name, digest, settings)
}

// putFunction deploys a function of an artifact that is uploaded.
func putFunction(ctx context.Context, hc *http.Client, gateway, token, name, digest string,
	settings map[string]any) error {
	settings["artifact"] = digest
	if settings["timeout_ms"] == nil {
		// The first call may wait long until its module is compiled. So only the caller's timeout counts.
		settings["timeout_ms"] = callTimeout.Milliseconds()
	}
	spec, err := json.Marshal(settings)
	if err != nil {
		return err
	}
	_, err = request(ctx, hc, http.MethodPut, gateway+"/v1/functions/"+name, token, spec)
	return err
}

// Flush empties the nodes of the first zone, and returns once they are empty. A flush spares what is in use, so it is
// repeated every second.
func (c *Client) Flush(ctx context.Context, tenant string) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	holds := func(n zoneview.Node) bool { return n.Objects > 0 || n.MemUsedMB > 0 }
	var flushedAt time.Time
	for {
		if time.Since(flushedAt) >= time.Second {
			if _, err := request(ctx, c.hc, http.MethodPost, c.gateways[0]+"/v1/flush", c.tokens[tenant], nil); err != nil {
				return err
			}
			flushedAt = time.Now()
		}
		var nodes []zoneview.Node
		err := c.get(ctx, 0, tenant, "/v1/nodes", &nodes)
		if err != nil || len(nodes) > 0 && !slices.ContainsFunc(nodes, holds) {
			return err
		}
		if err := Pause(ctx, pollInterval); err != nil {
			return fmt.Errorf("nodes are not empty after a flush: %w", err)
		}
	}
}
