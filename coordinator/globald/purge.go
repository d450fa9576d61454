package globald

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/coordinator"
	"github.com/rubato-faas/rubato/coordinator/catalog"
)

// purgeBatch limits the commands that are committed after one read of the catalog.
const purgeBatch = 256

// purgeAuthor is the author of a deletion's steps in the audit log.
const purgeAuthor = "coordinator"

// purger removes deleted tenants from the catalog, see catalog.Catalog.PurgeSteps. The loop owns it.
type purger struct {
	self    *replica
	running bool
	done    uint64 // a revision of the catalog at which there was nothing to do
}

func (p *purger) startIfDue() {
	due := false
	err := p.self.raft.ReadStale(func(c *catalog.Catalog) { due = c.Deleting() > 0 && c.Revision() != p.done })
	if err != nil || !due || !p.self.leads || p.running {
		return
	}
	p.running = true
	p.self.tasks.Go(func() {
		done, err := p.purge()
		if err != nil {
			p.self.warn("cannot remove a deleted tenant from the catalog; retrying", "err", err)
		}
		p.self.post(func() { p.running, p.done = false, done })
	})
}

// purge commits steps until there are none at the revision that it returns.
func (p *purger) purge() (revision uint64, err error) {
	for more := true; more; {
		if revision, more, err = p.commitBatch(); err != nil {
			return 0, err
		}
	}
	return revision, nil
}

func (p *purger) commitBatch() (revision uint64, more bool, err error) {
	ctx, cancel := context.WithTimeout(p.self.ctx, requestTimeout)
	defer cancel()
	var steps []catalog.Command
	err = p.self.raft.Read(ctx, func(c *catalog.Catalog) {
		steps, revision = c.PurgeSteps(time.Now().UnixMilli(), purgeBatch), c.Revision()
	})
	if err != nil {
		return 0, false, err
	}
	for _, cmd := range steps {
		if cmd.IsAudited() { // the log has an account, so all replicas read stamps
			if cmd, err = cmd.Stamped(time.Now().UnixMilli(), purgeAuthor, true); err != nil {
				return 0, false, err
			}
		}
		r, err := p.self.commit(ctx, cmd)
		if r.Code == api.CodePrecondition || r.Code == api.CodeNotFound { // it has just changed
			break
		}
		if err != nil {
			return 0, false, fmt.Errorf("%v: %w", cmd, err)
		}
		if cmd.Resource != nil && cmd.Resource.Account != nil {
			p.self.log.Info("tenant deleted", "tenant", cmd.Tenant)
		}
	}
	return revision, len(steps) > 0, nil
}

// checkSilent rejects catalog.RetireZone for a zone that reports. Deletions would complete without it.
func (p *planning) checkSilent(ctx context.Context, zone string) error {
	status := make(chan []coordinator.ZoneStatus, 1)
	p.self.post(func() { status <- p.core.Status(time.Now()) })
	select {
	case zones := <-status:
		if slices.ContainsFunc(zones, func(z coordinator.ZoneStatus) bool { return z.Name == zone && !z.Stale }) {
			return fmt.Errorf("%w: zone %s is connected, so it cannot be forgotten. If a deletion waits for it, the log of "+
				"its leader says why", api.ErrInvalid, zone)
		}
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%w: the coordinator is busy", api.ErrUnavailable)
	}
}
