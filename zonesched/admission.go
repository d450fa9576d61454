package zonesched

import (
	"fmt"
	"math"
	"time"

	"github.com/rubato-faas/rubato/api"
)

const (
	// minLongWait: calls are never rejected for a shorter expected wait.
	minLongWait = 5 * time.Second
	// shortBefore: a full zone runs short calls first. So a waiting call counts as ahead of a new one if it runs at
	// most shortBefore times as long.
	shortBefore = 2
	// longModelWait is the expected wait from which calls of a model are rejected. Their callers are used to queues, and
	// OpenAI's clients wait for as long.
	longModelWait = 10 * time.Minute
)

// overLimit checks a new call against the zone's limits. It returns nil if the call is within them.
func (z *Zone) overLimit(now time.Time, c *call) *rejection {
	inv, qu := c.inv, z.queue
	waiting, ofTenant := len(qu.waiting), qu.tenants.tenantWaiting(inv.Tenant)
	share := qu.limitShare(now, inv, ofTenant)
	switch {
	case len(z.calls) >= qu.cfg.MaxCalls:
		return qu.overloaded("the zone has %d calls in progress, its limit", len(z.calls))
	case float64(waiting) >= share*float64(qu.cfg.MaxWaiting):
		return qu.overloaded("%d calls wait in zone %s, its limit for calls of this priority", waiting, qu.cfg.Zone)
	case ofTenant >= qu.cfg.MaxWaiting/2 && len(qu.tenants.waiting) > 1:
		return qu.overloaded("%d calls of tenant %s wait, its limit while others wait too", ofTenant, inv.Tenant)
	case c.isPinnedJob() && qu.hasEnoughJobs(c):
		return qu.overloaded("%d asynchronous calls wait in zone %s, its limit", qu.cfg.MaxWaiting, qu.cfg.Zone)
	case c.fn.lacksHeadroom(true) && c.fn.waiting() > qu.cfg.MaxWaiting/headroomPart:
		return qu.overloaded("%d calls of %s wait, its limit while its running calls are stuck", c.fn.waiting(), inv.Function)
	}
	r := qu.overWait(c, share)
	if r == nil || c.isGranted() || c.skipsWaitLimits(now) || z.peers.awaitsLink(now, c) {
		return nil
	}
	return r
}

func (qu *queue) overloaded(format string, args ...any) *rejection {
	return &rejection{api.CodeOverloaded, qu.retryMs(), fmt.Sprintf(format, args...)}
}

// overWait checks a new call against the limits on predicted waiting.
func (qu *queue) overWait(c *call, share float64) *rejection {
	if qu.overBacklog(c, share) {
		return qu.overloaded("the queue of zone %s will take %v, its limit for calls of this priority is %v",
			qu.cfg.Zone, qu.backlog().Round(time.Second), time.Duration(share*float64(qu.cfg.MaxBacklog)))
	}
	if wait, most := qu.longWait(c); wait > most {
		r := qu.overloaded("a call of %s would wait for about %v in zone %s, more than %v",
			c.inv.Function, wait.Round(time.Second), qu.cfg.Zone, most.Round(time.Second))
		r.retryMs = max((wait - most).Milliseconds(), 100)
		return r
	}
	return nil
}

// retryMs is the Retry-After of a rejection: about half of the time in which the waiting calls complete.
func (qu *queue) retryMs() int64 {
	ms := qu.backlog().Milliseconds() / 2
	if ms == 0 {
		ms = int64(len(qu.waiting) * 100 / max(qu.totals.slots, 1))
	}
	return min(max(ms, 100), 10_000)
}

// classLimit is the part of Config.MaxWaiting and Config.MaxBacklog up to which a class is accepted. So an overloaded
// zone rejects deferrable calls first and latency calls last.
var classLimit = [classes]float64{classDeferrable: .5, classDefault: 1, classLatency: 1.125}

// A tenant with less than 1/quietPart of the waiting calls may use quietExtra more. Otherwise a busy tenant could fill
// the queue, also with latency calls, and the first call of a quiet tenant would be rejected.
const (
	quietPart  = 16
	quietExtra = .25
)

// limitShare is the part of Config.MaxWaiting and Config.MaxBacklog up to which a call is accepted. waiting is how many
// calls of its tenant wait.
func (qu *queue) limitShare(now time.Time, inv *api.Invocation, waiting int) float64 {
	k, ts := classOf(inv.Priority), &qu.tenants
	// If nobody waited at the last tick, fair is 0 and tells nothing.
	if u := ts.byName[inv.Tenant]; u != nil && len(ts.waiting) > 1 && ts.fair > 0 && u.ahead(now, ts.fair) {
		return classLimit[u.lowered(k)]
	}
	if waiting < qu.cfg.MaxWaiting/quietPart && waiting < len(qu.waiting) {
		return classLimit[k] + quietExtra
	}
	return classLimit[k]
}

// slotsPerCall is how much of the zone a running call of f takes, in slots of nodes like n. Calls that mostly wait
// share a slot, until memory or the places of a single server run out. It is at most 1.
func (n *node) slotsPerCall(f *function) float64 {
	_, share := n.spec.expect(f, false)
	places := float64(max(n.spec.places(f), 1))
	byCalls := float64(n.spec.slots) / float64(max(api.MaxCalls(n.spec.slots), 1))
	byMemory := float64(n.spec.slots) / float64(max(n.spec.memMB/max(f.spec.MemoryMB, 1), 1)) / places
	slots := max(float64(share)/api.WholeSlot, byCalls, byMemory)
	switch {
	case f.spec.SingleServer:
		slots = float64(n.fleet.totals.slots) / places
	case n.spec.hasGuests(f):
		slots = max(slots, 1/places)
	}
	return min(slots, 1)
}

// backlog is how long all slots need for the waiting calls.
func (qu *queue) backlog() time.Duration {
	return duration(math.Max(qu.backlogMs, 0) / float64(max(qu.totals.slots, 1)))
}

// quiet reports whether a tenant has less than its share of the waiting calls. Its calls go first, so what others have
// queued does not delay them for long.
func (qu *queue) quiet(tenant string) bool {
	return qu.tenants.tenantWaiting(tenant)*len(qu.tenants.waiting) < len(qu.waiting)
}

// backlogAhead is how long all slots need for the waiting calls that would run before a new call.
func (qu *queue) backlogAhead(c *call) time.Duration {
	k := classOf(c.inv.Priority)
	isAhead := func(q *lane) bool {
		if f := q.calls[0].fn; f != c.fn && f.lacksHeadroom(true) {
			return false
		}
		shorter := q.class >= k && q.calls[0].takesMs() <= shortBefore*c.takesMs()
		return shorter || q.class == k && q.size == sizeOf(c.runMs) && q.calls[0].fn == c.fn
	}
	ahead, seen := 0.0, 0.0
	stride := 1 + len(qu.lanes)/(2*wideLanes)
	for i := 0; i < len(qu.lanes); i += stride {
		q := qu.lanes[i]
		seen += q.planned
		if isAhead(q) {
			ahead += q.planned
		}
	}
	if stride > 1 && seen > 0 { // the sample tells which share of the backlog is ahead
		ahead *= qu.backlogMs / seen
	}
	return duration(ahead / float64(max(qu.totals.slots, 1)))
}

// overBacklog reports whether a new call exceeds its share of Config.MaxBacklog. If the call has a prediction of
// its own, longer calls do not count: a slow route must not get the fast ones rejected.
func (qu *queue) overBacklog(c *call, share float64) bool {
	limit := time.Duration(share * float64(qu.cfg.MaxBacklog))
	return limit > 0 && c.fn.model == "" && qu.backlog() > limit && !qu.quiet(c.inv.Tenant) &&
		(c.runMs == 0 || qu.policies.byOrder || qu.backlogAhead(c) > limit)
}

// longWait is how long a new call would wait in a full zone, and how long it may wait at most. Both are zero if its
// function has not run yet, or if its tenant is quiet.
func (qu *queue) longWait(c *call) (wait, most time.Duration) {
	switch f := c.fn; {
	case qu.cfg.MaxWaitRuns == 0 || f.runMs.n == 0:
		return 0, 0
	case f.model != "" && !qu.quiet(c.inv.Tenant):
		return duration(float64(f.waiting()) * f.runMs.v / float64(max(f.fitting(maxNodes), 1))), longModelWait
	case qu.backlog() <= minLongWait || qu.quiet(c.inv.Tenant):
		return 0, 0
	}
	return qu.backlogAhead(c), max(duration(qu.cfg.MaxWaitRuns*c.takesMs()), minLongWait)
}

// AsyncCapacity returns how many asynchronous calls the zone should have at most: half of its slots. It is 0 once a
// quarter of the queue is full, since they can wait on disk, and must not get synchronous calls rejected.
func (in *Inspector) AsyncCapacity() int {
	if len(in.queue.waiting) >= in.cfg.MaxWaiting/4 {
		return 0
	}
	slots, _, _ := in.SlotUse()
	return min(slots, in.cfg.MaxCalls) / 2
}
