package zoned

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"sort"
	"sync/atomic"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/internal/durable"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/objectstore/tidy"
	"github.com/rubato-faas/rubato/zonesched"
)

// catalogCopy is this scheduler's copy of the coordinator's catalogue. It fetches what changed, and keeps a file,
// so that the zone can restart without the coordinator.
type catalogCopy struct {
	d    *Daemon
	poke chan struct{}
	// asOf: the copy has everything that the coordinator had at this time.
	asOf atomic.Pointer[time.Time]
	// reached is the revision of the copy, for those who wait for a change.
	reached atomic.Uint64
	// older is set if the coordinator's catalogue is older than the copy.
	older atomic.Bool
	// there is closed as soon as a catalogue exists: from the coordinator, or else from a file or a scheduler. It may be
	// empty. Until then the scheduler cannot tell which functions exist, so it accepts no calls and is no candidate in
	// elections.
	there   chan struct{}
	unsaved chan struct{}            // has one entry while the file is out of date
	policy  atomic.Pointer[settings] // of all zones
	write   func(path string, b []byte) error
	copies  *tidy.Shelf // artifacts at this site

	// Owned by run after load.

	// rev is 0 at start, so that the first pull fetches everything: the catalogue may have been restored from a backup.
	rev    uint64
	behind int // pulls in a row that found the catalogue below rev
	// copied: there is a copy from a file or another scheduler. It may lack the latest functions, so it is used only
	// when the coordinator has been asked, and does not answer.
	copied bool
	// stray holds functions of a loaded copy that the coordinator has not confirmed yet.
	stray map[string]bool
	told  bool // the coordinator has sent a function
}

const (
	catalogTimeout = 5 * time.Second
	clockError     = time.Second
	// confirmWithin limits the wait for the coordinator at start, if there is a copy.
	confirmWithin = time.Second
	// beginEvery is how often a scheduler without a catalogue asks for one.
	beginEvery = 100 * time.Millisecond
	// warnAfter is when a scheduler says in its log that it still has no catalogue.
	warnAfter = 10 * time.Second
)

func newCatalogCopy(d *Daemon) *catalogCopy {
	c := &catalogCopy{
		d: d, poke: make(chan struct{}, 1), there: make(chan struct{}), unsaved: make(chan struct{}, 1),
		stray: map[string]bool{}, write: durable.Write,
	}
	c.policy.Store(&settings{})
	c.copies = c.newCopies()
	return c
}

// load reads the file. Call it before the loop starts.
func (c *catalogCopy) load() error {
	if err := os.MkdirAll(c.d.cfg.Dir, 0o700); err != nil {
		return fmt.Errorf("zoned dir: %w", err)
	}
	f, err := c.read()
	if err != nil || f.Version == 0 {
		return err
	}
	c.begin(f)
	return nil
}

// begin starts with a copy from a file or another scheduler. The first pull removes functions that the coordinator
// does not know.
func (c *catalogCopy) begin(f catalogFile) {
	c.rev, c.told = 0, false // the next pull fetches everything, even if one was interrupted
	for i := range f.Functions {
		c.stray[f.Functions[i].ID()] = true
	}
	c.change(f.Functions, f.Published, nil)
	c.settle(f.Policy, 0)
	c.copied = true
}

// has reports whether there is a catalogue.
func (c *catalogCopy) has() bool {
	select {
	case <-c.there:
		return true
	default:
		return false
	}
}

// change adds and removes functions, for gateways and for the core. published has what is published of fns.
func (c *catalogCopy) change(fns []api.Function, published map[string]api.Published, deleted []string) {
	var keep []api.Function
	for _, f := range fns {
		now := published[f.ID()]
		deleted = append(deleted, c.withdrawn(f.ID(), &now)...)
		if !now.Empty() {
			c.d.published.Store(f.ID(), &now)
		} else {
			c.d.published.Delete(f.ID())
		}
		c.d.known.Store(f.ID(), &f)
		keep = append(keep, toRun(&now)...)
	}
	for _, id := range slices.Clone(deleted) {
		if _, ok := c.d.known.LoadAndDelete(id); ok {
			deleted = append(deleted, c.withdrawn(id, &api.Published{})...)
			c.d.published.Delete(id)
		}
	}
	if len(fns)+len(deleted) > 0 {
		c.d.post(zonesched.Event{Kind: zonesched.EvFunctions, Functions: fns, Published: keep, Deleted: deleted})
	}
}

// onAnnounce handles an announcement of the coordinator.
func (c *catalogCopy) onAnnounce(m *messaging.Msg) {
	a, ok := decode[wire.Announce](c.d, m)
	if !ok {
		return
	}
	if a.CatalogRev != c.reached.Load() {
		select {
		case c.poke <- struct{}{}:
		default:
		}
	}
	c.d.call(func() { c.d.announced(a) })
	c.d.learn.heed(a.PoolVersion, a.PoolDigest)
}

// run fetches changes after every announcement of one, and from time to time without any. If there is no catalogue,
// it asks other schedulers first, since the coordinator may be away.
func (c *catalogCopy) run() {
	t := time.NewTicker(c.d.cfg.CatalogEvery)
	defer t.Stop()
	late := time.After(warnAfter)
	for {
		borrowed := !c.has() && !c.copied && c.borrow()
		began := time.Now()
		for more := true; more; {
			var err error
			if more, err = c.pull(); err != nil {
				if c.d.ctx.Err() == nil {
					c.d.deps.Log.Debug("cannot fetch the catalogue", "zone", c.d.cfg.Zone, "err", err)
				}
				break
			}
			if !more {
				c.asOf.Store(&began)
			}
		}
		if !c.has() && c.copied {
			if !borrowed {
				c.borrow() // the file can be a minute older than the catalogue that the zone uses
			}
			close(c.there)
		}
		var soon <-chan time.Time
		if !c.has() {
			soon = time.After(beginEvery)
		}
		select {
		case <-c.poke:
		case <-soon:
		case <-t.C:
		case <-late:
			if err := c.d.Catalogued(); err != nil {
				c.d.deps.Log.Warn("the zone takes no calls yet", "zone", c.d.cfg.Zone, "err", err)
			}
		case <-c.d.ctx.Done():
			return
		}
	}
}

// knows reports whether the copy has everything that the coordinator had at a time. It allows for a clock difference
// of clockError. If the copy is too old, it is fetched again.
func (c *catalogCopy) knows(at time.Time) bool {
	if t := c.asOf.Load(); t != nil && t.After(at.Add(clockError)) {
		return true
	}
	select {
	case c.poke <- struct{}{}:
	default:
	}
	return false
}

// pull fetches one page of changes.
func (c *catalogCopy) pull() (more bool, err error) {
	within := catalogTimeout
	if !c.has() && c.copied {
		within = confirmWithin
	}
	ctx, cancel := context.WithTimeout(c.d.ctx, within)
	defer cancel()
	var ch wire.CatalogChanges
	if err := c.d.request(ctx, wire.SubjectCatalog,
		&wire.CatalogPull{Since: c.rev, Zone: c.d.cfg.Zone, Reads: catalog.LogVersion}, &ch); err != nil {
		return false, err
	}
	if ch.Code != api.CodeOK {
		return false, ch.Code.Err("catalogue")
	}
	c.heed(ch.Latest)
	if ch.Rev <= c.rev {
		c.whole()
		return false, nil
	}
	c.copies.Naming.RLock() // so that no copy is deleted just before it is needed
	defer c.copies.Naming.RUnlock()
	if err := c.fetch(&ch); err != nil {
		return false, err
	}
	for i := range ch.Functions {
		delete(c.stray, ch.Functions[i].ID())
	}
	c.told = c.told || len(ch.Functions) > 0
	if !ch.More && len(c.stray) > 0 {
		if c.told {
			ch.Deleted = append(ch.Deleted, slices.Sorted(maps.Keys(c.stray))...)
		} else { // most likely the coordinator has lost its data: keep what runs
			c.d.deps.Log.Error("the coordinator has no functions, so the local copy stays in use: "+
				"restore the coordinator from a backup, or deploy the functions again",
				"zone", c.d.cfg.Zone, "functions", len(c.stray))
		}
		clear(c.stray)
	}
	c.rev = ch.Rev
	c.change(ch.Functions, ch.Published, ch.Deleted)
	c.reached.Store(c.rev)
	if ch.PolicyRev > 0 {
		c.settle(ch.Policy, ch.PolicyRev)
	}
	if ch.SharesRev > 0 {
		c.d.call(func() { c.d.pulled(ch.Shares) })
	}
	if !ch.More {
		c.stale()
		c.whole()
	}
	return ch.More, nil
}

// whole is called when the copy has everything that the coordinator has. In a new cluster that is an empty catalogue.
func (c *catalogCopy) whole() {
	if !c.has() {
		c.stale()
		close(c.there)
	}
}

// heed logs an error if the coordinator's catalogue is older than this copy several times in a row. Once is normal:
// a replaced leader can be behind for a moment. If the catalogue was restored from a backup, its version numbers no
// longer mean what the zone, its model and its nodes think. Only a restart repairs that.
func (c *catalogCopy) heed(latest uint64) {
	const sure = 3
	if latest == 0 || latest >= c.rev {
		c.behind = 0
		c.older.Store(false)
	} else if c.behind++; c.behind >= sure && !c.older.Swap(true) {
		c.d.deps.Log.Error("the coordinator's catalogue is older than this scheduler's: "+
			"if it was restored from a backup, restart all schedulers",
			"zone", c.d.cfg.Zone, "revision", latest, "seen", c.rev)
	}
}

// settle replaces the policy settings of all zones by those of a revision.
func (c *catalogCopy) settle(all settings, rev uint64) {
	c.policy.Store(&all)
	own := all.ofZone(c.d.cfg.Zone)
	c.d.call(func() {
		c.d.committed, c.d.settled = own, rev
		c.d.apply()
	})
}

// Refresh fetches the catalogue until it has this version of a function, or, with gone, until the function is
// deleted. So a caller can use what it has just deployed.
func (d *Daemon) Refresh(ctx context.Context, id string, version uint64, gone bool) error {
	return d.until(ctx, func() bool {
		f, ok := d.Function(id)
		return gone && !ok || !gone && ok && f.Version >= version
	})
}

// until fetches the catalogue until the copy is as wanted.
func (d *Daemon) until(ctx context.Context, wanted func() bool) error {
	t := time.NewTicker(5 * time.Millisecond)
	defer t.Stop()
	for {
		if wanted() {
			return nil
		}
		if d.catalog.older.Load() {
			return fmt.Errorf("%w: the coordinator's catalogue is older than that of zone %s: "+
				"if it was restored from a backup, restart the zone's schedulers", api.ErrUnavailable, d.cfg.Zone)
		}
		select {
		case d.catalog.poke <- struct{}{}:
		default:
		}
		select {
		case <-t.C:
		case <-ctx.Done():
			return fmt.Errorf("%w: the catalogue has not reached zone %s", api.ErrDeadline, d.cfg.Zone)
		case <-d.ctx.Done():
			return fmt.Errorf("%w: the scheduler has stopped", api.ErrUnavailable)
		}
	}
}

// Function returns the current version of "tenant/name".
func (d *Daemon) Function(id string) (api.Function, bool) {
	f, ok := d.known.Load(id)
	if !ok {
		return api.Function{}, false
	}
	return *f.(*api.Function), true
}

// SketchSecret returns the cluster's secret for the salts of sketches, or "" if the catalogue has none yet.
func (d *Daemon) SketchSecret() string { return (*d.catalog.policy.Load())[catalog.SketchSecret] }

// Functions returns a tenant's functions, sorted by id. With tenant "" it returns all functions.
func (d *Daemon) Functions(tenant string) []api.Function {
	out := []api.Function{}
	d.known.Range(func(_, v any) bool {
		if f := v.(*api.Function); tenant == "" || f.Tenant == tenant {
			out = append(out, *f)
		}
		return true
	})
	sort.Slice(out, func(i, j int) bool { return out[i].ID() < out[j].ID() })
	return out
}
