package zonesched

import "time"

const (
	// leastLongWait: calls are never rejected for a shorter expected wait.
	leastLongWait = 5 * time.Second
	// shortBefore: a full zone runs short calls first. So a waiting call counts as ahead of a new one if it runs at
	// most shortBefore times as long.
	shortBefore = 2
	// longModelWait is the expected wait from which calls of a model are rejected. Their callers are used to queues, and
	// OpenAI's clients wait for as long.
	longModelWait = 10 * time.Minute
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
	return limit > 0 && c.fn.model == "" && z.backlog() > limit && !z.queue.quiet(c.inv.Tenant) &&
		(c.runMs == 0 || z.policies.byOrder || z.backlogAhead(c) > limit)
}

// longWait is how long a new call would wait in a full zone, and how long it may wait at most. Both are zero if its
// function has not run yet, or if its tenant is quiet.
func (z *Zone) longWait(c *call) (wait, most time.Duration) {
	switch f := c.fn; {
	case z.cfg.MaxWaitRuns == 0 || f.runMs.n == 0:
		return 0, 0
	case f.model != "" && !z.queue.quiet(c.inv.Tenant):
		return duration(float64(f.waiting()) * f.runMs.v / float64(max(f.fitting(maxNodes), 1))), longModelWait
	case z.backlog() <= leastLongWait || z.queue.quiet(c.inv.Tenant):
		return 0, 0
	}
	return z.backlogAhead(c), max(duration(z.cfg.MaxWaitRuns*c.takesMs()), leastLongWait)
}
