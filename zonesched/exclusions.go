package zonesched

import (
	"slices"
	"time"

	"github.com/rubato-faas/rubato/zonesched/record"
)

// This file says whether a node may take a function's work at all. Free slots, memory and downloads only say when.

// takesPrewarms reports whether f may start a sandbox on n without a call, for whatever reason.
func (n *node) takesPrewarms(f *function) bool {
	return n.fits(f) && !n.health.leaving && !f.isAvoiding(n) && !f.avoidsDisk(n)
}

// checks selects the reasons that do not hold for every use of a node.
type checks uint8

const (
	ifPaused   checks = 1 << iota // not for a node that is offered: it may have been cleared for this very call
	ifLeaving                     // for a cold start
	ifKeptFree                    // for a start at once: the call may still wait for the node
)

// exclusion returns why n may not take c, or "" if it may.
func (c *call) exclusion(now time.Time, n *node, also checks) record.Reason {
	switch f := c.fn; {
	case !n.fits(f):
		return record.Unfit
	case n.spec.memMB < f.leastMB():
		return record.TooSmall
	case also&ifPaused != 0 && n.health.draining:
		return record.Drained
	case also&ifPaused != 0 && !n.health.usable(now):
		return record.Paused
	case n.health.diskFailed && f.avoidsDisk(n) && f.home() != n && !n.sandbox(f.h).hasIdle():
		return record.DiskFailed
	case c.skipsNodes() && f.isAvoiding(n):
		return record.Avoided
	case c.skipsNodes() && slices.Contains(c.failedOn, n.name):
		return record.FailedBefore
	case also&ifLeaving != 0 && n.health.leaving && !n.sandbox(f.h).hasIdle() && c.canStartElsewhere(now):
		return record.Leaving
	case also&ifKeptFree != 0 && c.leavesHeadroom(n):
		return record.Headroom
	case also&ifKeptFree != 0 && c.leavesReserve(now, n):
		return record.OwnCallers
	}
	return ""
}

func (s *sandboxes) hasIdle() bool { return s != nil && s.idle > 0 }
