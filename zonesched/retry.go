package zonesched

import (
	"fmt"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// sentSince reports whether the dispatch that completed with m was sent again after the node sent m, perhaps by the
// next leader.
func (n *node) sentSince(m *wire.Completion) bool {
	return slices.ContainsFunc(n.running, func(r *running) bool {
		return r.resent && r.id == m.ID && (m.Seq < r.seq || r.run != nil && m.Epoch.Compare(r.run.Epoch) < 0)
	})
}

// resend retransmits dispatches that were lost: a second after them, the node reports neither the call nor its
// completion. If the first copy is only late, the call still runs once: a node remembers a call until its end is
// acknowledged, and ignores a copy that arrives after its retransmission.
func (z *Zone) resend(now time.Time, n *node, hb *wire.Heartbeat, out []Action) []Action {
	for _, r := range n.running {
		if r.run == nil || r.adopted || !n.overdue(now, r.sentAt) {
			continue
		}
		if r.arrived(hb) {
			if !r.overrunUntil.IsZero() {
				out = z.calls[r.id].regainOverrun(r, out)
			}
			continue
		}
		c := z.calls[r.id]
		isCurrent := c != nil && c.on(n)
		left := time.Duration(r.run.TimeoutMs)*time.Millisecond - now.Sub(r.sentAt).Truncate(time.Millisecond)
		// The call has not begun, so it gets its whole timeout again. That happens once, or it might never fail.
		if isCurrent && !r.run.Retransmitted {
			left = c.timeout(now)
			if c.abandoned() && !c.needsResult() {
				left = 0
			}
			if left >= time.Millisecond {
				c.timeoutAt = now.Add(left + c.left.extra + z.cfg.DispatchGrace)
				r.overrunUntil = time.Time{}
			}
		}
		if left < time.Millisecond {
			if isCurrent {
				out = c.forgoOverrun(r, now.Add(z.cfg.DispatchGrace), out)
			}
			continue
		}
		run := *r.run // a copy, since the shell may still read the old one
		run.Seq, run.TimeoutMs, run.Retransmitted = n.seq.next(now), left.Milliseconds(), true
		r.seq, r.run, r.sentAt, r.resent = run.Seq, &run, now, true
		if c != nil {
			c.resent = true
		}
		z.counters.Resent++
		out = append(out, Action{Kind: ActRun, ID: r.id, Node: n.name, Run: &run})
	}
	return out
}

// arrived reports whether the node has the dispatch: the call runs there, or it has completed and its completion is on
// its way.
func (r *running) arrived(hb *wire.Heartbeat) bool {
	return hb.Runs(r.id) || slices.ContainsFunc(hb.Ended, func(e wire.EndedReport) bool {
		return e.ID == r.id && e.Attempt == r.run.Call.Attempt
	})
}

// dispatchTimeout fails a call whose node did not reply in time, and tells the node to stop it.
func (z *Zone) dispatchTimeout(now time.Time, c *call, out []Action) []Action {
	n := c.run.node
	out = c.stopAll(out)
	z.quarantine(now, n)
	return z.fail(
		now, c, api.CodeDeadline, fmt.Sprintf("node %s did not reply within the call's timeout", n.name), out,
	)
}

// stopOn tells a node to stop c. The slot stays occupied until the node reports the completion: only the node knows
// when the call has really completed.
func (c *call) stopOn(n *node, out []Action) []Action {
	for _, r := range n.running {
		if r.id == c.inv.ID {
			r.adopted = true
		}
	}
	return append(out, Action{Kind: ActCancelRun, ID: c.inv.ID, Node: n.name})
}

// stopAll stops c wherever it runs.
func (c *call) stopAll(out []Action) []Action {
	out = c.stopOn(c.run.node, out)
	if c.second.node != nil {
		out = c.stopOn(c.second.node, out)
		c.second = attempt{}
	}
	return out
}

// attemptOf says to which of c's attempts a completion belongs: 1 for the first, 2 for the second, 0 for neither.
func (c *call) attemptOf(n *node, attempt uint8) int {
	switch {
	case c == nil || c.state != callRunning:
		return 0
	case c.run.node == n && c.run.number == attempt:
		return 1
	case c.second.node == n && c.second.number == attempt:
		return 2
	}
	return 0
}

// on reports whether one of c's attempts runs on n.
func (c *call) on(n *node) bool {
	return c.state == callRunning && (c.run.node == n || c.second.node == n)
}

// requeue makes a call wait again after a rejection or a lost node.
func (z *Zone) requeue(now time.Time, c *call, out []Action) []Action {
	if c.abandoned() {
		return z.fail(now, c, c.left.code, c.left.reason, out)
	}
	c.lastAttempt++
	c.run.number = c.lastAttempt
	out, ok := z.renew(now, c, "the call was to run again", out)
	if !ok {
		return out
	}
	c.run.node, c.delayed, c.lacksSandbox, c.since = nil, false, false, now
	z.queue.join(now, c)
	return z.decide(now, c, out)
}

// lostRunning retries or fails the calls that ran on n and were lost with it.
func (z *Zone) lostRunning(now time.Time, n *node, lost []*running, why string, out []Action) []Action {
	for _, r := range lost {
		delete(z.prewarms.inProgress, r.id) // the node was lost: that is no failure of the function
		c := z.calls[r.id]
		if c == nil || !c.on(n) {
			continue
		}
		if c.second.node != nil { // the other attempt continues
			if c.run.node == n {
				c.promote()
			}
			c.second = attempt{}
			continue
		}
		if r.undelivered {
			out = z.requeue(now, c, out)
			continue
		}
		out = z.lost(now, c, why, out)
	}
	return out
}

// lost handles an attempt whose outcome is unknown. The call runs again if it may.
func (z *Zone) lost(now time.Time, c *call, why string, out []Action) []Action {
	if c.inv.Retryable() && c.losses+1 < z.cfg.MaxAttempts && z.mayRetry() {
		c.losses++
		z.counters.Retries++
		return z.requeue(now, c, out)
	}
	return z.fail(now, c, api.CodeUnavailable, "the call was running when "+why+
		"; it may or may not have had its effects", out)
}

// mayRetry keeps retries of calls that may have run within their budget. The first ten do not count, so that a small
// zone can retry at all.
func (z *Zone) mayRetry() bool {
	return float64(z.counters.Retries) < 10+z.cfg.RetryBudget*float64(z.counters.Accepted)
}

// dispatchFailed handles the failure of one of two attempts while the other continues.
func (z *Zone) dispatchFailed(now time.Time, n *node, m *wire.Completion, out []Action) []Action {
	switch m.Outcome {
	case api.OutcomeInternal:
		z.quarantine(now, n)
	case api.OutcomeRefused:
		n.health.pause(now)
		if m.Code == api.CodeFenced && m.Epoch.Compare(z.term.Epoch()) > 0 {
			z.counters.FencedCompletions++
			out = append(out, Action{Kind: ActFenced, Epoch: m.Epoch})
		}
	}
	return out
}
