package zoned

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// nodePurgeTimeout limits the wait for one node.
const nodePurgeTimeout = 2 * time.Second

// nodePurge is what a leader tells its nodes about deletions. Completed ones are included, for nodes that were cut off.
type nodePurge struct {
	since   time.Time // when the term began
	message wire.Purge
	done    map[string]bool // the nodes that have carried it out
}

// set makes the message for these accounts.
func (n *nodePurge) set(accounts map[string]*api.Account, zone string) {
	var waiting, others []wire.Deletion
	for tenant, a := range accounts {
		d := wire.Deletion{Tenant: tenant, DeletedMs: a.DeletedMs, Recreated: !a.Gone()}
		if slices.Contains(a.Purging, zone) {
			waiting = append(waiting, d)
		} else {
			others = append(others, d)
		}
	}
	slices.SortFunc(waiting, func(a, b wire.Deletion) int { return cmp.Compare(a.Tenant, b.Tenant) }) // as in pass
	slices.SortFunc(others, func(a, b wire.Deletion) int {
		return cmp.Or(cmp.Compare(b.DeletedMs, a.DeletedMs), cmp.Compare(a.Tenant, b.Tenant))
	})
	all := append(waiting, others...)
	if all = all[:min(len(all), wire.MaxDeletions)]; !slices.Equal(all, n.message.Tenants) {
		n.message.Tenants, n.done = all, map[string]bool{}
	}
}

// purgeNodes sends the message to the live nodes that have not carried it out, and reports whether all have now.
func (p *purger) purgeNodes(ctx context.Context, n *nodePurge) (done bool, err error) {
	done = time.Since(n.since) >= p.cfg.Sched.NodeTimeout // until then, a node may not have reported
	nodes, err := read(ctx, p.sched, func() []string { return p.sched.view.LogNodes("", math.MaxInt) })
	if err != nil {
		return false, err
	}
	if nodes = slices.DeleteFunc(nodes, func(node string) bool { return n.done[node] }); len(nodes) == 0 {
		return done, nil
	}
	if err := p.catalog.Sync(ctx); err != nil { // a new tenant with the same name must not lose its calls
		return false, err
	}
	if slices.ContainsFunc(n.message.Tenants, func(d wire.Deletion) bool { return d.Recreated == p.isGone(d.Tenant) }) {
		return false, nil // the next pass has another message
	}
	var mu sync.Mutex
	var all errgroup.Group
	all.SetLimit(purgeConcurrency)
	for _, node := range nodes {
		all.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, nodePurgeTimeout)
			defer cancel()
			var r wire.Reply
			err := p.conn.Request(ctx, wire.SubjectNode(p.cfg.Zone, node, "purge"), &n.message, &r)
			mu.Lock()
			defer mu.Unlock()
			n.done[node] = err == nil && r.Code == api.CodeOK
			if done = done && n.done[node]; err != nil {
				return fmt.Errorf("node %s does not reply: %w", node, err)
			}
			return nil
		})
	}
	err = all.Wait()
	return done, err
}
