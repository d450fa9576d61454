package daemons_test

import (
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/daemons"
	"github.com/rubato-faas/rubato/internal/sandbox/sandboxtest"
)

// A node that counts by use keeps sandboxes of more functions than declare to fit. When all of them use what they
// declare at once, they wait for their turn, and none is killed.
func TestAllFunctionsUseWhatTheyDeclare(t *testing.T) {
	t.Parallel()
	const functions, fit, declaredMB = 12, 4, 96 // with the race detector, the init of each sandbox takes 14 MB
	ctx := t.Context()
	o := daemons.DefaultOptions(t.TempDir(), slog.New(slog.DiscardHandler))
	o.Zones, o.Nodes, o.Schedulers, o.Coordinators = o.Zones[:1], 1, 1, 1
	o.Zone.Gateway.Auth = "off"
	o.Node.Node.Node.Slots, o.Node.Node.Node.MemoryMB = functions, fit*declaredMB
	cl := startCluster(ctx, t, o)
	c, err := client.New([]string{cl.GatewayURL("edge")})
	if err != nil {
		t.Fatal(err)
	}
	file, err := sandboxtest.Build(t.TempDir(), "github.com/rubato-faas/rubato/internal/sandbox/process/testdata/steps",
		sandboxtest.Process)
	if err != nil {
		t.Fatal(err)
	}
	digest := artifact(ctx, t, c, file)
	// call returns how the sandbox was found, and whether the call has waited for a ms or more.
	call := func(i int, steps string) (start string, waited bool) {
		r, err := c.Invoke(ctx, client.Invocation{Function: fmt.Sprint("f", i), Payload: []byte(steps + " answer:1")})
		if err != nil || string(r.Body) != "1" {
			t.Errorf("function %d, %s: %+v, %v", i, steps, r, err)
			return "", false
		}
		return r.Header.Get("X-Start-Type"), !strings.Contains(r.Header.Get("Server-Timing"), "queue;dur=0.")
	}
	for i := range functions {
		if _, err := c.Deploy(ctx, client.Function{
			Name: fmt.Sprint("f", i), Runtime: api.RuntimeProcess, Artifact: digest, MemoryMB: declaredMB,
		}, ""); err != nil {
			t.Fatal(err)
		}
		call(i, "take:1")
	}
	for i := range functions {
		if start, _ := call(i, "take:1"); start != "warm" {
			t.Errorf("function %d has lost its sandbox: start %q", i, start)
		}
	}
	var wg sync.WaitGroup
	var mu sync.Mutex
	waiting := 0
	for i := range functions {
		wg.Go(func() {
			if _, waited := call(i, "take:72 compute:100"); waited {
				mu.Lock()
				waiting++
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	if waiting < functions-fit {
		t.Errorf("%d of %d functions have waited, although only %d fit", waiting, functions, fit)
	}
}
