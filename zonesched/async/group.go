package async

import (
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// groupRecheck is how soon a final call is loaded again if the disk has members that the index lacks.
const groupRecheck = 200 * time.Millisecond

// group indexes the calls of an api.Group. The index lags behind the disk, so ActLoad has the last word on its end.
type group struct {
	index
	finals []*call
}

// isBusy reports whether it has other calls than final ones.
func (g *group) isBusy() bool { return g.calls > len(g.finals) }

// groups has the groups with calls.
type groups struct {
	byGroup map[api.QueueFilter]*group
	// releasable has all held calls whose groups are not busy.
	releasable []*call
}

// join adds a call to its groups.
func (q *Queue) join(c *call, inv *api.Invocation) {
	for _, id := range inv.Group.All() {
		filter := api.QueueFilter{Tenant: inv.Tenant, Group: id}
		g := q.byGroup[filter]
		if g == nil {
			g = &group{filter: filter}
			q.byGroup[filter] = g
		}
		g.add(c)
		c.groups = append(c.groups, g)
		if id == inv.Group.After {
			c.after = g
			g.finals = append(g.finals, c)
		}
	}
}

// leave removes a call from its groups.
func (q *Queue) leave(c *call) {
	for _, g := range c.groups {
		g.remove(c)
		g.finals = slices.DeleteFunc(g.finals, func(final *call) bool { return final == c })
		if g.calls == 0 {
			delete(q.byGroup, g.filter)
		} else if !g.isBusy() {
			q.releasable = append(q.releasable, g.finals...)
		}
	}
}

// hold keeps a final call out of its lane while its group may have calls, and reports whether it does.
func (q *Queue) hold(now time.Time, c *call) bool {
	if c.after == nil {
		return false
	}
	if mayHaveCalls := c.after.isBusy() || !q.scanned; !mayHaveCalls || q.startedBefore(c) {
		if c.releasedAt.IsZero() {
			c.releasedAt = now
		}
		return false
	}
	if !c.after.isBusy() {
		q.releasable = append(q.releasable, c)
	}
	q.admit(c, false)
	c.state = held
	c.releasedAt = time.Time{}
	c.fn.held++
	return true
}

// releaseFinals queues the held calls whose groups have ended.
func (q *Queue) releaseFinals(now time.Time) {
	if !q.scanned {
		return
	}
	calls := q.releasable
	q.releasable = nil
	for _, c := range calls {
		if c.state == held {
			q.requeue(now, c)
		}
	}
}

// addGroup tells the node of an attempt which group its nested calls join. A forwarded call would queue them in another
// zone, so only calls that make none may leave, and they take no group along.
func (c *call) addGroup(attempt *api.Invocation) {
	below := attempt.Group.Below()
	attempt.Group = nil
	if below != nil && (attempt.Local || c.fn.MakesCalls) {
		attempt.Group = below
		attempt.Local = true
	}
}

// checkGroup returns the result of an attempt, or a failure if its group cannot wait for all that follows from it.
func (c *call) checkGroup(a *wire.Response) *wire.Response {
	if a.Code != api.CodeOK {
		return a
	}
	isMember := c.msg.Call.Group.Innermost() != ""
	nests := c.attempt.Group != nil
	isShared := a.ID != c.attempt.ID // it is the result of another call with the same idempotency key
	failure := &wire.Response{ID: c.attempt.ID, Timing: a.Timing}
	switch {
	case nests && isShared && (isMember || a.Group == ""):
		failure.Code = api.CodeExists // a retry would have a new key, and run
		failure.Message = "a call outside its group has run with its idempotency key, so the group cannot wait for the " +
			"calls that follow: resend it to run it again"
	case nests && a.Group == "":
		failure.Code = api.CodeFunction
		failure.Message = "its nested calls may have missed its group. A function with a concurrency above 1 must pass " +
			"on X-Request-Id in its requests, and the zone's nodes and schedulers must be newer than 0.11.0"
	default:
		return a
	}
	return failure
}
