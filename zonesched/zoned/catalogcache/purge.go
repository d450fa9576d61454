package catalogcache

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/internal/base/tasks"
)

// syncInterval is how often Sync looks for the end of its pull.
const syncInterval = 20 * time.Millisecond

// Sync returns when the copy has everything that the coordinator had at the time of the call.
func (c *Cache) Sync(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if err := c.deps.Linked(ctx); err != nil {
		return err
	}
	called := time.Now()
	tasks.Notify(c.refresh)
	for range tasks.Poll(ctx, syncInterval) {
		if t := c.asOf.Load(); t != nil && !t.Before(called) && !c.restored.Load() {
			return nil
		}
	}
	return fmt.Errorf("%w: the coordinator has not confirmed the catalog of zone %s", api.ErrUnavailable, c.cfg.Zone)
}

// Owners returns the tenants that have functions, also pending ones, schedules, sources or secrets. It reads the whole
// catalog.
func (c *Cache) Owners() map[string]bool {
	owners := map[string]bool{}
	for _, p := range c.Pending() { // first, since a change reaches the Index before it stops being pending
		tenant, _, _ := strings.Cut(p.Function, "/")
		owners[tenant] = true
	}
	for _, f := range c.functions.Range {
		owners[f.(*api.Function).Tenant] = true
	}
	for _, kind := range []api.ResourceKind{api.KindSchedule, api.KindSource, api.KindSecret} {
		for _, r := range c.Resources(kind, "") {
			owners[r.Tenant] = true
		}
	}
	return owners
}

// ConfirmPurge tells the coordinator that this zone has nothing left of a tenant. deletedMs names its deletion.
func (d Deployer) ConfirmPurge(ctx context.Context, tenant string, deletedMs int64) error {
	_, err := d.change(ctx, catalog.Command{
		Kind: catalog.ConfirmPurge, Tenant: tenant, Name: d.cache.cfg.Zone, Target: uint64(deletedMs),
	})
	return err
}

// ForgetZone gives up a zone that is not connected, so that deletions of tenants do not wait for it.
func (d Deployer) ForgetZone(ctx context.Context, zone, requestID string) error {
	_, err := d.change(ctx, catalog.Command{Kind: catalog.RetireZone, RequestID: requestID, Name: zone})
	return err
}
