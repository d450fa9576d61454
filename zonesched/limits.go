package zonesched

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/zonesched/record"
	"github.com/rubato-faas/rubato/zonesched/term"
)

// limit is api.Controls.MaxRunning of a function, for all its versions, or api.TenantLimits.MaxRunning. Calls beyond it
// are held outside the queue, so they reserve no node, start no sandbox, are not forwarded, and do not make the zone
// look overloaded.
type limit struct {
	tenant  string // empty for the limit of a function
	max     int
	running int     // calls that have a slot, changed by node.begin and node.end
	queued  int     // calls in the queue, changed by queue.join and queue.leave
	held    []*call // in order of arrival
	async   int     // how many of held are asynchronous
	// throttled counts the synchronous calls that were rejected.
	throttled uint64
}

// limits are those of all functions.
type limits struct {
	byName  map[string]*limit // by "tenant/name"
	holding []*limit          // those with held calls, also of tenants; the order depends on events only
	held    int               // all their calls; at most Config.MaxWaiting
}

const (
	// maxHeld limits the held calls of a limit. Further ones are rejected.
	maxHeld = 1000
	// maxHeldAsync limits the asynchronous ones among them. Further ones return to their queue, where they take no
	// capacity from other functions.
	maxHeldAsync = 64
	// limitRetryMs is the Retry-After of a call that a limit has rejected.
	limitRetryMs = 1000
)

// hasCapacity reports whether one more call may join the queue or start. A nil limit always allows it.
func (l *limit) hasCapacity() bool { return l == nil || l.running+l.queued < l.max }

// count counts a dispatch once more (sign 1) or once less (-1).
func (l *limit) count(n *node, r *running, sign int) {
	if l != nil && !strings.HasPrefix(r.id, prewarmPrefix) && !wire.IsConnections(r.id, n.name) {
		l.running += sign
	}
}

// enqueue counts a call in the queue once more (sign 1) or once less (-1).
func (l *limit) enqueue(sign int) {
	if l != nil {
		l.queued += sign
	}
}

// of returns the limit for the sandboxes with this key, or nil.
func (ls *limits) of(key string) *limit {
	name, _, _ := strings.Cut(key, "@")
	return ls.byName[name]
}

// setLimits takes over the limits of EvFunctions.
func (z *Zone) setLimits(now time.Time, ev *Event, out []Action) []Action {
	var changed []*limit
	for i := range ev.Functions {
		name := ev.Functions[i].ID()
		most, limited := ev.MaxRunning[name]
		changed = z.fleet.setLimit(name, most, limited, changed)
	}
	for _, id := range ev.Deleted {
		changed = z.fleet.setLimit(id, 0, false, changed)
	}
	if len(changed) == 0 {
		return out
	}
	z.recount()
	for _, c := range z.queue.waiting {
		if l := c.fn.h.limit; l != nil && l.running+l.queued > l.max {
			z.queue.decideAgain(c)
		}
	}
	for _, l := range changed {
		for l.max == 0 && len(l.held) > 0 { // they are rejected, or run without a limit
			out = z.release(now, l.held[0], out)
		}
	}
	return out
}

// setLimit changes or removes a limit, and appends it to changed if it differs. A removed one has the maximum 0.
func (fl *fleet) setLimit(name string, most int, limited bool, changed []*limit) []*limit {
	ls := &fl.limits
	l := ls.byName[name]
	switch {
	case l == nil && !limited, l != nil && limited && l.max == most:
		return changed
	case l == nil:
		l = &limit{}
		ls.byName[name] = l
	case !limited:
		delete(ls.byName, name)
	}
	l.max = most
	for _, h := range fl.holdingsOf[name] {
		h.limit = ls.byName[name]
	}
	return append(changed, l)
}

// recount counts the calls of all limits from scratch, after some have been added or replaced. Other limits than those
// of present calls count none already.
func (z *Zone) recount() {
	counted := map[*limit]bool{nil: true}
	fromScratch := func(l *limit) *limit {
		if !counted[l] {
			counted[l] = true
			l.running, l.queued = 0, 0
		}
		return l
	}
	for _, n := range z.fleet.nodes {
		for _, r := range n.running {
			fromScratch(r.h.limit).count(n, r, 1)
			fromScratch(z.fleet.accounts.limitOfRun(r)).count(n, r, 1)
		}
	}
	for _, c := range z.queue.waiting {
		fromScratch(c.fn.h.limit).enqueue(1)
		fromScratch(z.fleet.accounts.limitOf(c)).enqueue(1)
	}
}

// countsAll reports whether this leader knows what runs. A new one does not until its nodes have reported or are lost.
func (z *Zone) countsAll(now time.Time) bool {
	if z.term.LedFor(now) < term.ReportTimeout && !z.term.KnowsNodes(now) {
		return false
	}
	return z.fleet.nodesReported()
}

// nodesReported reports whether all live nodes have reported to this leader.
func (fl *fleet) nodesReported() bool {
	return fl.term.Silent() == 0 || !slices.ContainsFunc(fl.nodes, func(n *node) bool { return n.health.silent })
}

// KnowsRunning reports whether all nodes and other zones have told this leader which calls they have, or are lost.
func (in *Inspector) KnowsRunning(now time.Time) bool {
	return in.term.Silent() == 0 && (in.term.LedFor(now) >= term.ReportTimeout || in.term.KnowsNodes(now))
}

// noteHeld adds the time that an asynchronous call has waited for its limit in its queue, for its record.
func (c *call) noteHeld(d time.Duration, as accounts) {
	if d <= 0 {
		return
	}
	if l := cmp.Or(c.fn.h.limit, as.limitOf(c)); l != nil {
		c.limited = record.Limit{Reached: true, MaxRunning: l.max, OfTenant: l.tenant != "", WaitedMs: ms(d)}
	}
}

// overMax returns the limit that must hold a call in the queue, or nil. starts: it has a slot, so it goes before the
// other calls in the queue.
func (z *Zone) overMax(now time.Time, c *call, starts bool) *limit {
	for _, l := range [...]*limit{c.fn.h.limit, z.fleet.accounts.limitOf(c)} {
		if l != nil && (l.running >= l.max || !starts && l.running+l.queued > l.max || !z.countsAll(now)) {
			return l
		}
	}
	return nil
}

// hold takes a call out of the queue until its limit allows it, or rejects it.
func (z *Zone) hold(now time.Time, c *call, l *limit, out []Action) []Action {
	ls := &z.fleet.limits
	c.account(now)
	c.limited.MaxRunning, c.limited.OfTenant, c.limited.Reached = l.max, l.tenant != "", true
	until := c.heldUntil()
	switch {
	case l.max == 0:
		return z.throttle(now, c, l, "no call may run", out)
	case len(l.held) >= maxHeld || c.inv.Async && l.async >= maxHeldAsync || ls.held >= z.cfg.MaxWaiting:
		return z.throttle(now, c, l, "too many calls are waiting", out)
	case !now.Before(until):
		return z.throttle(now, c, l, "the call has no time to wait", out)
	}
	z.queue.leave(now, c, callHeld)
	c.heldBy, c.delayed, c.lacksSandbox = l, false, false
	if c.kind == api.DecisionRun {
		c.kind = api.DecisionQueued
		z.counters.Queued++
	}
	if len(l.held) == 0 {
		ls.holding = append(ls.holding, l)
	}
	l.held = inOrder(l.held, c, arrivedBefore)
	if ls.held++; c.inv.Async {
		l.async++
	}
	z.records.of(now, c).Limit = c.limited
	return append(out, c.wakeAt(until))
}

// heldUntil is when a held call is rejected. With a budget, that is when the rest of it is too short to run.
func (c *call) heldUntil() time.Time {
	until := c.arrived.Add(maxWait)
	switch {
	case c.inv.Async: // it would only return from its queue
		return earliest(until, c.expires)
	case c.hard.IsZero():
		return c.arrived.Add(c.fn.spec.Timeout)
	}
	return slices.MinFunc([]time.Time{until, c.hard.Add(-duration(c.takesMs()))}, time.Time.Compare)
}

// unhold removes a call from the held ones.
func (fl *fleet) unhold(now time.Time, c *call) {
	l, ls := c.heldBy, &fl.limits
	c.limited.WaitedMs += ms(now.Sub(c.since))
	c.account(now)
	c.heldBy, c.state = nil, callEnded
	if l.held = without(l.held, c); len(l.held) == 0 {
		ls.holding = removeUnordered(ls.holding, l)
	}
	if ls.held--; c.inv.Async {
		l.async--
	}
}

// release lets a held call decide again.
func (z *Zone) release(now time.Time, c *call, out []Action) []Action {
	z.fleet.unhold(now, c)
	if d := z.records.At(c.rec); d != nil {
		d.Limit = c.limited
	}
	out, ok := z.renew(now, c, "the call waited", out)
	if !ok {
		return out
	}
	z.queue.join(now, c)
	return z.decide(now, c, out)
}

// releaseAll releases held calls, as far as their limits allow. It runs after each step.
func (z *Zone) releaseAll(now time.Time, out []Action) []Action {
	ls := &z.fleet.limits
	for _, l := range slices.Backward(ls.holding) { // backwards, since the last one replaces a removed one

		for len(l.held) > 0 && l.hasCapacity() && z.countsAll(now) {
			out = z.release(now, l.nextHeld(now), out)
		}
	}
	return out
}

// heldTooLong handles the timer of a held call.
func (z *Zone) heldTooLong(now time.Time, c *call, out []Action) []Action {
	if z.term.Knows(c.inv.ID) { // a node has reported meanwhile that an earlier leader started it
		return z.release(now, c, out)
	}
	why := fmt.Sprintf("the call waited for %v", now.Sub(c.arrived).Round(time.Millisecond))
	return z.throttle(now, c, c.heldBy, why, out)
}

// throttle rejects a call because of its limit.
func (z *Zone) throttle(now time.Time, c *call, l *limit, why string, out []Action) []Action {
	if !c.inv.Async {
		l.throttled++
	}
	c.limited.MaxRunning, c.limited.Rejected = l.max, true
	message := fmt.Sprintf("function %s is at its concurrency limit in zone %s (max-running %d): %s",
		c.fn.spec.Name, z.cfg.Zone, l.max, why)
	if l.tenant != "" {
		message = fmt.Sprintf("too many running calls in zone %s (%s): %s", z.cfg.Zone, why,
			api.DescribeLimit(l.tenant, "max-running", fmt.Sprintf("%d per zone", l.max)))
	}
	return z.rejectLimited(now, c, api.CodeOverloaded, message, out)
}

// rejectLimited rejects a call for a limit or a blocked tenant, in this zone or in another one. An asynchronous call
// returns to its queue.
func (z *Zone) rejectLimited(now time.Time, c *call, code api.Code, message string, out []Action) []Action {
	if c.losses == 0 {
		c.kind = api.DecisionRefused
		if d := z.records.At(c.rec); d != nil {
			d.Kind = c.kind.String()
		}
	}
	return z.respond(now, c, &wire.Response{
		ID: c.inv.ID, Code: code, Message: message, RetryMs: limitRetryMs, Limited: true,
		Rejected: c.losses == 0 && !c.resumed,
	}, out)
}

// maxRunning is the lower of the limits of f and its tenant, or math.MaxInt.
func (f *function) maxRunning() int {
	most := math.MaxInt
	if l := f.h.limit; l != nil {
		most = l.max
	}
	switch a := f.account; {
	case a.blocked():
		most = 0
	case a != nil && a.Limits.MaxRunning > 0:
		most = min(most, a.Limits.MaxRunning)
	}
	return most
}

// mayWarm reports whether f's limits let calls use one more sandbox. A staged version needs one to be checked.
func (f *function) mayWarm() bool {
	most := f.maxRunning()
	if f.staged {
		most = max(most, 1)
	}
	return most == math.MaxInt || f.boxes(most) < most
}

// Limits returns the limit of "tenant/name" if it has one, or with "" all limits in order of name.
func (in *Inspector) Limits(function string) []zoneview.Limit {
	names, out := []string{function}, []zoneview.Limit{}
	if function == "" {
		names = sortedKeys(in.fleet.limits.byName)
	}
	for _, name := range names {
		if l := in.fleet.limits.byName[name]; l != nil {
			out = append(out, zoneview.Limit{
				Zone: in.cfg.Zone, Function: name, MaxRunning: l.max, Running: l.running, Waiting: len(l.held),
				Throttled: l.throttled,
			})
		}
	}
	return out
}

// Backlogged returns the record of an asynchronous call that is still in its queue.
func (in *Inspector) Backlogged(id, function string) (record.Decision, bool) {
	f := in.fleet.fns[function]
	if f == nil {
		return record.Decision{}, false
	}
	var reached record.Limit
	switch {
	case f.waiting() > 0 && f.h.refs+f.waiting() < f.maxRunning(): // it is paced, see AsyncWindow
	case f.h.limit != nil:
		reached = record.Limit{MaxRunning: f.h.limit.max, Reached: true}
	case f.account != nil && f.account.Limits.MaxRunning > 0:
		reached = record.Limit{MaxRunning: f.account.Limits.MaxRunning, OfTenant: true, Reached: true}
	}
	d := record.New(id)
	d.Function, d.Version, d.Policy, d.Async = f.name, f.spec.Version, in.policies.configured.Name(), true
	d.Kind, d.Limit = api.DecisionQueued.String(), reached
	return d, true
}
