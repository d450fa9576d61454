package bench

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/examples/functions"
	"github.com/rubato-faas/rubato/internal/artifact/pack"
	"github.com/rubato-faas/rubato/internal/base/freeport"
)

// target is what the invoke benchmark calls: a cluster with its functions, and a web server without a cluster.
type target struct {
	*processes
	o        *InvokeOptions
	gateway  string
	platform []*child // "rubato up", unless the cluster exists
	prefix   string   // of its function names, so that it replaces no existing function
	deployed []string // their URLs
	routes   []*route
	notes    []string
}

func newTarget(o *InvokeOptions) (t *target, err error) {
	t = &target{o: o, gateway: strings.TrimSuffix(o.Server, "/")}
	t.prefix = "bench-" + strings.ToLower(rand.Text()[:6]) + "-"
	t.processes, err = newProcesses(&http.Client{Transport: &http.Transport{TLSClientConfig: o.TLS}})
	return t, err
}

// close deletes the functions from an existing cluster, also after an interrupt.
func (t *target) close(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 20*time.Second)
	defer cancel()
	if t.o.Server != "" {
		for _, url := range t.deployed {
			_, failure := request(ctx, t.hc, http.MethodDelete, url, t.o.Token, nil)
			err = errors.Join(err, failure)
		}
	}
	return errors.Join(err, t.stop())
}

func (t *target) prepare(ctx context.Context) error {
	if err := t.startBare(ctx); err != nil {
		return err
	}
	if t.gateway == "" {
		up, gateway, err := t.startUp(ctx, "up")
		if err != nil {
			return err
		}
		t.gateway, t.platform = gateway, []*child{up}
		t.notes = append(t.notes, "callers, functions and all daemons of rubato up share the machine's cores")
	}
	module, _, err := artifactOf("noop", t.o.Functions)
	if err != nil {
		return err
	}
	if err := t.deploy(ctx, "wasm", module, map[string]any{"runtime": api.RuntimeWasm, "memory_mb": 32}); err != nil {
		return err
	}
	if t.o.Token == "" { // otherwise the route requires a signature
		t.notes = append(t.notes, "lambda_route: the AWS Lambda API without a signature, compared with Rubato's own route")
		if err := t.add("lambda_route", t.gateway+"/2015-03-31/functions/"+t.prefix+"wasm/invocations"); err != nil {
			return err
		}
		t.routes[len(t.routes)-1].serialOnly = true
	}
	if err := t.deployPython(ctx); err != nil || !t.o.Web {
		return err
	}
	err = t.deploy(ctx, "web", functions.WebScript(), map[string]any{"runtime": api.RuntimeProcess, "web": struct{}{}})
	if err == nil && t.o.Server == "" {
		err = t.startDaemons(ctx)
	}
	if err != nil {
		return err
	}
	return t.startProxies(ctx)
}

// add adds a route. The CPU time of the platform's processes counts for its calls.
func (t *target) add(name, url string, platform ...*child) error {
	r, err := http.NewRequest(http.MethodPost, url, nil)
	if err != nil {
		return err
	}
	if t.o.Token != "" && strings.HasPrefix(url, t.gateway+"/") {
		r.Header.Set("Authorization", "Bearer "+t.o.Token)
	}
	t.routes = append(t.routes, &route{name: name, request: r, platform: platform})
	return nil
}

// startBare starts the web server without a cluster.
func (t *target) startBare(ctx context.Context) error {
	port, err := freeport.Port()
	if err != nil {
		return err
	}
	x, err := t.start("bare_server", []string{"PORT=" + strconv.Itoa(port)}, functions.WebArgs()...)
	if err != nil {
		return err
	}
	url := fmt.Sprintf("http://127.0.0.1:%d/", port)
	return errors.Join(x.await(ctx, startTimeout, func() error { return get(ctx, t.hc, url) }), t.add(x.name, url))
}

func (t *target) deployPython(ctx context.Context) error {
	if _, err := exec.LookPath("python3"); err != nil && t.o.Server == "" {
		t.notes = append(t.notes, "python: not measured, because python3 is not installed")
		return nil
	}
	file := filepath.Join(t.dir, "app.py")
	if err := os.WriteFile(file, []byte("def handler(event, context): return None\n"), 0o644); err != nil {
		return err
	}
	a, err := pack.Open(file, "", "")
	if err != nil {
		return err
	}
	err = t.deploy(ctx, "python", a.Content, map[string]any{
		"runtime": api.RuntimeProcess, "package": api.PackageZip, "interpreter": a.Interpreter, "handler": a.Handler,
	})
	if err != nil && t.o.Server != "" { // most likely no node has Python
		t.notes, err = append(t.notes, fmt.Sprintf("python: not measured: %v", err)), nil
	}
	return err
}

// deploy deploys a function, and adds its route.
func (t *target) deploy(ctx context.Context, kind string, artifact []byte, spec map[string]any) error {
	name := t.prefix + kind
	if err := deploy(ctx, t.hc, t.gateway, t.o.Token, name, artifact, spec); err != nil {
		return err
	}
	url := t.gateway + "/v1/functions/" + name
	if t.deployed = append(t.deployed, url); spec["web"] != nil {
		return t.add(kind, t.gateway+"/function/"+name+"/", t.platform...)
	}
	return t.add(kind, url+"/invoke")
}
