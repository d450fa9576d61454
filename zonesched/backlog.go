package zonesched

import (
	"cmp"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// A freed sandbox finds a job with its key or inputs only among many. But a long queue of jobs would delay live
// callers, and get them rejected. So as few jobs wait in the queue as of any backlog, and the others are set aside.
// Those reserve no node and claim no slot, but a job that has won a slot passes it on to one whose data is there.

const (
	// At most maxAside jobs are set aside for their data, and maxAsideMs of work for each running call.
	maxAside, maxAsideMs = 64, 30_000
	// maxPasses is how often a job passes a slot on, so that a busy key does not starve the others.
	maxPasses = 16
)

// backlog has the waiting jobs (asynchronous calls) of one function and class, while any of them has a key or inputs.
type backlog struct {
	queued, aside []*call // in order of arrival
	runMs         ewma    // the function's synchronous calls may be far shorter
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
	isListed := c.affinity != 0 || len(c.inputs) > 0 || len(b.queued) > 0
	if !c.inv.Async || !isListed || c.backlog != nil || c.fn.model != "" {
		return false
	}
	c.backlog = b
	b.runMs.w = 0.1
	if len(b.aside) == 0 && len(b.queued) < qu.depth(b) {
		b.queued = append(b.queued, c)
		return false
	}
	qu.setAside(now, c, len(b.aside))
	return true
}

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
	c.backlog.queued = append(c.backlog.queued, c)
	if !c.soft.IsZero() && !c.soft.Equal(c.hard) {
		c.soft = c.soft.Add(now.Sub(c.arrived))
	}
	c.arrived, c.since = now, now
	qu.join(now, c)
}

// refill replaces the jobs that have left the queue. It runs after each step.
func (z *Zone) refill(now time.Time, out []Action) []Action {
	for _, b := range z.queue.backlogs {
		for len(b.aside) > 0 && len(b.queued) < z.queue.depth(b) {
			c, exists := b.aside[0], false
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

// betterJob returns the job to which w should pass its slot on n, or nil.
func (n *node) betterJob(now time.Time, w *call) *call {
	if w.backlog == nil || w.passes >= maxPasses || n.holdsDataOf(w) {
		return nil
	}
	for _, jobs := range [...][]*call{w.backlog.queued, w.backlog.aside} {
		for _, c := range jobs[:min(len(jobs), maxAside)] {
			isInTime := c.hard.IsZero() || now.Before(c.hard)
			if isInTime && c.fn == w.fn && c.lacks.objects == 0 && n.holdsDataOf(c) && !n.fleet.term.Knows(c.inv.ID) {
				return c
			}
		}
	}
	return nil
}

// passOn puts next into the place of w, which begins its wait again.
func (qu *queue) passOn(now time.Time, w, next *call) {
	w.passes++
	qu.setAside(now, w, 0)
	if next.state == callAside {
		qu.bringBack(now, next)
	}
}
