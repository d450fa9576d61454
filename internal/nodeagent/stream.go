package nodeagent

import (
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// A call with a streamed request or response completes early, and a stream takes over its slot until the last byte. A
// web server's stream that mostly waits, like a WebSocket, becomes an idle connection: it has no slot, and its time is
// not sampled. What a shared sandbox uses for its waiting calls and idle connections is measured, see loadMeasured.

// stream is the rest of a call after its completion.
type stream struct {
	sb            *sandboxState
	slot          *run             // in sb.after and Node.order; nil for an idle connection
	web, exchange bool             // of its function; of its dispatch
	early         *wire.Completion // without its result
	head          *api.HTTPResponse
	gpuFrom       float64
	billed        *ongoing
	status        StatusClass
	exempt        bool // see api.Invocation
	waits         bool // it has been idle, even if it had to keep its slot
}

// retireGrace is how long the idle connections of a replaced version stay open. Their clients then reconnect.
const retireGrace = 30 * time.Second

// openStream takes over the slot of r, which has just completed with c.
func (n *Node) openStream(r *run, sb *sandboxState, c *wire.Completion, status StatusClass) {
	early := *c
	early.Result, early.HTTP = nil, nil
	n.streams[c.ID] = &stream{
		sb: sb, slot: n.occupyAfter(r.since, sb, r.m), web: r.m.Fn.Web != nil, exchange: r.m.Exchange, early: &early,
		head: c.HTTP, gpuFrom: r.gpuFrom, status: status, exempt: r.m.Call.Exempt,
	}
	n.streams[c.ID].slot.measured = r.measured
	sb.streams++
	sb.strict = r.m.Fn.Concurrency > 0
}

// streamIdle turns a stream into an idle connection. At Config.MaxIdleConnections it keeps its slot.
func (n *Node) streamIdle(now time.Time, ev *Event, out []Action) []Action {
	s := n.streams[ev.ID]
	if s == nil || s.waits {
		return out
	}
	if s.waits = true; n.idleConns >= n.cfg.MaxIdleConnections {
		return out
	}
	n.releaseAfter(s.sb, s.slot)
	s.slot = nil
	s.sb.idleConns++
	n.idleConns++
	return n.reportStream(now, s, wire.StreamIdle, ev, out)
}

// streamClosed frees what a stream has held. A handler that takes one call at a time may still be working on a stream
// that was cut off, so it is terminated.
func (n *Node) streamClosed(now time.Time, ev *Event, out []Action) []Action {
	s := n.streams[ev.ID]
	if s == nil {
		return out
	}
	delete(n.streams, ev.ID)
	n.meterOngoing(now, s.billed)
	sb := s.sb
	sb.streams--
	if s.slot != nil {
		n.releaseAfter(sb, s.slot)
	} else {
		sb.idleConns--
		n.idleConns--
	}
	if sb.idleConns == 0 {
		n.chargeIdleConns(now, sb, 0)
	}
	if !s.waits { // idle connections time out in healthy servers too
		n.recordResult(now, sb, ev.Outcome, s.status)
	}
	cutOff := ev.Outcome == api.OutcomeTimeout || ev.Outcome == api.OutcomeCanceled
	switch {
	case n.pool.byID[sb.id] == nil:
	case cutOff && !s.web && sb.concurrency == 1 && sb.model == "":
		out = n.dropSandbox(sb, out)
	case len(sb.runs) == 0:
		out = n.idle(now, sb, out)
	}
	return n.reportStream(now, s, wire.StreamClosed, ev, out)
}

// reportStream tells the zone that a stream has freed its slot, or has closed.
func (n *Node) reportStream(now time.Time, s *stream, state wire.StreamState, ev *Event, out []Action) []Action {
	n.touched[s.sb.fnKey] = true
	if !s.exchange {
		return n.report(out)
	}
	c := *s.early
	c.ID, c.Stream, c.Streams, c.Exchange = wire.AfterID(c.ID), state, false, false
	c.Outcome, c.Code, c.Message = ev.Outcome, ev.Code, ev.Err[:min(len(ev.Err), wire.MaxMessage)]
	c.FirstByteMs, c.RunMs, c.SoloMs = millis(ev.FirstByte), millis(ev.Took), n.soloMs(s.gpuFrom, s.head)
	c.ResultBytes = ev.ResultBytes
	if s.waits {
		c.Echo = api.Echo{}
	}
	return append(out, n.complete(n.withDeltas(now, &c)))
}

// minLoadChange is the smallest change of a sandbox's load that counts, in thousandths of a slot. It keeps noise from
// causing reports.
const minLoadChange = api.WholeSlot / 10

// loadMeasured charges a shared sandbox's long calls and streams with the CPU that they use now. Until then they count
// like the function's typical call, although many of them only wait: long polls, event streams, queries to a database.
func (n *Node) loadMeasured(now time.Time, ev *Event, out []Action) []Action {
	sb := n.pool.byID[ev.Sandbox]
	if sb == nil {
		return out
	}
	var long []*run
	charged, adjusted := 0, false
	for _, r := range slices.Concat(sb.runs, sb.after) {
		if r.phase == phaseExec && now.Sub(r.since) >= ev.Took {
			long, charged, adjusted = append(long, r), charged+n.share(r.m), adjusted || r.measured
		}
	}
	if len(long) == 0 || !n.cfg.ByUse || sb.declared {
		if sb.idleConns > 0 && n.chargeIdleConns(now, sb, ev.Share) {
			return n.report(out)
		}
		return out
	}
	changed := n.chargeIdleConns(now, sb, 0) // the long calls are charged instead
	lower := 2*ev.Share < charged && charged-ev.Share >= minLoadChange
	if lower || adjusted && ev.Share > charged+charged/2+minLoadChange {
		for _, r := range long {
			m := *r.m // a copy, since the shell reads the first one
			m.Share = min(max(ev.Share/len(long), 1), api.WholeSlot)
			m.WarmShare = m.Share
			r.m, r.measured = &m, true
		}
		changed = true
	}
	if changed {
		n.touched[sb.fnKey] = true
		out = n.report(out)
	}
	return out
}

// chargeIdleConns gives the idle connections of a sandbox one share of a slot for all, or none if it is small. It
// reports whether that has changed.
func (n *Node) chargeIdleConns(now time.Time, sb *sandboxState, share int) bool {
	was := 0
	if sb.connLoad != nil {
		was = sb.connLoad.m.Share
	}
	if share = min(share, api.WholeSlot); share < minLoadChange {
		share = 0
	}
	if share == was || share > 0 && max(share-was, was-share) < minLoadChange {
		return false
	}
	n.vacate(sb.connLoad)
	if sb.connLoad = nil; share > 0 {
		id := wire.ConnectionsID(n.cfg.Name, sb.id)
		sb.connLoad = &run{
			fnKey: sb.fnKey, phase: phaseIdleConns, accepted: now,
			m: &wire.Run{Call: api.Invocation{ID: id}, Share: share},
		}
		n.order = append(n.order, sb.connLoad)
	}
	return true
}

// retire starts the grace period of the idle connections of a version that can no longer be called.
func (n *Node) retire(now time.Time, fnKey string) {
	for _, s := range n.pool.byFunction[fnKey] {
		if s.retired.IsZero() {
			s.retired = now
		}
	}
}

// cutStreams stops the streams of a blocked tenant's version after retireGrace, or after their run timeout.
func (n *Node) cutStreams(now time.Time, fnKey string, out []Action) []Action {
	for _, sb := range n.pool.byFunction[fnKey] {
		for _, slot := range sb.after {
			id := wire.CallID(slot.m.Call.ID)
			overdue := now.After(slot.until()) || now.Sub(sb.retired) >= retireGrace
			if s := n.streams[id]; s != nil && !s.exempt && overdue {
				out = append(out, Action{Kind: ActStop, ID: id, Sandbox: sb.id, Outcome: api.OutcomeCanceled})
			}
		}
	}
	return out
}

// lingers reports whether only idle connections keep the sandbox of a replaced version alive, for too long.
func (s *sandboxState) lingers(now time.Time) bool {
	return s.idleConns > 0 && len(s.runs)+len(s.after) == 0 && !s.retired.IsZero() && now.Sub(s.retired) >= retireGrace
}

func millis(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
