package zonesched

import (
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/zonesched/term"
)

// Node far does not report to the new leader. Only the keyed calls that it may have wait until it counts as lost.
func TestKeyedCallsAndASilentNode(t *testing.T) {
	running := []wire.RunningReport{{ID: "first", Function: "t/f@1", Key: "k"}}
	for name, c := range map[string]struct {
		far, near      []wire.RunningReport
		farEnded       []wire.EndedReport
		resumed, waits bool
		budgetMs       int64
	}{
		"a new key":                      {},
		"a key that runs there":          {far: running, waits: true},
		"a key that has completed there": {farEnded: []wire.EndedReport{{ID: "first", Key: "k"}}, waits: true},
		"a resumed call":                 {resumed: true, waits: true},
		"one that another node has":      {resumed: true, near: running},
		"one whose deadline passes":      {resumed: true, budgetMs: 600},
	} {
		t.Run(name, func(t *testing.T) {
			b, before := successor(t)
			hb := b.report("far", 2, 0)
			hb.Epoch, hb.Running, hb.Ended = before, c.far, c.farEnded
			b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
			b.step(&Event{Kind: EvArrive, Resumed: c.resumed, Call: &api.Invocation{
				ID: "i", Tenant: "t", Function: "f", IdemKey: "k", Keyed: &api.Keyed{Key: "k"}, BudgetMs: c.budgetMs,
			}})
			var waited time.Duration
			for call := b.z.calls["i"]; call.state == callParked && b.z.calls["i"] != nil && waited < time.Minute; {
				waited += term.ReportTimeout
				b.after(term.ReportTimeout)
				hb := b.report("near", 2, 0)
				hb.Running = c.near
				b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
				gen := call.gen
				b.step(&Event{Kind: EvTick})
				b.step(&Event{Kind: EvWake, ID: "i", Gen: gen})
			}
			if c.waits != (waited >= b.z.cfg.NodeTimeout) || waited > 2*b.z.cfg.NodeTimeout {
				t.Errorf("the call was parked for %v", waited)
			}
		})
	}
}
