package zonesched

import "time"

const (
	// leastLongWait: calls are never rejected for a shorter expected wait.
	leastLongWait = 5 * time.Second
	// shortBefore: a full zone runs short calls first. So a waiting call counts as ahead of a new one if it runs at
	// most shortBefore times as long.
	shortBefore = 2
)

// quiet reports whether a tenant has less than its share of the waiting calls. Its calls go first, so what others have
// queued does not delay them for long.
func (qu *queue) quiet(tenant string) bool {
	return qu.tenants.tenantWaiting(tenant)*len(qu.tenants.waiting) < len(qu.waiting)
}

// backlogAhead is how long all slots need for the waiting calls that would run before a new call.
func (z *Zone) backlogAhead(c *call) time.Duration {
	ahead := 0.0
	for _, q := range z.queue.lanes {
		if q.class >= classOf(c.inv.Priority) && q.calls[0].takesMs() <= shortBefore*c.takesMs() ||
			q.class == classOf(c.inv.Priority) && q.size == sizeOf(c.runMs) && q.calls[0].fn == c.fn {
			ahead += q.planned
		}
	}
	return duration(ahead / float64(max(z.fleet.totals.slots, 1)))
}

// overBacklog reports whether a new call exceeds its part, room, of Config.MaxBacklog. If the call has a prediction of
// its own, longer calls do not count: a slow route must not get the fast ones rejected.
func (z *Zone) overBacklog(c *call, room float64) bool {
	limit := time.Duration(room * float64(z.cfg.MaxBacklog))
	return limit > 0 && z.backlog() > limit && !z.queue.quiet(c.inv.Tenant) &&
		(c.runMs == 0 || z.policies.byOrder || z.backlogAhead(c) > limit)
}

// longWait is how long a new call would wait in a full zone, and how long it may wait at most. Both are zero if its
// function has not run yet, or if its tenant is quiet.
func (z *Zone) longWait(c *call) (wait, most time.Duration) {
	if z.cfg.MaxWaitRuns == 0 || c.fn.runMs.n == 0 || z.backlog() <= leastLongWait || z.queue.quiet(c.inv.Tenant) {
		return 0, 0
	}
	return z.backlogAhead(c), max(duration(z.cfg.MaxWaitRuns*c.takesMs()), leastLongWait)
}
