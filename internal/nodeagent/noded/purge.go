package noded

import (
	"slices"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/nodeagent"
	"github.com/rubato-faas/rubato/internal/sandbox"
)

// onPurge removes what the node has of deleted tenants, one in each step of the loop.
func (d *Daemon) onPurge(p *wire.Purge, replyTo string) {
	r := &wire.Reply{}
	for _, deletion := range p.Tenants[:min(len(p.Tenants), wire.MaxDeletions)] {
		done := api.CheckName("tenant", deletion.Tenant) != nil
		if !done {
			d.loop.do(func() { done = d.purge(deletion) })
		}
		if !done {
			r.Code, r.Message = api.CodeUnavailable, "calls or sandboxes of tenant "+deletion.Tenant+" have not exited yet"
		}
	}
	d.conn.Send(replyTo, r)
}

// purge reports whether nothing of the tenant is left. Call it on the loop.
func (d *Daemon) purge(deletion wire.Deletion) (done bool) {
	tenant, lastBox := deletion.Tenant, uint64(0)
	switch {
	case d.purged[tenant] == deletion.DeletedMs, deletion.Recreated && deletion.DeletedMs < d.started.UnixMilli():
		return true
	case deletion.Recreated:
		// The node was cut off meanwhile. It cannot tell the two tenants apart, but the zone retires the old versions.
	default:
		d.abortTransfers(tenant)
		d.step(nodeagent.Event{Kind: nodeagent.EvPurge, Key: tenant})
		if d.core.Holds(tenant) {
			return false
		}
		lastBox = d.core.LastSandbox()
		for _, rt := range d.deps.Runtimes {
			if f, ok := rt.(sandbox.TenantForgetter); ok {
				f.ForgetTenant(tenant)
			}
		}
	}
	d.stores.cache.DropTenant(tenant)
	d.boxes.logs.forget(tenant, lastBox)
	d.purged[tenant] = deletion.DeletedMs
	return true
}

// forget removes a tenant's output. It also discards what its sandboxes up to lastBox print while they exit.
func (l *logBuffer) forget(tenant string, lastBox uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.muted[tenant] = max(l.muted[tenant], lastBox)
	l.order = slices.DeleteFunc(l.order, func(fn string) bool {
		if tenantOf(fn) != tenant {
			return false
		}
		l.bytes -= textBytes(l.byFn[fn])
		delete(l.byFn, fn)
		return true
	})
}
