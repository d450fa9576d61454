package zonesched

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// meanStart predicts as the learner does: a run of 10 ms, and for all nodes the same start, from the samples.
type meanStart struct {
	times
	initMs ewma
}

func (p *meanStart) Estimate(_ *api.Request, cands []api.Candidate, out []api.Estimate) {
	for i := range cands {
		out[i] = api.Estimate{Mu: math.Log(10 + p.initMs.v), Sigma: .1, UpperMs: 1e4, Source: api.SourceForest}
	}
}

// mixedZone has the node "gvisor", where a start takes 900 ms, and "native", where it takes 100.
type mixedZone struct {
	*bed
	predictor meanStart
	calls     int
}

func newMixedZone(t *testing.T) *mixedZone {
	z := &mixedZone{bed: newBed(t, nil), predictor: meanStart{initMs: ewma{w: .2, v: 100}}}
	z.step(&Event{Kind: EvPredictor, Predictor: &z.predictor})
	return z
}

// coldCall runs a call while only these nodes take any. It returns where it ran, and the predicted time.
func (z *mixedZone) coldCall(nodes ...string) (node string, predictedMs float64) {
	z.t.Helper()
	z.after(time.Second)
	for _, name := range []string{"gvisor", "native"} {
		hb := z.report(name, 4, 0)
		hb.GVisor, hb.Draining, hb.SeenSeq = name == "gvisor", len(nodes) == 1 && nodes[0] != name, math.MaxUint32
		z.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
	}
	z.calls++
	id := fmt.Sprint("i", z.calls)
	run := find(z.invoke(id, "f"), ActRun, id)
	if run == nil {
		z.t.Fatalf("%s was not dispatched: %s", id, text(z.acts))
	}
	node, echo := run.Node, run.Run.Echo
	tookMs := map[string]float64{"gvisor": 900, "native": 100}[node]
	s := find(z.done(id, node, func(c *wire.Completion) {
		c.Start, c.InitMs, c.InitCPUMs, c.Echo, c.Sandboxes, c.MemUsedMB = api.SandboxPrepared, tookMs, tookMs, echo, nil, 0
	}), ActSample, "").Sample
	z.predictor.initMs.add(s.InitMs - s.StalledMs)
	return node, math.Exp(echo.Mu)
}

func TestFirstStartAvoidsGVisor(t *testing.T) {
	for _, first := range []string{"", "gvisor", "native"} {
		z := newMixedZone(t)
		if first != "" {
			z.coldCall(first)
		}
		for range 5 {
			if node, _ := z.coldCall("gvisor", "native"); node != "native" {
				t.Fatalf("after a start on %q, a cold call ran on %s", first, node)
			}
		}
	}
}

func TestStartsArePredictedWithAndWithoutGVisor(t *testing.T) {
	for _, nodes := range [][]string{{"gvisor"}, {"gvisor", "native"}} {
		z := newMixedZone(t)
		for range 20 {
			for _, node := range nodes {
				z.coldCall(node)
			}
		}
		for _, node := range nodes {
			want := map[string]float64{"gvisor": 910, "native": 110}[node]
			if _, got := z.coldCall(node); math.Abs(got-want) > want/20 {
				t.Errorf("with calls on %v: predicted %.0f ms on %s, want %.0f", nodes, got, node, want)
			}
		}
	}
}
