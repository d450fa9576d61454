package sim

import (
	"math"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// maxIdleBacklog is how long the queue of an idle link may take to drain.
const maxIdleBacklog = 50 * time.Millisecond

// IsIdle reports whether a zone is healthy, has no queue, and runs calls in at most half of each node's slots. Call it
// only while the world does not run.
func (w *World) IsIdle(zone int) bool {
	s := w.shards[zone]
	isDisturbed := slices.ContainsFunc(w.cfg.Incidents, func(in Incident) bool {
		return in.Zones.has(zone) && in.At <= w.Now() && w.Now() < in.Until
	})
	if s.lost || isDisturbed || s.core.Inspect().Load().Queued > 0 {
		return false
	}
	for i := range s.fleet.nodes {
		n := &s.fleet.nodes[i]
		if !n.up || n.sick != (Sickness{}) || 2*len(n.runs) > n.group.Core.Slots {
			return false
		}
	}
	return true
}

// IsLinkIdle reports whether the link between two zones is up, and has no backlog in either direction. Call it only
// while the world does not run.
func (w *World) IsLinkIdle(a, b int) bool {
	isIdle := func(from, to int) bool {
		queue := &w.shards[from].net.queues[to]
		_, isUp := w.path(int32(from), int32(to)).sentBy(w.now, 0)
		return isUp && len(queue.copies) == 0 && queue.freeAt <= w.now+int64(maxIdleBacklog)
	}
	return isIdle(a, b) && isIdle(b, a)
}

// Call returns the invocation as its caller has made it.
func (v *Visit) Call() api.Invocation { return v.call }

// IdleTimes returns how long the first attempt of a call from one zone would now take on the slowest node of another,
// or of the same, if nothing else ran. overhead is a cold start, and the time on the link. Call it only while the world
// does not run.
func (w *World) IdleTimes(v *Visit, from, in int) (run, overhead time.Duration) {
	s, q := w.shards[in], requestOf(v.call.Payload)
	truth := &s.fleet.truths[v.Function]
	speed := math.Inf(1)
	for i := range s.fleet.nodes {
		n := &s.fleet.nodes[i]
		speed = min(speed, n.speed[truth.kernel]*n.drift(w.now))
	}
	id := w.shards[from].calls.newID(int32(v.Function), 0, v.number)
	z, _ := noise(w.cfg.Seed, noiseKey(id), v.call.Attempt)
	sent := v.call.InputBytes() + v.call.PayBytes
	runMs, loadMs := truth.timesMs(q, sent, z)
	function := &w.cfg.Functions[v.Function]
	overhead = time.Duration(ns((truth.prepareMs + truth.startMs + ms(int64(function.FirstCall)) + loadMs) / speed))
	if from != in {
		overhead += w.transferTime(from, in, sent) + w.transferTime(in, from, function.responseBytes(q))
	}
	return time.Duration(ns(runMs / speed)), overhead
}

// transferTime returns how long a message with a body would now take on an idle link.
func (w *World) transferTime(from, to int, bytes int64) time.Duration {
	p := w.path(int32(from), int32(to))
	_, _, rounds := splitBody(bytes)
	sentAt, _ := p.sentBy(w.now, callBytes+bytes)
	return time.Duration(sentAt - w.now + (1+2*rounds)*p.latency)
}
