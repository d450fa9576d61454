package nodeagent

import (
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/meter"
)

// The node meters each execution that has reached its function, whatever its outcome. Rejected dispatches, prewarms
// and downloads are free. Starts that a call waits for, and what continues after a completion, are metered as time
// passes. The shell adds CPU time.

// ongoing is a stream, or the work of a function after its result.
type ongoing struct {
	name     meter.Name
	memoryMB int
	since    time.Time // metered until then
}

// billed returns who pays for a dispatch. A model's memory is shared by all callers, so it does not count.
func billed(m *wire.Run, since time.Time) ongoing {
	if m.Fn.IsModel() {
		return ongoing{meter.Name{Tenant: m.Call.Tenant, Function: meter.ModelPrefix + m.Fn.Model}, 0, since}
	}
	return ongoing{meter.Name{Tenant: m.Fn.Tenant, Function: m.Fn.Name}, m.Fn.MemoryMB, since}
}

// meterExecution counts the execution of m that ev completes, and reports whether it did.
func (n *Node) meterExecution(m *wire.Run, ev *Event) bool {
	failed := ev.Outcome == api.OutcomeInternal || ev.HTTP != nil && ev.HTTP.Status >= 400
	if ev.NotDelivered || ev.Took == 0 && ev.Outcome != api.OutcomeOK || m.Fn.IsModel() && failed {
		return false
	}
	b := billed(m, time.Time{})
	c := meter.Ran(ev.Took-ev.Body, b.memoryMB)
	c.Calls = 1
	n.metered.Add(b.name, c)
	return true
}

// meterOngoing counts the time of o until now. o may be nil.
func (n *Node) meterOngoing(now time.Time, o *ongoing) {
	if o != nil && now.After(o.since) {
		n.metered.Add(o.name, meter.Ran(now.Sub(o.since), o.memoryMB))
		o.since = now
	}
}

// meterStart counts the start of a sandbox until now, once for all calls that wait for it. Call it when those change.
func (n *Node) meterStart(now time.Time, sb *sandboxState) {
	if o := sb.awaited; o != nil && now.After(o.since) {
		c := meter.Ran(now.Sub(o.since), o.memoryMB)
		n.metered.Add(o.name, meter.Counts{StartUs: c.RunUs, StartMBMs: c.MBMs})
	}
	sb.awaited = nil
	i := slices.IndexFunc(sb.runs, func(r *run) bool { return r.phase == phaseStart && !r.m.Prewarm })
	if i >= 0 && !sb.up && sb.model == "" {
		sb.awaited = new(billed(sb.runs[i].m, now))
	}
}

// TakeUsage returns what was used since its last call.
func (n *Node) TakeUsage(now time.Time) meter.Tally {
	for _, s := range n.streams { // sums of integers do not depend on the order
		n.meterOngoing(now, s.billed)
	}
	for _, r := range n.order {
		n.meterOngoing(now, r.billed)
		if r.sb != nil {
			n.meterStart(now, r.sb)
		}
	}
	t := n.metered
	n.metered = meter.Tally{}
	return t
}
