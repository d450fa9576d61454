package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/zonesched/baseline"
)

// storeWorld has one function with code of this size, and nodes with four slots.
func storeWorld(t *testing.T, nodes int, mb int64, linkMbps float64, change func(*Config, *Zone)) *World {
	t.Helper()
	group, f := nodesOf(nodes, 4), functionOf(0, 300*time.Millisecond)
	group.Core.LinkMbps, group.HideLink = linkMbps, true
	f.Spec.ArtifactBytes, f.Spec.Timeout = mb*1e6, 30*time.Second
	cfg := Config{
		Seed: 1, Zones: []Zone{zoneOf("z", "rubato", group)}, Functions: []Function{f}, Keep: true,
		Latency: 200 * time.Microsecond, Heartbeat: 500 * time.Millisecond,
	}
	cfg.Zones[0].StoreMbps = linkMbps
	change(&cfg, &cfg.Zones[0])
	w, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return w
}

// burstEnds starts 32 calls, and requires one outcome of all within a time.
func burstEnds(t *testing.T, w *World, want api.Code, within time.Duration, inputs ...api.Object) {
	t.Helper()
	for i := range 32 {
		inv := &api.Invocation{ID: fmt.Sprint("c", i), Tenant: "t", Function: "f0", Inputs: inputs}
		w.At(0, time.Second, func() { w.Invoke(0, inv) })
	}
	w.Run(time.Second + within)
	for i := range 32 {
		if r := w.Result(0, fmt.Sprint("c", i)); r == nil || r.Code != want {
			t.Fatalf("call %d: %+v; the store has sent %d bytes", i, r, w.StoreBytes(0))
		}
	}
	if err := w.Core(0).Check(); err != nil || w.Violation() != "" {
		t.Error(err, w.Violation())
	}
}

func TestBurstSurvivesASlowStore(t *testing.T) {
	for _, policy := range baseline.Names() {
		for _, peers := range []bool{false, true} {
			t.Run(fmt.Sprint(policy, "/peers=", peers), func(t *testing.T) {
				w := storeWorld(t, 8, 30, 48, func(_ *Config, z *Zone) { z.Core.Policy, z.Peers = policy, peers })
				burstEnds(t, w, api.CodeOK, 12*time.Second)
			})
		}
	}
}

func TestBurstSurvivesTheLossOfAnySource(t *testing.T) {
	for node := range 8 {
		w := storeWorld(t, 8, 30, 48, func(_ *Config, z *Zone) { z.Peers = true })
		w.At(0, 4*time.Second, func() { w.Crash(0, node) })
		burstEnds(t, w, api.CodeOK, 20*time.Second)
	}
}

func TestCallsWaitForCodeUntilTheirTimeout(t *testing.T) {
	burstEnds(t, storeWorld(t, 8, 30, 1, func(*Config, *Zone) {}), api.CodeDeadline, 31*time.Second)
}

func TestPeersSpreadALargeInput(t *testing.T) {
	w := storeWorld(t, 8, 1, 48, func(c *Config, z *Zone) {
		z.Core.Policy, z.Peers = "least-loaded", true
		c.Latency = 0 // only a node's first dispatch names the source, and NATS keeps their order
	})
	burstEnds(t, w, api.CodeOK, 15*time.Second, api.Object{Key: "t/o", Bytes: 30e6})
}

func TestPrewarmOfAThousandNodes(t *testing.T) {
	w := storeWorld(t, 1000, 200, 1000, func(c *Config, z *Zone) {
		z.StoreMbps, z.Peers, z.Nodes[0].Cores, z.Nodes[0].Core.Cores = 10_000, true, 4, 4
		c.Functions[0].Prepare, c.Functions[0].Start, c.Functions[0].ColdSpread = 8*time.Second, time.Second, 0
	})
	w.At(0, time.Second, func() { w.Prewarm(0, "t/f0", 2500) })
	timeUntil := func(want int, count func(wire.SandboxReport) int) time.Duration {
		for got := 0; got < want && w.Now() < time.Minute; {
			w.Run(w.Now() + 100*time.Millisecond)
			got = 0
			for i := range w.shards[0].fleet.nodes {
				for _, s := range w.shards[0].fleet.nodes[i].core.Heartbeat(start).Sandboxes {
					got += count(s)
				}
			}
		}
		return w.Now() - time.Second
	}
	code := timeUntil(1000, func(s wire.SandboxReport) int { return min(int(s.State), 1) })
	ready := timeUntil(2500, func(s wire.SandboxReport) int { return s.Idle })
	t.Logf("code after %v, sandboxes after %v, %d MB from the store", code, ready, w.StoreBytes(0)/1e6)
	if code > 5*time.Second || ready > 15*time.Second || w.StoreBytes(0) > 1e9 {
		t.Fail()
	}
}
