package zonesched

import (
	"fmt"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// A streamed call completes early, and the zone has no further duty to its caller. But its slot stays occupied, and the
// zone learns from it only when the node reports the last byte.

// fitsFunction reports whether c's function can take c as it is. Only models and web servers take HTTP requests.
func (c *call) fitsFunction() bool {
	return c.inv.HTTP == nil || c.fn.spec.Web != nil || c.fn.model != ""
}

// rejectHTTP returns a call that does not fit. Its gateway sends it again as an event, if it is small enough.
func (z *Zone) rejectHTTP(now time.Time, c *call, out []Action) []Action {
	why := fmt.Sprintf("version %d of function %s is not a web server", c.fn.spec.Version, c.fn.spec.Name)
	c.kind = api.DecisionRefused
	return z.respond(now, c, wire.Unsupported(c.inv.ID, why), out)
}

// keepForStream leaves the slot of a completed call to its stream, under the name that the node reports. c is nil if
// this leader does not have the call.
func (n *node) keepForStream(now time.Time, id string, c *call) {
	i := slices.IndexFunc(n.running, func(r *running) bool { return r.id == id })
	if i < 0 {
		return
	}
	r := n.running[i]
	n.drop(now, wire.AfterID(id)) // a later heartbeat may have arrived first
	if r.cold {
		r.cold, r.h.starting = false, removeUnordered(r.h.starting, r)
	}
	r.id, r.adopted, r.run, r.stream = wire.AfterID(id), true, nil, c
}

// streamReported handles a stream that has closed or become idle.
func (z *Zone) streamReported(now time.Time, m *wire.Completion, out []Action) []Action {
	n := z.fleet.byName[m.Node]
	if n == nil || n.seq.boot != m.Boot {
		return out
	}
	var c *call
	if i := slices.IndexFunc(n.running, func(r *running) bool { return r.id == m.ID }); i >= 0 {
		c = n.running[i].stream
		n.end(now, i)
	}
	n.seq.told = max(n.seq.told, m.CompletionSeq)
	if n.health.live {
		n.delta(now, m, z.term.Epoch())
	}
	out = z.fleet.sample(m, c, 0, out)
	if c != nil && len(m.Echo.Bins) > 0 {
		z.learnRun(now, c, n, m)
	}
	z.records.Streamed(wire.CallID(m.ID), m)
	out = z.slotFreed(now, n, out)
	if c != nil {
		out = z.lightFreed(now, n, c.fn, out)
	}
	return out
}

// cancelStream stops the stream of a call that has completed, if its record says that it is open on a node of this
// zone.
func (rc *recorder) cancelStream(id string, out []Action) []Action {
	if d, ok := rc.Get(id); ok && d.Stream.Open() {
		out = append(out, Action{Kind: ActCancelRun, ID: id, Node: d.Timing.Node})
	}
	return out
}

// recharge takes over the share of a slot that n has measured for a call that runs. Without usage-based accounting,
// only a slot that is lent or taken back counts.
func (n *node) recharge(r *running, share int) {
	if !n.spec.usageBased && share != api.LentShare {
		if r.share != api.LentShare {
			return
		}
		share = api.WholeSlot
	}
	if share = min(share, api.WholeSlot); share > 0 && share != r.share {
		n.load.setShare(r, share)
		n.assignSlots(r.h)
	}
}
