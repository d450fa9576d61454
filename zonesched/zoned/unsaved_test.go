package zoned

import (
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/membership"
	"github.com/rubato-faas/rubato/internal/testkit/natstest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/zonesched/asyncq"
)

// unsaved returns a leader that cannot save the result of the asynchronous call i1, which has run on the worker.
func (b *bed) unsaved() (*instance, *worker, *natstest.Faulty) {
	b.t.Helper()
	servers, cfg := &natstest.Faulty{JetStream: natstest.JetStream(b.t)}, asyncq.DefaultConfig()
	cfg.Zone = "z"
	q, err := asyncq.Open(b.ctx, servers, b.store, cfg, slog.New(slog.DiscardHandler))
	if err != nil {
		b.t.Fatal(err)
	}
	s := b.scheduler("a", func(c *Config, d *Deps) { d.Async, c.DrainTimeout = q, time.Minute })
	w := b.worker("n1", 1, s)
	b.must(s.Sessions.InvokeAsync(b.ctx, invocation("i1", func(i *api.Invocation) { i.Async = true })))
	polltest.Until(b.t, "a write has failed", servers.Failed.Load)
	return s, w, servers
}

// Until a result is saved, the next leader can get it only from the node.
func TestNodeKeepsAnUnsavedResult(t *testing.T) {
	t.Parallel() // NATS needs real time
	b := newBed(t)
	s, w, servers := b.unsaved()
	var repeatedAcked, laterAcked atomic.Bool
	w.on(wire.SubjectNode("z", "n1", "ack"), func(m *messaging.Msg) {
		var ack wire.Ack
		b.must(wire.Decode(m.Data, &ack))
		repeatedAcked.CompareAndSwap(false, slices.Contains(ack.IDs, "i1"))
		laterAcked.CompareAndSwap(false, slices.Contains(ack.IDs, "later"))
	})
	_, epoch, _ := s.Leader()
	b.send(w.bus, wire.SubjectDone("z"), &wire.Completion{Epoch: epoch, Node: "n1", Boot: 1, ID: "i1", Resent: true})
	b.mustRun(s, "later")
	polltest.Until(t, "a later completion is acknowledged", laterAcked.Load)
	if repeatedAcked.Load() {
		t.Error("the node was told to forget a result that is not saved")
	}
	servers.Up.Store(true)
	polltest.Until(t, "the saved result is acknowledged", repeatedAcked.Load)
}

func TestReplacedLeaderSavesResultsBeforeItExits(t *testing.T) {
	t.Parallel() // NATS needs real time
	b := newBed(t)
	s, _, servers := b.unsaved()
	next := b.scheduler("b", nil) // without the queue
	name, epoch, _ := s.Leader()
	_, err := next.deps.Elector.Depose(b.ctx, membership.Leadership{Leader: name, Epoch: epoch})
	b.must(err)
	polltest.Until(t, "the leader is replaced", func() bool { return !s.leads() })
	b.must(s.sched.Wait(b.ctx, func() {}))
	s.stop()
	polltest.Until(t, "it shuts down", s.life.Closing)
	servers.Up.Store(true)
	s.wait()
	if a, _, err := s.Sessions.Result(b.ctx, "t", "i1"); err != nil || a == nil || a.Code != api.CodeOK {
		t.Errorf("result %+v, %v", a, err)
	}
}
