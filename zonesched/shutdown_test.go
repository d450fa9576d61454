package zonesched

import (
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// crossShutdown sends the call "i" to the node "a", and returns a report of a shutdown that has not seen it.
func crossShutdown(t *testing.T) (*bed, *wire.Heartbeat) {
	b := newBed(t, nil)
	b.node("a", 2, 2)
	b.invoke("i", "f")
	b.ran("i", "a")
	b.node("b", 2, 2)
	hb := b.report("a", 2, 2)
	hb.Draining, hb.ShuttingDown = true, true
	return b, hb
}

func TestDispatchThatCrossesAShutdownRunsElsewhere(t *testing.T) {
	for _, nodeRejects := range []bool{false, true} {
		b, hb := crossShutdown(t)
		b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
		b.ran("i", "b")
		if nodeRejects {
			b.done("i", "a", func(c *wire.Completion) { c.Outcome, c.Code = api.OutcomeRefused, api.CodeUnavailable })
			b.ran("i", "")
		}
		b.done("i", "b", func(c *wire.Completion) { c.Attempt = 1 })
		b.responded("i", api.CodeOK)
		b.silence(2 * b.z.cfg.NodeTimeout)
		if !b.z.fleet.byName["a"].health.left {
			t.Error("the node counts as lost")
		}
	}
}

func TestDispatchThatMayRunIsNotRequeuedAtAShutdown(t *testing.T) {
	for name, change := range map[string]func(*bed, *wire.Heartbeat){
		"an operator's drain": func(_ *bed, hb *wire.Heartbeat) { hb.ShuttingDown = false },
		"seen":                func(_ *bed, hb *wire.Heartbeat) { hb.SeenSeq = 1 },
		"another boot":        func(_ *bed, hb *wire.Heartbeat) { hb.Boot++ },
		"another epoch":       func(_ *bed, hb *wire.Heartbeat) { hb.Epoch.Revision-- },
		"an earlier attempt runs": func(_ *bed, hb *wire.Heartbeat) {
			hb.Running = []wire.RunningReport{{ID: "i", Function: "t/f@1"}}
		},
		"retransmitted": func(b *bed, hb *wire.Heartbeat) {
			b.after(seenTimeout + TickInterval)
			b.node("a", 2, 2)
			b.ran("i", "a")
			hb.SeenSeq = 1
		},
	} {
		t.Run(name, func(t *testing.T) {
			b, hb := crossShutdown(t)
			change(b, hb)
			b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
			b.ran("i", "")
		})
	}
}
