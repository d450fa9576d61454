package e2e

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/sandbox/sandboxtest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// Functions that crash, panic, loop or hang give their callers typed errors within their timeout, in both runtimes. The
// node survives, and calls of other functions succeed at the same time.
func TestFunctionsThatFailHarmNobody(t *testing.T) {
	t.Parallel()
	s := newSystem(t)
	s.compilesGo = true
	s.globals(1)
	gateway := s.zone("edge", "edge", "edge-s1")
	s.node("edge", "edge-n1", 4)
	c := connect(t, "default", gateway)
	nodesUp(t, c, 1)
	wasm, err := sandboxtest.Build(t.TempDir(), sandboxtest.Guest, sandboxtest.Command)
	if err != nil {
		t.Fatal(err)
	}
	const timeout = 1500 * time.Millisecond
	deployNoop(t, gateway)
	rubato(t, gateway, "deploy", "bad-process", guest(t), "--memory", "64", "--run-timeout", timeout.String())
	rubato(t, gateway, "deploy", "bad-wasm", wasm, "--memory", "64", "--run-timeout", timeout.String())
	for _, f := range []string{"noop", "bad-process", "bad-wasm"} {
		polltest.NoError(t, f+" runs", func() error {
			_, err := c.Invoke(context.Background(), client.Invocation{Function: f, Payload: []byte(`"echo"`)})
			return err
		})
	}
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	var good atomic.Int64
	for range 2 {
		wg.Go(func() {
			tick := time.NewTicker(10 * time.Millisecond)
			defer tick.Stop()
			for ctx.Err() == nil {
				<-tick.C
				if _, err := c.Invoke(context.Background(), client.Invocation{Function: "noop"}); err != nil {
					t.Errorf("a call of another function: %v", err)
					return
				}
				good.Add(1)
			}
		})
	}
	for _, f := range []string{"bad-process", "bad-wasm"} {
		for payload, status := range map[string]int{
			`"crash"`: http.StatusBadGateway, `"panic:x"`: http.StatusBadGateway, `"fail:y"`: http.StatusBadGateway,
			`"spin"`: http.StatusGatewayTimeout, `"sleep"`: http.StatusGatewayTimeout,
		} {
			before, began := good.Load(), time.Now()
			_, err := c.Invoke(context.Background(), client.Invocation{Function: f, Payload: []byte(payload)})
			var e *client.Error
			if !errors.As(err, &e) || e.Status != status {
				t.Errorf("%s %s: %v, want status %d", f, payload, err, status)
			}
			if took := time.Since(began); took > 20*time.Second { // the longest that an execution may take by default is 30 s
				t.Errorf("%s %s took %v, with a timeout of %v", f, payload, took, timeout)
			}
			if status == http.StatusGatewayTimeout && good.Load() == before {
				t.Errorf("%s %s: no other call was answered at the same time", f, payload)
			}
		}
		polltest.NoError(t, f+" runs again", func() error {
			_, err := c.Invoke(context.Background(), client.Invocation{Function: f, Payload: []byte(`"echo"`)})
			return err
		})
	}
	cancel()
	wg.Wait()
	var nodes []zoneview.Node
	if err := c.Look(context.Background(), "nodes", &nodes); err != nil {
		t.Fatal(err)
	}
	if len(nodes) != 1 || !nodes[0].Live {
		t.Errorf("nodes afterwards: %+v", nodes)
	}
	select {
	case <-s.procs["edge-n1"].done:
		t.Error("the node's process ended")
	default:
	}
	t.Logf("%d calls of the other function were answered", good.Load())
}
