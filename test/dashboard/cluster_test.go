//go:build integration

// Package dashboard tests the page that shows the cluster: in a real browser, on a real cluster that runs functions. It
// also takes the pictures of the documentation.
package dashboard

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-lambda-go/lambda"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/examples/functions"
	"github.com/rubato-faas/rubato/internal/cli/doctor"
	"github.com/rubato-faas/rubato/internal/daemons"
	"github.com/rubato-faas/rubato/internal/dashboard"
	"github.com/rubato-faas/rubato/internal/testkit/browsertest"
	"github.com/rubato-faas/rubato/internal/testkit/clustertest"
)

// evil is the error of a function that wants to be markup.
const evil = `<img src=x onerror="document.title='owned'">`

func TestMain(m *testing.M) {
	functions.Serve(os.Args[1:]) // the nodes are in this process, so it is the program that runs the functions
	handlers := map[string]any{
		"evil": func() error { return errors.New(evil) }, "flaky": flaky, "uneven": uneven, "front": front,
		"panics": func() { panic(`no "stock"`) },
		"empty":  func() (any, error) { return map[string]int{"statusCode": 404}, nil },
	}
	if len(os.Args) > 1 && handlers[os.Args[1]] != nil {
		lambda.Start(handlers[os.Args[1]])
	}
	os.Exit(browsertest.Main(m))
}

// world is a cluster at work, with its dashboard.
type world struct {
	*daemons.Cluster
	client *client.Client
	url    string // of the dashboard, with the key
}

func start(t *testing.T, change func(*daemons.Options)) *world {
	t.Helper()
	o := daemons.DefaultOptions(t.TempDir(), slog.New(slog.DiscardHandler))
	o.Zone.Gateway.Auth = "off"
	o.Node.Node.Node.Slots = 2
	change(&o)
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	cl, err := daemons.Up(ctx, o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := cl.Down(); err != nil {
			t.Error(err)
		}
	})
	if err := clustertest.WaitForURLs(ctx, o.Nodes, cl.GatewayURLs()); err != nil {
		t.Fatal(err)
	}
	c, err := client.New(cl.GatewayURLs())
	if err != nil {
		t.Fatal(err)
	}
	d, err := dashboard.Listen(ctx, "127.0.0.1:0", dashboard.Deps{
		Cluster: c, Servers: cl.GatewayURLs(), Log: o.Log,
		Diagnose: func(ctx context.Context) any { return doctor.Run(ctx, &doctor.Options{Gateways: cl.GatewayURLs()}) },
	})
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan error, 1)
	serving, stop := context.WithCancel(context.WithoutCancel(t.Context()))
	go func() { served <- d.Serve(serving) }()
	t.Cleanup(func() {
		stop()
		<-served //nolint:errcheck // requests that were cut off are no fault
	})
	return &world{Cluster: cl, client: c, url: d.URL()}
}

// deploy deploys an artifact that this program runs.
func (w *world) deploy(t *testing.T, name string, artifact []byte, startMs string, calls ...string) {
	t.Helper()
	sum := sha256.Sum256(artifact)
	digest := hex.EncodeToString(sum[:])
	err := w.client.PutArtifact(t.Context(), digest, int64(len(artifact)), func() (io.Reader, error) {
		return bytes.NewReader(artifact), nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := w.client.Deploy(t.Context(), client.Function{
		Name: name, Runtime: api.RuntimeProcess, Artifact: digest, MemoryMB: 128, TimeoutMs: 20_000,
		Env: map[string]string{"START_MS": startMs}, Calls: calls,
	}, ""); err != nil {
		t.Fatal(err)
	}
}

// job is a function whose calls arrive at random.
type job struct {
	name    string
	startMs string // how long a sandbox takes to start
	payload string
	every   time.Duration // mean time between calls
	program string        // a handler of TestMain; by default the example "sleep"
}

// work deploys the functions of the jobs, and calls them until the test ends or stop is called.
func (w *world) work(t *testing.T, jobs []job) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var all sync.WaitGroup
	for _, j := range jobs {
		artifact := functions.Spec{Name: "sleep"}.Script()
		if j.program != "" {
			artifact = []byte("#!/proc/self/exe " + j.program + "\n")
		}
		w.deploy(t, j.name, artifact, j.startMs)
		all.Go(func() {
			for {
				select {
				case <-time.After(time.Duration(rand.ExpFloat64() * float64(j.every))):
					all.Go(func() {
						_, _ = w.client.Invoke(ctx, client.Invocation{Function: j.name, Payload: []byte(j.payload)}) // the page shows errors
					})
				case <-ctx.Done():
					return
				}
			}
		})
	}
	stop = sync.OnceFunc(func() {
		cancel()
		all.Wait()
	})
	t.Cleanup(stop)
	return stop
}

// view returns the address of a view, and the script that gives the page its key.
func (w *world) view(name string) (url, key string) {
	base, key, _ := strings.Cut(w.url, "#key=")
	return base + "#" + name, "sessionStorage.setItem('rubato-key', '" + key + "')"
}

// helpers are for the scripts of tests.
const helpers = `
	const text = () => document.querySelector("main").innerText;
	const open = view => { location.hash = view; };
	const press = (element, key) => element.dispatchEvent(new KeyboardEvent("keydown", {key, bubbles: true}));
	const click = async label => (await until(() => [...document.querySelectorAll("a, button")]
		.find(e => e.checkVisibility() && label.test(e.innerText)))).click();`

// open opens a view, and returns a function that runs a script there. The test fails if the page reports errors.
func (w *world) open(t *testing.T, view string) (see func(what, script string) string) {
	t.Helper()
	page := browsertest.Start(t).Open(w.view(view))
	page.SetViewport(1280, 800, "light")
	t.Cleanup(func() {
		for _, fault := range page.Errors() {
			if !strings.Contains(fault, "/api/") { // the page itself shows what the cluster rejects
				t.Errorf("the page reports: %s", fault)
			}
		}
	})
	return func(what, script string) string {
		t.Helper()
		got, err := page.Run(helpers + script)
		if err != nil {
			shown, _ := page.Run(helpers + "return text()")
			t.Fatalf("%s: %v\n%s", what, err, shown)
		}
		return got
	}
}
