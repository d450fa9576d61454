package zonesched

import (
	"fmt"
	"math"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

// byHardware predicts 100 ms, and three times as much for the nodes with odd numbers if they are slow. The averages
// know that only if these have a class of their own.
type byHardware struct {
	times
	slow, labeled bool
}

func isOdd(node string) bool { return node[len(node)-1]%2 == 1 }

func (p byHardware) Estimate(_ *api.Request, cands []api.Candidate, out []api.Estimate) {
	for i := range cands {
		e := api.Estimate{Mu: math.Log(100), AveragesMu: math.Log(100), Sigma: 0.1, UpperMs: 500, Source: api.SourceForest}
		if p.slow && isOdd(cands[i].Node) {
			e.Mu = math.Log(300)
		}
		if p.labeled {
			e.AveragesMu = e.Mu
		}
		out[i] = e
	}
}

func TestLargeZonePricesTwoNodesFirst(t *testing.T) {
	for name, c := range map[string]struct {
		nodes, candidates int
		byHardware
		key  string
		want bool
	}{
		"equal nodes":            {nodes: 64, candidates: 32, want: true},
		"two classes":            {nodes: 64, candidates: 32, byHardware: byHardware{slow: true, labeled: true}, want: true},
		"slow nodes":             {nodes: 64, candidates: 32, byHardware: byHardware{slow: true}},
		"a key":                  {nodes: 64, candidates: 32, key: "k"},
		"small, with few priced": {nodes: 32, candidates: 16},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBed(t, func(cfg *Config) { cfg.Candidates = c.candidates })
			b.step(&Event{Kind: EvPredictor, Predictor: c.byHardware})
			for i := range c.nodes {
				hb := b.report(fmt.Sprint("n", i+1), 4, 4)
				if c.labeled {
					hb.Class = uint8(1 + i%2)
				}
				b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
			}
			const calls = 64
			few := 0
			for i := range calls {
				id := fmt.Sprint(i)
				node := find(b.invoke(id, "f", func(inv *api.Invocation) { inv.Affinity = c.key }), ActRun, id).Node
				if d, _ := b.view().Decision(id); len(d.Candidates) == fewNodes {
					few++
				}
				if c.slow && isOdd(node) {
					t.Errorf("call %d ran on the slow node %s", i, node)
				}
				b.done(id, node)
			}
			if few == calls || c.want && few < calls*3/4 || !c.want && few > 0 {
				t.Errorf("%d of %d decisions priced two nodes", few, calls)
			}
		})
	}
}

func TestCallsReturnToFastHardwareAfterABurst(t *testing.T) {
	b := newBed(t, nil)
	b.step(&Event{Kind: EvPredictor, Predictor: byHardware{slow: true, labeled: true}})
	for i := range 64 {
		hb := b.report(fmt.Sprint("n", i+1), 1, 1)
		hb.Class = uint8(1 + i%2)
		b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
	}
	b.limit(noLimit, func(f *api.Function) { f.DelayOff = true })
	for round := range 20 {
		var runs []*Action
		for i := range []int{34, 1}[round%2] {
			runs = append(runs, find(b.invoke(fmt.Sprint(round, "-", i), "f"), ActRun, ""))
		}
		if isOdd(runs[0].Node) {
			t.Errorf("round %d began on the slow node %s", round, runs[0].Node)
		}
		for _, a := range runs {
			b.done(a.ID, a.Node)
		}
	}
}
