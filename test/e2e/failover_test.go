package e2e

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/testkit/clustertest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/internal/testkit/soaktest"
	"github.com/rubato-faas/rubato/zonesched/admin"
)

// The leader of a zone is killed while nodes run its calls. Asynchronous calls, and calls with an idempotency key whose
// gateway survives, are answered. None runs twice.
func TestLeaderKilledOverLongCalls(t *testing.T) {
	soaktest.Only(t, "TestLeaderKilledUnderLoad and TestIntegrationLeadersKilled do it with shorter calls")
	t.Parallel()
	s := newSystem(t)
	s.globals(1)
	a := s.zone("edge", "edge", "edge-s1")
	ca := connect(t, "default", a)
	s.node("edge", "edge-n1", 4)
	s.node("edge", "edge-n2", 4)
	nodesUp(t, ca, 2)
	cb := connect(t, "default", s.zone("edge", "edge", "edge-s2"))
	nodesUp(t, cb, 2)
	rubato(t, a, "deploy", "sleeper", guest(t), "--memory", "64")
	defer clustertest.WantNoLeaks(t, cb, "g1")
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()
	polltest.NoError(t, "known at the standby", func() error {
		_, err := cb.Invoke(ctx, client.Invocation{Function: "sleeper", Payload: []byte(`"echo"`)})
		return err
	})

	call := func(d time.Duration) client.Invocation {
		return client.Invocation{Function: "sleeper", Payload: fmt.Appendf(nil, "%q", "sleep:"+d.String())}
	}
	var accepted []string
	// two of them end just after the zone has its next leader
	for _, d := range []time.Duration{time.Second, time.Second, 10 * time.Second, 10 * time.Second} {
		id, err := ca.InvokeAsync(ctx, call(d))
		if err != nil {
			t.Fatal(err)
		}
		accepted = append(accepted, id)
	}
	keyed := make(chan error, 2)
	for i := range cap(keyed) {
		go func() {
			c := call(6 * time.Second)
			c.IdempotencyKey = fmt.Sprint("k", i)
			_, err := cb.Invoke(ctx, c)
			keyed <- err
		}()
	}
	all := len(accepted) + cap(keyed)
	polltest.NoError(t, "all sent to nodes", func() error {
		var z admin.ZoneView
		if err := ca.Look(ctx, "zone", &z); err != nil {
			return err
		}
		if n := int(z.Counters.Accepted) - 1; n != all || z.Load.Queued > 0 { // one call was made before
			return fmt.Errorf("%d accepted, %d wait", n, z.Load.Queued)
		}
		return nil
	})
	s.procs["edge-s1"].kill()
	for range cap(keyed) {
		if err := <-keyed; err != nil {
			t.Errorf("a call with a key: %v", err)
		}
	}
	for _, id := range accepted {
		polltest.NoError(t, id+" ended", func() error {
			st, err := cb.Result(ctx, id)
			if err == nil && (st.State != "done" || st.Code != "") {
				err = fmt.Errorf("%+v", st)
			}
			return err
		})
	}
	var lines []wire.LogLine
	if err := cb.Look(ctx, "functions/sleeper/logs?last=100", &lines); err != nil {
		t.Fatal(err)
	}
	ran := map[string]int{}
	for i := range lines {
		ran[lines[i].ID]++
	}
	if len(lines) != all || len(ran) != all { // "echo" writes no line
		t.Errorf("%d executions of %d calls, want %d of each: %v", len(lines), len(ran), all, lines)
	}
}
