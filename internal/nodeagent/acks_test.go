package nodeagent

import (
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/callid"
)

func TestFirstCopyThatArrivesAfterItsRetransmissionDoesNotRun(t *testing.T) {
	b := newBed(t, nil)
	b.run("i1", "f", func(m *wire.Run) { m.Seq, m.Retransmitted = 2, true })
	b.finish("i1", b.up("f"))
	b.step(Event{Kind: EvAck, Epoch: b.n.Epoch(), IDs: []string{"i1"}})
	if b.run("i1", "f", func(m *wire.Run) { m.Seq = 1 }); b.n.Runs("i1") {
		t.Fatal("the call runs twice")
	}
	if b.run("i1", "f", func(m *wire.Run) { m.Seq = 3 }); !b.n.Runs("i1") {
		t.Error("a later dispatch is ignored too")
	}
}

func TestHorizonCoversAcknowledgedCalls(t *testing.T) {
	const earlier, later = "01kdvdna00aaaaaaaaaaaaaaaa", "01kdvdna01aaaaaaaaaaaaaaaa"
	b := newBed(t, nil)
	horizon := func() callid.Horizon { return callid.Horizon(b.n.Heartbeat(b.now).Horizon) }
	b.step(Event{Kind: EvHello, Epoch: api.Epoch{Generation: 1, Revision: 5}})
	b.run(earlier, "f")
	b.finish(earlier, b.up("f"))
	if horizon().Covers(earlier) {
		t.Error("it covers a call that the node still reports")
	}
	b.step(Event{Kind: EvAck, Epoch: b.n.Epoch(), IDs: []string{earlier}})
	if !horizon().Covers(earlier) || horizon().Covers(later) {
		t.Errorf("the horizon is %d", horizon())
	}
}
