package zoned

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/meter"
	"github.com/rubato-faas/rubato/internal/objectstore/usagestore"
)

// metering is the leader's part in counting usage. See package meter.
type metering struct {
	keeper    atomic.Pointer[usagestore.Keeper] // of the latest term
	unmetered atomic.Int64
	canceled  func(function string, runMs float64) // see OnCanceled
}

// OnCanceled makes the leader call f for each execution of a function "tenant/name" that was canceled. No response has
// its run time. Call it before Run.
func (d *Daemon) OnCanceled(f func(function string, runMs float64)) { d.metering.canceled = f }

// keepUsage stores the zone's usage until the term is over.
func (d *Daemon) keepUsage(term context.Context, epoch api.Epoch) {
	k := usagestore.NewKeeper(term, epoch, usagestore.Deps{
		Zone: d.cfg.Zone, Site: d.place().Name(), Objects: d.deps.Objects,
		ObjectsAt: d.deps.ObjectsAt, Unmetered: &d.metering.unmetered, Log: d.deps.Log,
		WarmMB: func(ctx context.Context) (map[string]int, error) { return read(ctx, d.sched, d.sched.view.WarmMB) },
	})
	d.metering.keeper.Store(k)
	d.tasks.Go(k.Run)
}

func (m *metering) receive(ctx context.Context, r meter.Report) (meter.Receipt, error) {
	if k := m.keeper.Load(); k != nil {
		return k.Receive(ctx, r)
	}
	return meter.Receipt{}, fmt.Errorf("%w: this scheduler does not lead yet", api.ErrUnavailable)
}

// observe notes the executions that nodes' reports or callers' responses do not show.
func (m *metering) observe(c *wire.Completion) {
	if c.RunMs <= 0 || c.Resent || c.Stream != 0 {
		return
	}
	if !c.Metered {
		m.unmetered.Add(1)
	}
	if c.Outcome == api.OutcomeCanceled && c.Echo.Runtime != api.RuntimeModel && m.canceled != nil {
		m.canceled(c.Echo.Function, c.RunMs)
	}
}
