package zonesched

import (
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/zonesched/term"
)

// The outcome of an attempt is evidence about its node or zone, and about its version. Each attempt counts once: at its
// response, or as soon as it is abandoned and seems hung. Such an attempt may have no response until its run timeout,
// and its node must not attract calls for that long.

// judge learns from the outcome of an attempt that is running or forwarded.
func (c *call) judge(now time.Time, a *wire.Response, qu *queue) {
	if c.left.judged {
		return
	}
	c.left.judged = true
	if c.state == callForwarded {
		c.judgeZone(now, a)
		c.measureTimeout(now, a.Code)
		return
	}
	c.fn.demand.hasTimedOut = c.fn.demand.hasTimedOut || a.Code == api.CodeDeadline
	fleet := c.run.node.fleet
	fleet.runs.count(now, c.fn, c.version, c.inv, c.asSeen(a))
	avoided := len(c.fn.sick.avoided)
	fleet.judge(now, c, a)
	if len(c.fn.sick.avoided) > avoided {
		qu.nodeGone(c.run.node)
	}
}

// judgeIfHung judges an abandoned attempt that continues by what its caller has seen, once it seems hung.
func (c *call) judgeIfHung(now time.Time, qu *queue) {
	hungHere := c.state == callRunning && c.seemsHung(now)
	hungThere := c.state == callForwarded && !now.Before(c.departure.hungAt)
	if !hungHere && !hungThere {
		return
	}
	seen := &wire.Response{ID: c.inv.ID, Code: c.left.code}
	c.judge(now, seen, qu)
	// Only the node knows how long the call has executed. But by now it would have stopped one that had not begun.
	executed := now.Sub(c.left.reportedAt)
	if hungHere && c.left.isReported() && executed >= term.ReportTimeout {
		seen.Timing.RunMs = ms(executed)
		c.countGivenUp(now, seen)
	}
}
