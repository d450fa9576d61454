package zonesched

import (
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// A call that waits for a GPU looks idle, and the GPU's memory is not measured. So on a node with
// wire.Heartbeat.LimitAccelerator, each busy sandbox of such a function takes a whole slot. In a server, one call holds
// that slot, and the others are light calls. Only the leader passes the slot on when its holder completes. The node
// thus never counts more than its leader, and rejects no calls of a leader that lacks this rule.
//
// A server with api.Extras.Batching holds its slot in the same way on every node with usage-based accounting: a lone
// call uses a whole core, and further ones share its work.

// guestShare is the share of a call beside the one that holds its sandbox's slot.
const guestShare = api.LentShare + 1

// endlessAfter is the age from which a call, such as a WebSocket, is not expected to complete soon. Clearing its node
// would only stall the server's new visitors.
const endlessAfter = time.Minute

// declares reports whether the node counts f as declared, although its accounting is usage-based. f may be nil.
func (s *nodeSpec) declares(f *function) bool {
	return s.limitsAccelerator && f != nil && f.spec.Needs.Accelerator != ""
}

// hasGuests reports whether the calls in a server of f take one slot together. f may be nil.
func (s *nodeSpec) hasGuests(f *function) bool {
	batches := s.usageBased && f != nil && f.spec.Batching
	return (batches || s.declares(f)) && f.spec.CallsPerSandbox() > 1
}

// nextShare is the share of a slot that one more call of f takes on n.
func (n *node) nextShare(f *function, cold bool) int {
	_, share := n.spec.expect(f, cold)
	if cold || !n.spec.hasGuests(f) {
		return share
	}
	places := 0 // that are free in busy sandboxes
	for _, r := range n.running {
		switch {
		case r.h != f.h:
		case r.share == api.WholeSlot:
			places += f.spec.CallsPerSandbox() - 1
		default:
			places--
		}
	}
	if places > 0 {
		return guestShare
	}
	return api.WholeSlot
}

// assignSlots gives the whole slot to a call in each busy server of h that has no such call. Calls without a tag count
// as filling one server after the other.
func (n *node) assignSlots(h *holding) {
	if !n.spec.hasGuests(h.fn) {
		return
	}
	guests := h.fn.spec.CallsPerSandbox() - 1
	places := map[*tagged]int{}
	for _, r := range n.running {
		if r.h == h && r.share == api.WholeSlot {
			places[r.tagged] += guests
		}
	}
	for _, r := range n.running {
		switch {
		case r.h != h || r.share != guestShare:
		case places[r.tagged] > 0:
			places[r.tagged]--
		default:
			places[r.tagged] = guests
			n.load.setShare(r, api.WholeSlot)
		}
	}
}

// heldByServers reports whether other functions' servers may never release the slot or the memory that f waits for,
// since new calls keep joining them.
func (n *node) heldByServers(now time.Time, f *function) bool {
	var shares, memMB int
	mayDrain := false // a slot is held by its server's oldest call
	for _, r := range n.running {
		if r.h == f.h || !r.h.hasServers() {
			continue
		}
		memMB += r.memMB + r.vacantMB
		if n.spec.hasGuests(r.h.fn) {
			shares += r.share
			isEndless := now.Sub(r.start) > endlessAfter
			mayDrain = mayDrain || r.share == api.WholeSlot && !isEndless
		}
	}
	holdAccelerator := n.spec.limitsAccelerator && n.free() <= 0 && shares > 0
	holdAllSlots := shares >= n.spec.slots*api.WholeSlot && mayDrain
	holdMemory := n.spec.memMB-memMB < f.leastMB() && n.drainsSoon(now)
	return holdAccelerator || holdAllSlots || holdMemory
}

// drainsSoon reports whether n can be cleared without stalling its servers' visitors for long. Streams and long polls
// may never complete, and the nested calls of a caller could not start on a node that is being cleared.
func (n *node) drainsSoon(now time.Time) bool {
	return !slices.ContainsFunc(n.running, func(r *running) bool {
		isLong := now.Sub(r.start)+duration(n.fleet.restMs(now, r)) > minClearWait
		return isLong || r.stream != nil || r.h.callerMB > 0
	})
}
