package zoned

import (
	"context"
	"fmt"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/hubclock"
	"github.com/rubato-faas/rubato/internal/meter"
	"github.com/rubato-faas/rubato/internal/objectstore/usagestore"
)

// metering is the leader's part in counting usage. See package meter.
type metering struct {
	keeper   atomic.Pointer[usagestore.Keeper]    // of the latest term
	clock    func() (time.Time, bool)             // nil unless this is an edge site
	canceled func(function string, runMs float64) // see OnCanceled
}

// OnCanceled makes the leader call f for each execution of a function "tenant/name" that was canceled. No response has
// its run time. Call it before Run.
func (d *Daemon) OnCanceled(f func(function string, runMs float64)) { d.metering.canceled = f }

// followHubClock makes an edge site date its usage by the hub's clock. It returns what takes that clock, or nil.
func (e *env) followHubClock() func(time.Time) {
	if e.place().Trusted() {
		return nil
	}
	clock := hubclock.Open(filepath.Join(e.cfg.Dir, "hub-time"), time.Now)
	e.metering.clock = clock.Now
	e.health.skew = clock.Skew
	return func(hub time.Time) {
		if err := clock.Observe(hub); err != nil {
			e.deps.Log.Warn("cannot store the hub's time", "err", err)
		}
	}
}

// keepUsage stores the zone's usage until the term is over.
func (d *Daemon) keepUsage(term context.Context, epoch api.Epoch) {
	k := usagestore.NewKeeper(term, epoch, usagestore.Deps{
		Zone: d.cfg.Zone, Site: d.place().Name(), Objects: d.deps.Objects, Clock: d.metering.clock,
		ObjectsAt: d.deps.ObjectsAt, Log: d.deps.Log,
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
	if c.Outcome == api.OutcomeCanceled && c.Echo.Runtime != api.RuntimeModel && m.canceled != nil {
		m.canceled(c.Echo.Function, c.RunMs)
	}
}
