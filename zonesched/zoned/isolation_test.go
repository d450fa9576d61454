package zoned

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/membership"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// flakyElector does not reply to Latest while it is down.
type flakyElector struct {
	membership.Elector
	down atomic.Bool
}

func (e *flakyElector) Latest(ctx context.Context) (api.Epoch, error) {
	if e.down.Load() {
		<-ctx.Done()
		return api.Epoch{}, ctx.Err()
	}
	return e.Elector.Latest(ctx)
}

func TestOnlyAnIsolatedLeaderHoldsRetries(t *testing.T) {
	for name, c := range map[string]struct{ etcd, mostNodes, half bool }{
		"without etcd": {etcd: true}, "without most nodes": {mostNodes: true},
		"without both":             {etcd: true, mostNodes: true},
		"without one of two nodes": {half: true}, "without etcd and one of two nodes": {etcd: true, half: true},
	} {
		runInBubble(t, name, func(t *testing.T) {
			b, etcd := newBed(t), &flakyElector{}
			lead := b.scheduler("a", func(_ *Config, d *Deps) { etcd.Elector, d.Elector = d.Elector, etcd })
			far := b.worker("far", 1, lead)
			far.holdAll()
			got := b.ask(b.ctx, lead, invocation("i", func(inv *api.Invocation) { inv.IdemKey = "k" }))
			polltest.Until(t, "the call runs", func() bool { return len(far.ran()) == 1 })
			b.worker("near", 1, lead)
			if !c.half {
				third := b.worker("third", 1, lead)
				if c.mostNodes {
					b.must(third.bus.Close())
				}
			}
			b.must(far.bus.Close())
			etcd.down.Store(c.etcd)
			<-time.After(3 * lead.cfg.Sched.NodeTimeout)
			holds, unready := c.etcd && (c.mostNodes || c.half), c.etcd && c.mostNodes
			if holds != (len(got) == 0) || unready != (lead.Ready() != nil) {
				t.Errorf("%d responses; readiness: %v", len(got), lead.Ready())
			}
			etcd.down.Store(false)
			if a := b.answer(got); a.Code != api.CodeOK {
				t.Errorf("with etcd: %+v", a)
			}
			polltest.Until(t, "the leader is ready", func() bool { return lead.Ready() == nil })
		})
	}
}
