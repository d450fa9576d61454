package zonesched

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// withSetup predicts like times, and says which part is setup. The node cold has another run time.
type withSetup struct{ coldRunMs float64 }

func (withSetup) Version() uint64                    { return 7 }
func (withSetup) RunMs(*api.Request, []float64) bool { return false }

func (p withSetup) Estimate(r *api.Request, cands []api.Candidate, out []api.Estimate) {
	times{1.5}.Estimate(r, cands, out)
	for i := range cands {
		out[i].SetupMs = out[i].MedianMs() - 10
		if cands[i].Node == "cold" {
			out[i].Mu = math.Log(out[i].SetupMs + p.coldRunMs)
		}
	}
}

// Each download takes 100 ms, and a start 950 ms. Calls are too rare for the rule faster-node.
func TestAvoidableDownloadsPayForAPrewarm(t *testing.T) {
	input := api.Object{Key: "t/x", Bytes: 1 << 20}
	hasInput := func(hb *wire.Heartbeat) { hb.Objects = []api.Object{input} }
	isSmall := func(hb *wire.Heartbeat) {
		hasInput(hb)
		hb.MemMB = 150
	}
	for name, c := range map[string]struct {
		policy             string
		warmIsFull         bool
		cold               func(*wire.Heartbeat)
		coldRunMs, firstMs float64
		wantAtCall         int // 0: never
	}{
		"it has the input":         {"rubato", false, hasInput, 10, 0, 10},
		"it has capacity":          {"rubato", true, func(*wire.Heartbeat) {}, 10, 0, 10},
		"it would download too":    {"rubato", false, func(*wire.Heartbeat) {}, 10, 0, 0},
		"it would be left full":    {"rubato", false, isSmall, 10, 0, 0},
		"another policy is in use": {"cidre", false, hasInput, 10, 0, 0},
		"it runs slowly":           {"rubato", false, hasInput, 200, 0, 0},
		"first calls are slow":     {"rubato", false, hasInput, 10, 200, 0},
	} {
		b := newBed(t, func(cfg *Config) { cfg.Policy = c.policy })
		b.step(&Event{Kind: EvPredictor, Predictor: withSetup{c.coldRunMs}})
		b.z.fleet.fns["t/f"].coldMs.add(950)
		b.z.fleet.fns["t/f"].firstCalls.extraMs = c.firstMs
		prewarmedAt := 0
		for call := 1; call <= 30 && prewarmedAt == 0; call++ {
			b.after(time.Minute)
			warm, cold := b.report("warm", 4, 1), b.report("cold", 4, 0)
			warm.LinkMbps, cold.LinkMbps = 84, 84
			warm.SeenSeq = uint64(call - 1)
			if c.warmIsFull {
				warm.CacheMax = 1
			}
			c.cold(cold)
			b.step(&Event{Kind: EvHeartbeat, Heartbeat: warm})
			b.step(&Event{Kind: EvHeartbeat, Heartbeat: cold})
			id := fmt.Sprint("c", call)
			for _, a := range b.invoke(id, "f", func(inv *api.Invocation) { inv.Inputs = []api.Object{input} }) {
				if a.Kind == ActRun && a.Run.Prewarm && a.Node == "cold" {
					prewarmedAt = call
				}
			}
			b.ran(id, "warm")
			b.done(id, "warm")
		}
		if prewarmedAt != c.wantAtCall {
			t.Errorf("%s: a prewarm at call %d, want %d", name, prewarmedAt, c.wantAtCall)
		}
	}
}
