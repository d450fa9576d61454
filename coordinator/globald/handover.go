package globald

import (
	"context"
	"slices"
	"sync/atomic"
)

// Raft does not need the bus, but without it no zone reaches the leader. An open connection proves nothing, since the
// leader's NATS server may have lost its routes. So the leader keeps asking another replica over the bus, and transfers
// leadership if none replies.
//
// If its successor reaches no replica either, all are probably cut off, and further transfers would gain nothing. But
// the others may reconnect first. So such a leader stays while a zone reaches it, and otherwise waits far longer.

const (
	// maxMissedProbes is how many probes in a row may fail for a leader that has reached a replica.
	maxMissedProbes = 3
	// maxMissedAlone is the same for one that has not: a minute by default. It doubles with each transfer of this
	// replica, at most maxDoublings times, until it reaches another one again.
	maxMissedAlone, maxDoublings = 30, 4
)

// busContact is what a leader knows of its way to the others.
type busContact struct {
	missed        int  // probes in a row
	missedAlone   int  // those of them since the last digest of a zone
	hasReachedOne bool // in this term
}

// mustTransfer reports whether another replica should lead. transfers counts those of this replica since it has last
// reached another one.
func (c *busContact) mustTransfer(others, transfers int, isConnected bool) bool {
	isOnlyOneCutOff := c.hasReachedOne || !isConnected && transfers == 0
	if isOnlyOneCutOff {
		return c.missed >= max(maxMissedProbes, others)
	}
	return c.missedAlone >= maxMissedAlone<<min(transfers, maxDoublings)
}

// handover probes the other replicas, and transfers leadership. The loop owns it.
type handover struct {
	self      *replica
	peers     *peers
	connected func() bool

	contact   busContact
	next      int // the replica to probe; it changes after a failure
	isProbing bool

	// Subscriptions change these.
	transfers atomic.Int32 // see mustTransfer
	hasDigest atomic.Bool  // a zone has reported since the last failed probe
}

// noteAnnouncement notes that a follower reaches its leader.
func (h *handover) noteAnnouncement() {
	if _, mine := h.self.raft.Leader(); !mine {
		h.transfers.Store(0)
	}
}

// probe asks one other replica for its health check, if this one leads.
func (h *handover) probe() {
	others := slices.DeleteFunc(slices.Clone(h.peers.names), func(name string) bool { return name == h.self.id })
	if !h.self.leads || h.isProbing || len(others) == 0 {
		return
	}
	request, err := h.peers.announcer.next()
	if err != nil {
		return
	}
	h.isProbing = true
	name := others[h.next%len(others)]
	h.self.spawn(healthCheckTimeout, func(ctx context.Context) {
		hasReplied := h.connected() && h.peers.ask(ctx, name, request) != nil
		h.self.post(func() { h.probed(hasReplied, len(others)) })
	})
}

func (h *handover) probed(hasReplied bool, others int) {
	h.isProbing = false
	if hasReplied {
		h.contact = busContact{hasReachedOne: h.self.leads}
		h.transfers.Store(0)
		return
	}
	h.next++
	h.contact.missed++
	h.contact.missedAlone++
	if h.hasDigest.Swap(false) {
		h.contact.missedAlone = 0
	}
	if !h.self.leads || !h.contact.mustTransfer(others, int(h.transfers.Load()), h.connected()) {
		return
	}
	h.contact.missed = 0
	h.contact.missedAlone = 0
	h.transfers.Add(1)
	h.self.spawn(requestTimeout, func(ctx context.Context) {
		h.self.log.Warn("no other coordinator replies over the bus: another one should lead",
			"replica", h.self.id, "err", h.self.raft.TransferLeadership(ctx))
	})
}
