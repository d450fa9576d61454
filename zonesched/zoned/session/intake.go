package session

import (
	"container/list"
	"fmt"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/zonesched/callers"
)

// The loop's mailbox is first come, first served. If calls entered it directly, an overloaded loop would read
// completions, heartbeats and the standbys' pings seconds late: it would lose its nodes and be replaced, and its
// successor would get the same load. So calls wait in an intake, which has one task in the mailbox at a time. That task
// admits a few calls, from the tenants in turn, and queues itself again behind whatever has arrived meanwhile.
//
// Calls that the loop cannot take in time are rejected by the goroutine that has received them, at no cost to the loop.

const (
	// intakeBatch is how many new calls any other message waits for at most.
	intakeBatch = 32
	// A tenant's calls are rejected while its oldest one has waited for longer than intakeDelay. That must be because of
	// load, and not because the loop has paused: the tenant has intakeCrowd waiting calls, or all have four times as many.
	intakeDelay = 250 * time.Millisecond
	intakeCrowd = 256
	// maxIntake limits the waiting calls, however young. A tenant without any may exceed it by a quarter.
	maxIntake = 16384
)

// intake holds the calls that have reached the leader, but not its loop. It is safe for concurrent use.
type intake struct {
	mu       sync.Mutex
	byID     map[string]*waiter // the latest of each ID
	byTenant map[string]*tenantLine
	turns    list.List // of *tenantLine; the first one is next
	waiting  int
	posted   bool // its task is in the mailbox
	rejected uint64
}

// tenantLine is the waiting calls of one tenant. It is never empty.
type tenantLine struct {
	calls list.List // of *waiter, the oldest first
	turn  *list.Element
}

type waiter struct {
	arrival *callers.Arrival
	since   time.Time
	place   *list.Element
}

// add queues a call, or returns its rejection. post says that the intake's task must be put into the mailbox.
func (in *intake) add(now time.Time, zone string, ar *callers.Arrival) (rejection *wire.Response, post bool) {
	in.mu.Lock()
	defer in.mu.Unlock()
	tenant := ar.Call.Tenant
	line := in.byTenant[tenant]
	// A resumed call may be running already, and an earlier leader has admitted it.
	if !ar.Resumed && in.overloadedLocked(now, line) {
		in.rejected++
		why := fmt.Sprintf("zone %s gets more calls than its leader can schedule: %d wait for it", zone, in.waiting)
		return callers.Rejection(ar.Call.ID, api.CodeOverloaded, why, 2*intakeDelay.Milliseconds()), false
	}
	if line == nil {
		line = &tenantLine{}
		line.turn = in.turns.PushBack(line)
		in.byTenant[tenant] = line
	}
	w := &waiter{arrival: ar, since: now}
	w.place = line.calls.PushBack(w)
	in.byID[ar.Call.ID] = w
	in.waiting++
	post = !in.posted
	in.posted = true
	return nil, post
}

func (in *intake) overloadedLocked(now time.Time, line *tenantLine) bool {
	if line == nil {
		return in.waiting >= maxIntake+maxIntake/4
	}
	late := now.Sub(line.calls.Front().Value.(*waiter).since) > intakeDelay
	crowded := line.calls.Len() >= intakeCrowd || in.waiting >= 4*intakeCrowd
	return late && crowded || in.waiting >= maxIntake
}

// next removes the call whose turn it is. It returns nil if none waits.
func (in *intake) next(now time.Time) *callers.Arrival {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.waiting == 0 {
		return nil
	}
	line := in.turns.Front().Value.(*tenantLine)
	in.turns.MoveToBack(line.turn)
	return in.removeLocked(now, line.calls.Front().Value.(*waiter))
}

// take removes a call ahead of its turn. It returns nil if that does not wait.
func (in *intake) take(now time.Time, id string) *callers.Arrival {
	in.mu.Lock()
	defer in.mu.Unlock()
	if w := in.byID[id]; w != nil {
		return in.removeLocked(now, w)
	}
	return nil
}

// removeLocked returns the call as it is after its wait.
func (in *intake) removeLocked(now time.Time, w *waiter) *callers.Arrival {
	ar := w.arrival
	line := in.byTenant[ar.Call.Tenant]
	line.calls.Remove(w.place)
	if line.calls.Len() == 0 {
		in.turns.Remove(line.turn)
		delete(in.byTenant, ar.Call.Tenant)
	}
	if in.byID[ar.Call.ID] == w {
		delete(in.byID, ar.Call.ID)
	}
	in.waiting--
	if waited := now.Sub(w.since); waited >= time.Millisecond {
		ar.Call = new(*ar.Call)
		ar.Call.WaitedMs += float64(waited) / 1e6
		if ar.Call.BudgetMs > 0 {
			ar.Call.BudgetMs = max(ar.Call.BudgetMs-waited.Milliseconds(), 1)
		}
	}
	return ar
}

// taskDone reports whether the task must be put into the mailbox again.
func (in *intake) taskDone() (again bool) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.posted = in.waiting > 0
	return in.posted
}

// offer takes a call on any goroutine. post is Loop.Run if that may do the loop's work, and otherwise Loop.Do.
func (c *Callers) offer(ar *callers.Arrival, post func(func()) bool) (rejection *wire.Response) {
	rejection, first := c.intake.add(time.Now(), c.env.Zone, ar)
	if first && !post(c.admitTask) {
		c.rejectIntake()
	}
	return rejection
}

// admitSome is the intake's task.
func (c *Callers) admitSome() {
	for range intakeBatch {
		ar := c.intake.next(time.Now())
		if ar == nil {
			break
		}
		c.arrive(ar)
	}
	if c.intake.taskDone() && !c.env.Loop.Run(c.admitTask) {
		c.rejectIntake()
	}
}

// Admit gives a call to the core now if it still waits in the intake. A cancellation or a probe must not overtake it.
func (c *Callers) Admit(id string) {
	if ar := c.intake.take(time.Now(), id); ar != nil {
		c.arrive(ar)
	}
}

// InIntake reports whether a call waits for the loop.
func (c *Callers) InIntake(id string) bool {
	c.intake.mu.Lock()
	defer c.intake.mu.Unlock()
	return c.intake.byID[id] != nil
}

// rejectIntake responds to all calls of the intake, which this leader will not take.
func (c *Callers) rejectIntake() {
	for again := true; again; again = c.intake.taskDone() {
		for ar := c.intake.next(time.Now()); ar != nil; ar = c.intake.next(time.Now()) {
			ar.Respond(callers.Rejection(ar.Call.ID, api.CodeUnavailable, "the scheduler has stopped", 500))
		}
	}
}

// Shed returns how many calls were rejected because the loop could not take them in time.
func (m *Manager) Shed() uint64 {
	in := &m.Callers.intake
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.rejected
}
