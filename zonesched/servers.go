package zonesched

import "github.com/rubato-faas/rubato/api"

// A server is a sandbox that takes several calls at once. The zone gives calls to a server's places, so reports,
// sandboxes.idle and sandboxes.busy count places. But a node starts, charges and evicts only whole sandboxes. This file
// converts between the two units. For a sandbox that takes one call at a time, they are the same.
//
// There is no single factor. A report divides a server's memory by its declared concurrency, but lists only the places
// that fit into one core. So an idle server that computes has one place, and that has a fiftieth of its memory.

// wholeSandboxes is what a node has of one function version, counted in sandboxes. Servers that still start are left
// out.
type wholeSandboxes struct {
	idle, busy int
	places     int // of each, on average
	heldMB     int // with which each idle one counts
}

// hasServers reports whether the sandboxes of h take several calls at once. It is false for models, whose nodes have
// their own accounting.
func (h *holding) hasServers() bool { return h.concurrency > 1 }

// whole converts s. Reports do not say in which servers the calls run. So it assumes that calls without a tag fill one
// server after the other, as the node prefers. If they are spread more widely, the node evicts another sandbox than the
// zone has chosen, or rejects the dispatch.
func (s *sandboxes) whole() wholeSandboxes {
	if s.servers == 0 && !s.h.hasServers() {
		return wholeSandboxes{idle: s.idle, busy: s.busy, places: 1, heldMB: s.heldMB}
	}
	w := wholeSandboxes{places: max(api.ShareOf(s.idle+s.busy, max(s.servers, 1)), 1)}
	w.busy = s.serversFor(s.busy, w.places)
	w.idle = s.servers - w.busy
	w.heldMB = s.heldMB * w.places // all that is known of a version that was never in the catalog
	if s.h.hasServers() {
		w.heldMB = s.h.wholeMB(s.heldMB)
	}
	return w
}

// serversFor returns how many of the servers that are up are kept busy by so many calls.
func (s *sandboxes) serversFor(calls, places int) int {
	withCalls := 0
	for _, b := range s.tagged {
		withCalls += min(b.calls, 1)
	}
	return min(max(api.ShareOf(calls, places), withCalls), s.servers)
}

// wholeMB converts the memory of a place, which is rounded up, into that of its server.
func (h *holding) wholeMB(placeMB int) int { return min(placeMB*h.concurrency, h.memMB) }

// evict removes an idle sandbox, and returns its memory.
func (s *sandboxes) evict() (heldMB int) {
	w := s.whole()
	s.setIdle(max(s.idle-w.places, 0))
	s.setServers(max(s.servers-1, 0))
	return w.heldMB
}

// growsMB is how much more memory the node charges if a call of peakMB takes a free place. A server is charged its peak
// from its first call on, so further calls add nothing.
func (s *sandboxes) growsMB(peakMB int) int {
	switch {
	case !s.h.hasServers():
		return peakMB - s.heldMB
	case s.busy > 0:
		return 0
	}
	return s.h.wholeMB(peakMB) - s.h.wholeMB(s.heldMB)
}

// sandboxCount is how many sandboxes h has on all nodes, without servers that still start.
func (h *holding) sandboxCount() int {
	if h.servers > 0 || h.hasServers() {
		return h.servers
	}
	return h.idle + h.refs
}

// placesOf is how many calls so many sandboxes of h take at once.
func (h *holding) placesOf(sandboxes int) int {
	return max(sandboxes*(h.idle+h.refs)/max(h.sandboxCount(), 1), sandboxes)
}

// chargeServers updates load.vacantMB after a call of h has begun or completed. One of h's calls carries the amount.
func (n *node) chargeServers(h *holding) {
	if !h.hasServers() {
		return
	}
	var carrier *running
	var calls, starts, callsMB int
	for _, r := range n.running {
		if r.h != h {
			continue
		}
		n.load.vacantMB -= r.vacantMB
		r.vacantMB = 0
		carrier = r
		calls++
		callsMB += r.memMB
		if r.cold {
			starts++
		}
	}
	if carrier == nil {
		return
	}
	busy := max(starts, 1)
	if s := n.sandbox(h); s != nil { // no sum: a start's server may be up already
		busy = max(busy, s.serversFor(calls, s.whole().places))
	}
	carrier.vacantMB = busy*h.memMB - callsMB
	n.load.vacantMB += carrier.vacantMB
}
