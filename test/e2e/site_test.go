package e2e

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/freeport"
	"github.com/rubato-faas/rubato/internal/testkit/clustertest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/internal/testkit/progtest"
)

// siteUp starts `rubato up` with a zone at the hub and one at a site, each with a single slot.
func siteUp(t *testing.T) (hub, site string) {
	t.Helper()
	port, next := 0, -1
	for next != port+1 { // the site's gateway gets the next port
		port = next
		var err error
		if next, err = freeport.Port(); err != nil {
			t.Fatal(err)
		}
	}
	at := func(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }
	out := &buffer{}
	cmd := exec.Command(progtest.Rubato(t), "up", "--sites", "1", "--zones", "1", "--nodes", "1", "--slots", "1",
		"--schedulers", "1", "--listen", at(port), "--data", t.TempDir())
	cmd.Stdout, cmd.Stderr = out, out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Signal(os.Interrupt)
		if err := cmd.Wait(); err != nil || t.Failed() {
			t.Errorf("rubato up: %v\n%s", err, tail(out.String(), 4000))
		}
	})
	polltest.NoError(t, "started", func() error {
		if !strings.Contains(out.String(), "site site1") {
			return fmt.Errorf("its output: %s", out)
		}
		return nil
	})
	clustertest.AwaitReady(t, 1, connect(t, "default", at(port)), connect(t, "default", at(port+1)))
	return at(port), at(port + 1)
}

// A full site gives calls to the hub, with their inputs and payloads, and gets large results back. When it has room,
// calls run there again.
func TestFullSiteForwards(t *testing.T) {
	t.Parallel()
	hub, site := siteUp(t)
	here := connect(t, "default", site)
	rubato(t, hub, "deploy", "guest", guest(t), "--memory", "64", "--anywhere=false")
	input := filepath.Join(t.TempDir(), "input")
	if err := os.WriteFile(input, bytes.Repeat([]byte("z"), 300_000), 0o600); err != nil {
		t.Fatal(err)
	}
	rubato(t, site, "put", "a/input", input)
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()
	padding := strings.Repeat(" ", 300_000) // makes the payload too large for a message
	read := client.Invocation{Function: "guest", Payload: []byte(`"read"` + padding), Inputs: []string{"a/input"}}
	call := func(in client.Invocation, zone string) error {
		res, err := here.Invoke(ctx, in)
		if err != nil {
			return err
		}
		if got, want := string(res.Body), `"00-input=`+strings.Repeat("z", 300_000)+`"`; got != want {
			t.Fatalf("its result has %d bytes and begins with %.30s", len(got), got)
		}
		if got := res.Header.Get("X-Zone"); got != zone {
			return fmt.Errorf("it ran in zone %s", got)
		}
		return nil
	}
	polltest.NoError(t, "running at the site", func() error { return call(read, "site1") })
	busy, free := context.WithCancel(ctx)
	defer free()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for busy.Err() == nil { // on a slow machine, a call can fail with its leader
			_, _ = here.Invoke(busy, client.Invocation{Function: "guest", Payload: []byte(`"sleep:1m"`)})
		}
	}()
	// A call that took the slot first would send the long one to the hub, and the site would stay empty.
	polltest.NoError(t, "full", func() error {
		var nodes []zoneview.Node
		if err := here.Look(ctx, "nodes", &nodes); err != nil || len(nodes) != 1 || nodes[0].Running == 0 {
			return fmt.Errorf("the site's nodes are %+v: %v", nodes, err)
		}
		return nil
	})
	polltest.NoError(t, "running at the hub", func() error { return call(read, "edge") })
	free()
	<-ended
	polltest.NoError(t, "running at the site again", func() error { return call(read, "site1") })
}

// A function that is pinned to a site runs only there. If its zone is out of reach, the error says so.
func TestPinnedFunctionRunsOnlyInItsZone(t *testing.T) {
	t.Parallel()
	hub, site := siteUp(t)
	here := connect(t, "default", site)
	rubato(t, hub, "deploy", "guest", guest(t), "--memory", "64", "--only-zone", "site1")
	ctx, there := t.Context(), connect(t, "default", hub)
	call := client.Invocation{Function: "guest", Payload: []byte(`"sleep:1ms"`), Affinity: "customer"}
	for _, c := range []*client.Client{here, there} {
		polltest.NoError(t, "called", func() error {
			res, err := c.Invoke(ctx, call)
			if err == nil && res.Header.Get("X-Zone") != "site1" {
				t.Fatalf("it ran in zone %s", res.Header.Get("X-Zone"))
			}
			return err
		})
	}
	id, err := there.InvokeAsync(ctx, call)
	if err != nil {
		t.Fatal(err)
	}
	polltest.NoError(t, "run asynchronously", func() error {
		if s, err := there.Result(ctx, id); err != nil || s.Code != "" || s.Timing == nil || s.Timing.Zone != "site1" {
			return fmt.Errorf("%+v: %v", s, err)
		}
		return nil
	})
	rubato(t, hub, "deploy", "guest", guest(t), "--only-zone", "nowhere")
	polltest.NoError(t, "rejected", func() error {
		if _, err := there.Invoke(ctx, call); err == nil || !strings.Contains(err.Error(), "is pinned to nowhere") {
			return fmt.Errorf("got %v", err)
		}
		return nil
	})
}
