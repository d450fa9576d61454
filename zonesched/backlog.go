package zonesched

import (
	"cmp"
	"math"
	"slices"
	"sort"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// A freed sandbox finds a job with its key or inputs only among many. But a long queue of jobs would delay live
// callers, and get them rejected. So as few jobs wait in the queue as of any backlog, and the others are set aside.
// Those reserve no node and claim no slot, but a job that has won a slot passes it on to one whose data is there.
//
// Jobs that are pinned to this zone come from others without a grant, so they are set aside too, and their senders take
// turns. Grants tell a sender to keep further jobs on its disk. One that ignores that is rejected at a limit.

const (
	// At most maxAside jobs are set aside for their data, and maxAsideMs of work for each running call.
	maxAside, maxAsideMs = 64, 30_000
	// maxPasses is how often a job without a deadline is overtaken, so that a busy key does not starve the others.
	maxPasses = maxAside
	// maxAsideWait is when a job is rejected, and so returns to the disk before its sender gives it up.
	maxAsideWait = maxWait / 3
)

// backlog has the waiting jobs (asynchronous calls) of one function and class, while any has a key or inputs, or
// is pinned here.
type backlog struct {
	queued, aside []*call // in the order of their turns
	runMs         ewma    // the function's synchronous calls may be far shorter
	listed        int     // jobs so far
	// rounds has the call.round of each zone's newest job in aside. A zone has one job in each round.
	rounds map[string]int
}

// isPinnedJob reports whether c is an asynchronous call that another zone has sent without a grant.
func (c *call) isPinnedJob() bool { return c.inv.Async && c.inv.Forwarded != "" && c.fn.pinned() }

func (b *backlog) hasJobOf(zone string) bool {
	return len(b.aside) > 0 && b.rounds[zone] > b.aside[0].round
}

// hasEnoughJobs reports whether no more jobs fit aside. A sender's first ones always do, so that each progresses.
func (qu *queue) hasEnoughJobs(c *call) bool {
	jobs := 0
	for _, b := range qu.backlogs {
		jobs += len(b.aside)
	}
	isFirst := !c.fn.backlogs[classOf(c.inv.Priority)].hasJobOf(c.inv.Forwarded)
	return jobs >= qu.cfg.MaxWaiting && (!isFirst || jobs >= qu.cfg.MaxCalls/2)
}

// backlogged returns wire.Grant.Backlogged. Enough jobs remain to keep the slots busy until the sender resumes.
func (qu *queue) backlogged(zone string) (functions []uint64) {
	for _, b := range qu.backlogs {
		if len(b.aside) == 0 || b.rounds[zone] == 0 || len(functions) == wire.MaxGrantBacklogs {
			continue
		}
		f := b.aside[0].fn
		if float64(len(b.aside))*cmp.Or(b.runMs.v, assumedRunMs) > asyncScaleOutMs*float64(f.h.refs) {
			functions = append(functions, api.Hash(f.name))
		}
	}
	return functions
}

// depth is how many of the jobs should wait in the queue.
func (qu *queue) depth(b *backlog) int {
	if len(b.queued) == 0 {
		return 1
	}
	_, most := qu.asyncDepth(b.queued[len(b.queued)-1], max(cmp.Or(b.runMs.v, assumedRunMs), 1))
	return most
}

// enlist adds a waiting job to its backlog, and reports whether it was set aside.
func (qu *queue) enlist(now time.Time, c *call) bool {
	b := &c.fn.backlogs[c.lane.class]
	keepsOrder := c.fn.maxRunning() < math.MaxInt // a concurrency limit promises that
	isListed := !keepsOrder && (c.affinity != 0 || len(c.inputs) > 0 || len(b.queued) > 0)
	if c.inv.Forwarded != "" {
		isListed = c.isPinnedJob()
	}
	if !c.inv.Async || !isListed || c.backlog != nil || c.lacks.objects > 0 || c.fn.model != "" {
		return false
	}
	c.backlog = b
	b.listed++
	c.seq = b.listed
	b.runMs.w = 0.1
	if len(b.aside) == 0 && len(b.queued) < qu.depth(b) {
		b.queued = append(b.queued, c)
		return false
	}
	if len(b.aside) == 0 || b.rounds == nil {
		b.rounds = map[string]int{}
	} else {
		c.round = max(b.rounds[c.inv.Forwarded], b.aside[0].round)
	}
	c.round++
	b.rounds[c.inv.Forwarded] = c.round
	qu.setAside(now, c, sort.Search(len(b.aside), func(i int) bool { return b.aside[i].round > c.round }))
	return true
}

// asideUntil is when a job that was set aside expires, or returns to the queue on disk.
func (c *call) asideUntil(now time.Time) time.Time { return earliest(now.Add(maxAsideWait), c.expires) }

// setAside moves a job from the queue to a place among those that are set aside, and cancels its timer.
func (qu *queue) setAside(now time.Time, c *call, at int) {
	c.account(now)
	qu.leave(now, c, callAside)
	c.gen++
	c.kind = api.DecisionQueued
	c.backlog.aside = slices.Insert(c.backlog.aside, at, c)
	if !slices.Contains(qu.backlogs, c.backlog) {
		qu.backlogs = append(qu.backlogs, c.backlog)
	}
}

// bringBack lets a job that was set aside join the queue as a new arrival. With its true age, it would win every slot.
func (qu *queue) bringBack(now time.Time, c *call) {
	c.backlog.aside = without(c.backlog.aside, c)
	c.backlog.queued = inOrder(c.backlog.queued, c, func(a, b *call) bool { return a.seq < b.seq })
	if !c.soft.IsZero() && !c.soft.Equal(c.hard) {
		c.soft = c.soft.Add(now.Sub(c.arrived))
	}
	c.account(now)
	c.arrived = now
	qu.join(now, c)
}

// refill replaces the jobs that have left the queue. It runs after each step.
func (z *Zone) refill(now time.Time, out []Action) []Action {
	for _, b := range z.queue.backlogs {
		for len(b.aside) > 0 && len(b.queued) < z.queue.depth(b) {
			c, exists := b.aside[0], false
			c.fn = cmp.Or(z.fleet.find(c.inv), c.fn) // like a job on disk, it gets the newest version
			out, exists = z.renew(now, c, "the call waited", out)
			if exists {
				z.queue.bringBack(now, c)
				out = z.decide(now, c, out)
			}
		}
	}
	z.queue.backlogs = slices.DeleteFunc(z.queue.backlogs, func(b *backlog) bool { return len(b.aside) == 0 })
	return out
}

// heirOf returns the call to which the job w should pass its slot on n, or nil. An older live call of its function goes
// first: one that must load its key would otherwise lose to every job that need not.
func (n *node) heirOf(now time.Time, w *call) *call {
	if w.backlog == nil {
		return nil
	}
	for _, q := range w.fn.lanes {
		for _, c := range q.calls[:min(len(q.calls), matchScan)] {
			isOvertaken := c.hasCaller() && q.class >= w.lane.class && arrivedBefore(c, w) && !c.isStale(now)
			if isOvertaken && c.reservedTag == nil && n.mayInherit(now, c) {
				return c
			}
		}
	}
	if w.fn.maxRunning() < math.MaxInt || w.fn.superseded() && w.inv.Qualifier == "" {
		return nil
	}
	for c := range w.backlog.oldest {
		gains := (len(c.inputs) > 0 || c.key.savesMs > 0) && n.holdsDataOf(c)
		precedes := c.affinity != 0 && c.affinity == w.affinity && c.seq < w.seq
		switch {
		case c == w && gains:
			return nil
		case (gains || precedes) && c.fn == w.fn && n.mayInherit(now, c):
			return c
		case c.passes >= maxPasses || !c.hard.IsZero():
			return nil
		}
	}
	return nil
}

// oldest yields the jobs that may get a slot, in order.
func (b *backlog) oldest(yield func(*call) bool) {
	for _, jobs := range [...][]*call{b.queued, b.aside} {
		for _, c := range jobs[:min(len(jobs), maxAside)] {
			if !yield(c) {
				return
			}
		}
	}
}

func (n *node) mayInherit(now time.Time, c *call) bool {
	waitsForInputs := c.delayed && n.missing(c, 0) > 0
	return !c.hasExpired(now) && !waitsForInputs && c.lacks.objects == 0 && !n.fleet.term.Knows(c.inv.ID)
}

// passOn puts next into the place of w. If both are jobs, their backlog has had its turn, and w begins its wait again.
func (qu *queue) passOn(now time.Time, w, next *call) {
	if !next.inv.Async {
		qu.decideAgain(w)
		return
	}
	for c := range w.backlog.oldest {
		if c == next {
			break
		}
		c.passes++
	}
	qu.setAside(now, w, 0)
	if next.state == callAside {
		qu.bringBack(now, next)
	}
}
