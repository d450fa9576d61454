package zoned

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/source/sourced"
	"github.com/rubato-faas/rubato/zonesched"
	"github.com/rubato-faas/rubato/zonesched/admin"
	"github.com/rubato-faas/rubato/zonesched/callers"
	"github.com/rubato-faas/rubato/zonesched/zoned/catalogcache"
	"github.com/rubato-faas/rubato/zonesched/zoned/ticker"
)

const (
	// purgeInterval is the time between two passes. It is as long as gateways cache the metadata of inputs.
	purgeInterval = 2 * time.Second
	// purgeRetryDelay is the time after a pass that has failed.
	purgeRetryDelay = 10 * time.Second
	// resweepInterval is how often a leader looks for data of deleted tenants that was written after their deletion.
	resweepInterval = time.Hour
	// purgeTimeout limits the steps of a pass that do not depend on the number of objects.
	purgeTimeout = 30 * time.Second
	// maxPurgedTenants and maxPurgedObjects limit a pass. The next one continues.
	maxPurgedTenants = 256
	maxPurgedObjects = 100_000
	// purgeConcurrency limits the concurrent deletions of objects, and requests to nodes.
	purgeConcurrency = 16
)

// purger removes the data of deleted tenants. Each scheduler clears its memory. The leader clears the zone's queue,
// its site's buckets and its nodes, and then confirms that to the coordinator. It stores nothing about its progress:
// the next leader repeats what the catalog has no confirmation of.
type purger struct {
	*env
	sched    *scheduler
	catalog  *catalogcache.Cache
	ticker   *ticker.Ticker
	sources  *sourced.Manager
	activity *admin.Activity
	changed  chan struct{} // has a value after accounts has changed
	warnings rate.Sometimes

	mu       sync.Mutex
	accounts map[string]*api.Account // of the tenants that were ever deleted
}

func newPurger(d *Daemon) *purger {
	return &purger{
		env: d.env, sched: d.sched, catalog: d.Catalog, ticker: d.Ticker, sources: d.Sources, activity: d.Admin.Activity,
		changed: make(chan struct{}, 1), warnings: rate.Sometimes{Interval: time.Minute},
		accounts: map[string]*api.Account{},
	}
}

// accountsChanged clears this scheduler's memory at each step of a deletion, also if it learns of it only after the
// name was created again.
func (p *purger) accountsChanged(changed []api.Resource) {
	for _, r := range changed {
		if r.Kind != api.KindAccount {
			continue
		}
		a := r.Account
		p.mu.Lock()
		old := p.accounts[r.Name]
		if delete(p.accounts, r.Name); a != nil && a.DeletedMs != 0 {
			p.accounts[r.Name] = a
		}
		p.mu.Unlock()
		if a == nil || a.DeletedMs == 0 {
			continue
		}
		tasks.Notify(p.changed)
		if (old == nil || old.Gone() || old.DeletedMs != a.DeletedMs) && p.catalog.Ready() == nil { // else it has no calls
			p.forget(r.Name)
		}
	}
}

// forget cancels a tenant's calls, and removes its results, records and statistics from this scheduler's memory.
func (p *purger) forget(tenant string) {
	p.sched.Do(func() {
		p.sched.Step(&zonesched.Event{Kind: zonesched.EvPurge, ID: tenant})
		p.sched.sessions.Callers.Step(&callers.Event{Kind: callers.EvPurge, ID: tenant})
	})
	p.activity.Forget(tenant)
}

func (p *purger) deletions() map[string]*api.Account {
	p.mu.Lock()
	defer p.mu.Unlock()
	return maps.Clone(p.accounts)
}

// purgeTerm is what a leader knows of its progress.
type purgeTerm struct {
	accounts map[string]*api.Account
	nodes    nodePurge
	// cleared has the deletions, by tenant, after whose last pass nothing was left. If the next pass finds nothing, no
	// write was in progress either, and they are confirmed.
	cleared map[string]int64
	sweptAt time.Time
}

// run works on the deletions until the term ends.
func (p *purger) run(ctx context.Context) {
	t := &purgeTerm{nodes: nodePurge{since: time.Now()}}
	for reload := true; ; {
		if reload {
			before := t.accounts
			t.accounts = p.deletions()
			for tenant, a := range t.accounts {
				if a.State == api.TenantDeleted && !before[tenant].Gone() { // it was removed from this joined site
					t.sweptAt = time.Time{}
				}
			}
			t.nodes.set(t.accounts, p.cfg.Zone)
		}
		if len(t.accounts) == 0 {
			if !tasks.Await(ctx, p.changed) {
				return
			}
			continue
		}
		started := time.Now()
		err := p.pass(ctx, t)
		delay := purgeInterval
		if err != nil {
			delay = max(purgeRetryDelay, time.Since(started)) // a pass reads the metadata of all objects
		}
		if err != nil && ctx.Err() == nil && !errors.Is(err, api.ErrCutOff) {
			p.warnings.Do(func() { p.deps.Log.Warn("cannot remove the data of deleted tenants; retrying", "err", err) })
		}
		if !tasks.Sleep(ctx, delay) {
			return
		}
		select {
		case <-p.changed:
			reload = true
		default:
			reload = false
		}
	}
}

// pass removes what it finds, and confirms the deletions that are complete here.
func (p *purger) pass(ctx context.Context, t *purgeTerm) error {
	cleared := t.cleared
	t.cleared = nil
	var waiting []string
	for tenant, a := range t.accounts {
		if slices.Contains(a.Purging, p.cfg.Zone) {
			waiting = append(waiting, tenant)
		}
	}
	if len(waiting) == 0 && time.Since(t.sweptAt) < resweepInterval {
		_, _ = p.purgeNodes(ctx, &t.nodes) // those that were cut off; no deletion waits for them
		return nil
	}
	if err := p.catalog.Sync(ctx); err != nil {
		return err
	}
	owners := p.catalog.Owners() // the coordinator has not removed these yet
	waiting = slices.DeleteFunc(waiting, func(tenant string) bool { return owners[tenant] || !p.isGone(tenant) })
	slices.Sort(waiting)
	waiting = waiting[:min(len(waiting), maxPurgedTenants)]

	busy, err := p.purgeCalls(ctx, waiting)
	if err != nil {
		return err
	}
	found := map[string]bool{}
	for _, store := range []objectstore.Store{p.deps.Objects, p.deps.Results} {
		if err := p.purgeObjects(ctx, store, found); err != nil {
			return err
		}
	}
	if t.sweptAt = time.Now(); len(found) > 0 { // there may be more
		t.sweptAt = time.Time{}
	}
	if len(waiting) == 0 {
		return nil
	}
	if done, err := p.purgeZone(ctx, t, waiting); !done {
		return err
	}
	t.cleared = map[string]int64{}
	for _, tenant := range waiting {
		switch deletion := t.accounts[tenant].DeletedMs; {
		case busy[tenant]:
		case cleared[tenant] != deletion || found[tenant]:
			t.cleared[tenant] = deletion
		default:
			if err := p.catalog.Deployer().ConfirmPurge(ctx, tenant, deletion); err != nil {
				return fmt.Errorf("confirm the deletion of %s: %w", tenant, err)
			}
			p.deps.Log.Info("data of a deleted tenant removed", "tenant", tenant)
		}
	}
	return nil
}

// isGone is reliable only after catalogcache.Cache.Sync: an old copy does not know that a name was created again.
func (p *purger) isGone(tenant string) bool { return p.catalog.Account(tenant).Gone() }

// purgeCalls removes the calls and records of these tenants, and of other deleted ones that have queued calls. It
// returns the tenants whose calls may still write something.
func (p *purger) purgeCalls(ctx context.Context, tenants []string) (busy map[string]bool, err error) {
	queue := p.sched.sessions.Callers
	queued, err := read(ctx, p.sched, func() []string { return queue.Queue().Tenants() })
	if err != nil {
		return nil, err
	}
	busy = map[string]bool{}
	for _, tenant := range queued {
		busy[tenant] = true
	}
	for _, tenant := range slices.Compact(slices.Sorted(slices.Values(append(queued, tenants...)))) {
		if !p.isGone(tenant) {
			continue
		}
		if p.deps.Async != nil {
			limited, cancel := context.WithTimeout(ctx, purgeTimeout)
			err := p.deps.Async.Purge(limited, tenant)
			if cancel(); err != nil {
				return nil, err
			}
			p.sched.Do(func() { queue.Purged(tenant) })
		}
		p.forget(tenant)
	}
	return busy, nil
}

// purgeObjects deletes the objects of all deleted tenants from a store, which may be nil, and adds the tenants that
// may have had any to found.
func (p *purger) purgeObjects(ctx context.Context, store objectstore.Store, found map[string]bool) error {
	if store == nil {
		return nil
	}
	var keys []string
	err := store.Each(ctx, "t/", func(o objectstore.Info) {
		if tenant := objectstore.TenantOf(o.Key); p.isGone(tenant) {
			if found[tenant] = true; len(keys) < maxPurgedObjects {
				keys = append(keys, o.Key)
			}
		}
	})
	if err != nil || len(keys) == 0 {
		return err
	}
	if err := p.catalog.Sync(ctx); err != nil { // after the list, so that it has nothing of a new tenant
		return err
	}
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(purgeConcurrency)
	for _, key := range keys {
		all.Go(func() error {
			if err := ctx.Err(); err != nil || !p.isGone(objectstore.TenantOf(key)) {
				return err
			}
			return store.Delete(context.WithoutCancel(ctx), key) // an interruption would leave its chunks behind
		})
	}
	return all.Wait()
}

// purgeZone removes tenants from the nodes, and from the objects that the zone keeps for all tenants.
func (p *purger) purgeZone(ctx context.Context, t *purgeTerm, tenants []string) (done bool, err error) {
	nodesDone, nodesErr := p.purgeNodes(ctx, &t.nodes)
	ctx, cancel := context.WithTimeout(ctx, purgeTimeout)
	defer cancel()
	hadTicks, ticksErr := p.ticker.Purge(ctx, tenants)
	err = errors.Join(nodesErr, ticksErr, p.sources.Sweep(ctx), p.sched.flushHistories(ctx))
	return nodesDone && !hadTicks && err == nil, err
}
