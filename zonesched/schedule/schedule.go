// Package schedule decides when a zone's leader fires its schedules. It is a plain state machine: no goroutines, no
// clock, no I/O. Package ticker is its shell. Not safe for concurrent use.
//
// A tick is first queued as an asynchronous call with a derived ID, and stored later. So a crash loses no tick, and the
// next leader finds those in the queue that were not stored. That lets one write cover many ticks of all schedules.
// Times are wall-clock times, without a monotonic reading.
package schedule

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/timerheap"
)

const (
	// MaxCatchUp is how late a tick may be queued. If one is later, only the latest due tick runs.
	MaxCatchUp = 5 * time.Minute
	// Lead is how long before a tick its call is announced, so that a sandbox can start.
	Lead = 5 * time.Second
	// failoverGrace is how long a new leader waits for a pending run before it skips ticks. The queue waits
	// up to async.ack_wait for the nodes' reports before it resumes a run.
	failoverGrace = 10 * time.Second
	retryDelay    = time.Second

	// saveInterval is the minimum time between two writes. After a long outage the queue's results have expired, and
	// only the stored state keeps the latest tick from running again. So urgentSaveInterval applies to a tick that
	// stays the latest for longer than MaxCatchUp.
	saveInterval       = 10 * time.Second
	urgentSaveInterval = 2 * time.Second
	// refreshInterval is the longest time between two writes. A replaced leader may have overwritten the states.
	refreshInterval = 10 * time.Minute
	// orphanTTL is how long a stored state without a schedule is kept, since this leader's catalog may be behind.
	orphanTTL = time.Hour
)

// Core has the schedules of one leader's term.
type Core struct {
	entries map[string]*entry
	// byTenant has the same entries, so that one tenant's change does not read those of all.
	byTenant map[string]map[string]*entry
	orphans  map[string]State
	timers   timerheap.Heap // by key; entries with an action in progress have none
	out      []Action

	started, now    time.Time
	savedAt, saveAt time.Time // saveAt is zero if no write is planned
	dirty, saving   bool
}

// New returns a core without schedules. stored are the states of the last ActSave, by any leader.
func New(now time.Time, stored map[string]State) *Core {
	c := &Core{entries: map[string]*entry{}, orphans: maps.Clone(stored), started: now, now: now}
	c.byTenant = map[string]map[string]*entry{}
	if len(stored) > 0 {
		c.saveAt = now.Add(refreshInterval)
	}
	return c
}

// Step handles an event, and appends the resulting actions to out.
func (c *Core) Step(now time.Time, ev *Event, out []Action) []Action {
	rewound := now.Before(c.now)
	c.now, c.out = now, out
	if rewound {
		c.rewind()
	}
	switch {
	case ev.Kind == EvDefinitions:
		c.define(slices.Collect(maps.Keys(c.byTenant)), ev.Definitions)
	case ev.Kind == EvTenantDefinitions:
		c.define(ev.Tenants, ev.Definitions)
	case ev.Kind == EvPurge:
		maps.DeleteFunc(c.orphans, func(key string, _ State) bool { return strings.HasPrefix(key, ev.Tenant+"/") })
		c.changed(urgentSaveInterval)
	case ev.Kind == EvRun:
		c.accept(ev.Request)
	case ev.Kind == EvDone && ev.Action.Kind == ActSave:
		if c.saving = false; ev.Err != nil {
			c.changed(urgentSaveInterval)
		}
	case ev.Kind == EvDone:
		if e := ev.Action.entry; c.entries[e.key()] == e { // otherwise it was deleted meanwhile
			c.done(e, ev)
		} else if ev.Action.Request != nil {
			c.out = append(c.out, replyTo(ev))
		}
	}
	for t := range c.timers.Expired(now) {
		c.advance(c.entries[t.ID])
	}
	if !c.saving && !c.saveAt.IsZero() && !now.Before(c.saveAt) {
		c.save()
	}
	out, c.out = c.out, nil
	return out
}

// Until returns the time until the core's next timer.
func (c *Core) Until(now time.Time) time.Duration {
	if c.saving || c.saveAt.IsZero() {
		return c.timers.Until(now)
	}
	return min(c.timers.Until(now), max(c.saveAt.Sub(now), 0))
}

// wake schedules advance for this step.
func (c *Core) wake(e *entry) {
	if !e.busy {
		c.timers.Set(e.key(), 0, c.now)
	}
}

// rewind plans again after the clock has gone back.
func (c *Core) rewind() {
	c.started = earlier(c.started, c.now)
	if c.savedAt = earlier(c.savedAt, c.now); !c.saveAt.IsZero() {
		c.saveAt = earlier(c.saveAt, c.now.Add(saveInterval))
	}
	for _, key := range slices.Sorted(maps.Keys(c.entries)) {
		e := c.entries[key]
		e.checkedAt, e.retryAt = time.Time{}, time.Time{}
		c.wake(e)
	}
}

// define adds and changes schedules. It deletes all others of the given tenants.
func (c *Core) define(tenants []string, all []Definition) {
	gone := map[string]*entry{}
	for _, tenant := range tenants {
		maps.Copy(gone, c.byTenant[tenant])
	}
	for _, d := range all {
		key := d.key()
		delete(gone, key)
		e := c.entries[key]
		if e == nil {
			e = &entry{state: c.orphans[key], unsure: true}
			if s := &e.state; s.Recent == nil && s.Last != nil { // 0.4.0 stored only the last run
				s.Recent = []Run{*s.Last}
			}
			c.entries[key] = e
			if c.byTenant[d.Tenant] == nil {
				c.byTenant[d.Tenant] = map[string]*entry{}
			}
			c.byTenant[d.Tenant][key] = e
			delete(c.orphans, key)
		}
		if s := &e.state; s.SinceMs != d.SinceMs {
			e.closeSpan()
			s.SinceMs, s.FromMs, s.Missed, s.Overlapped = d.SinceMs, 0, 0, 0
		}
		e.Definition = d
		e.rewinds = e.state.Rewinds
		c.wake(e)
	}
	for _, key := range slices.Sorted(maps.Keys(gone)) {
		c.reply(gone[key], fmt.Errorf("%w: the schedule was deleted", api.ErrNotFound))
		delete(c.entries, key)
		tenant := gone[key].Tenant
		delete(c.byTenant[tenant], key)
		if len(c.byTenant[tenant]) == 0 {
			delete(c.byTenant, tenant)
		}
		c.timers.Remove(key)
		c.changed(urgentSaveInterval)
	}
}

// changed plans a write, at the given interval after the last one.
func (c *Core) changed(interval time.Duration) {
	if at := c.savedAt.Add(interval); c.saveAt.IsZero() || at.Before(c.saveAt) {
		c.saveAt = at
	}
	c.dirty = true
}

func (c *Core) save() {
	if c.now.Sub(c.started) >= orphanTTL {
		c.orphans = nil
	}
	states := c.states()
	c.saving, c.dirty, c.savedAt, c.saveAt = true, false, c.now, time.Time{}
	if len(states) > 0 {
		c.saveAt = c.now.Add(refreshInterval)
	}
	c.out = append(c.out, Action{Kind: ActSave, States: states})
}

func (c *Core) states() map[string]State {
	states := make(map[string]State, len(c.entries))
	maps.Copy(states, c.orphans)
	for key, e := range c.entries {
		if s := &e.state; s.ThroughMs != 0 || s.Last != nil || len(s.Pending) > 0 {
			states[key] = e.snapshot()
		}
	}
	return states
}

// Unsaved returns the states, and whether they may differ from the stored ones. It is for the end of a term.
func (c *Core) Unsaved() (map[string]State, bool) { return c.states(), c.dirty || c.saving }

// Len returns the number of schedules.
func (c *Core) Len() int { return len(c.entries) }

// Statuses returns a tenant's schedules by name. The reply has a size limit, so they lack Recent, and have only the
// newest pending run.
func (c *Core) Statuses(tenant string) map[string]Status {
	out := map[string]Status{}
	for _, e := range c.byTenant[tenant] {
		s := e.status(c.now)
		s.Recent, s.Pending = nil, s.Pending[max(len(s.Pending)-1, 0):]
		out[e.Name] = s
	}
	return out
}

// Status returns one schedule, or the zero value if the zone does not have it.
func (c *Core) Status(tenant, name string) Status {
	if e := c.entries[tenant+"/"+name]; e != nil {
		return e.status(c.now)
	}
	return Status{}
}

func (e *entry) status(now time.Time) Status {
	e.expireFailures(now)
	s := Status{State: e.snapshot()}
	for _, f := range s.Failures {
		s.Failed += f.Count
	}
	s.Earlier, s.Failures = nil, nil
	if err := cmp.Or(e.Invalid, e.problem, e.rewound(now)); err != nil {
		s.Problem = clip(err.Error())
	}
	return s
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}
