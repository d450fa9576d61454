package globald

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator/catalog"
)

// limitRaiser commits catalog.RaiseLimits when the catalog is nearly full. It waits until then, since coordinators of
// release 0.10.0 cannot read the log afterwards. For the same reason, the commit fails until all of them are upgraded.
type limitRaiser struct {
	self   *replica
	limits atomic.Pointer[catalog.Usage] // those before the command; tests lower them
	next   time.Time                     // of startIfDue; owned by the loop
}

func newLimitRaiser(self *replica) *limitRaiser {
	r := &limitRaiser{self: self}
	r.limits.Store(new(catalog.New().Limits()))
	return r
}

// raiseRetryInterval is how often the leader asks the other replicas again while one of them is too old.
const raiseRetryInterval = 2 * readersTimeout

// startIfDue raises the limits in the background, so that no deployment waits for it. Call it on the loop.
func (r *limitRaiser) startIfDue() {
	now := time.Now()
	if r.self.leads && !now.Before(r.next) && r.isDue(isNearlyFull) {
		r.next = now.Add(raiseRetryInterval)
		r.self.spawn(requestTimeout, r.raise)
	}
}

// beforeRevocation raises the limits at once if a revocation may need their reserve. The background attempts fail for
// good if the revoked machine is a coordinator, since it never replies. See revokedMachine.
func (r *limitRaiser) beforeRevocation(ctx context.Context) {
	isFull := func(used, limit int) bool { return used >= limit-limit/1000 }
	if r.isDue(isFull) {
		r.raise(ctx)
	}
}

// isDue reports whether the limits are not raised yet, and one of them meets a condition.
func (r *limitRaiser) isDue(condition func(used, limit int) bool) (due bool) {
	_ = r.self.raft.ReadStale(func(c *catalog.Catalog) { // catalogChanged logs the error
		used, limits := c.Usage(""), r.limits.Load()
		isNear := condition(used.Names, limits.Names) || condition(used.Versions, limits.Versions) ||
			condition(used.Bytes, limits.Bytes)
		due = isNear && !c.LimitsRaised()
	})
	return due
}

func (r *limitRaiser) raise(ctx context.Context) {
	_, err := r.self.commit(ctx, catalog.Command{Kind: catalog.RaiseLimits})
	if err != nil { // the health check tells the operator
		r.self.log.Debug("cannot raise the limits of the catalog", "replica", r.self.id, "err", err)
		return
	}
	r.self.log.Info("limits of the catalog raised tenfold", "replica", r.self.id)
}

// isNearlyFull reports whether three quarters of a limit are in use. From seven eighths on, the largest tenant is
// rejected.
func isNearlyFull(used, limit int) bool { return used >= limit-limit/4 }

// capacityRemarks warns of each limit of the catalog that is nearly reached.
func capacityRemarks(used, limits catalog.Usage, raised bool) (remarks []wire.Remark) {
	check := func(n, limit int, what, fix string) {
		if !raised {
			fix = "The limits grow tenfold once all coordinators run a release after 0.10.0 and reply. Upgrade or " +
				"start the others. Until then, a full catalog also rejects revocations and suspensions."
		}
		if isNearlyFull(n, limit) {
			problem := fmt.Sprintf("the catalog is nearly full: it has %d of %d %s", n, limit, what)
			remarks = append(remarks, wire.Remark{Problem: problem, Fix: fix})
		}
	}
	const remove = "Delete unused functions and published versions, or start a second cluster for new tenants."
	check(used.Versions, limits.Versions, "function versions", remove)
	check(used.Bytes, limits.Bytes, "bytes of settings", remove)
	check(used.Names, limits.Names, "names", "Deleted names and revoked tokens still count. Use earlier names again, "+
		"and start a second cluster for new tenants.")
	return remarks
}
