package nodeagent

import (
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api/wire"
)

// A node remembers a call until the zone has acknowledged its completion. Until then, another dispatch of the call
// starts nothing. This file also has what the node must know of a call afterwards.

// send sends a call's completion, and keeps it until the zone acknowledges it.
func (n *Node) send(now time.Time, c *wire.Completion, out []Action) []Action {
	n.unacked = append(n.unacked, &unacked{c: c, sentAt: now})
	if len(n.unacked) > n.cfg.MaxUnacked {
		n.forgotten.add(now, n.unacked[0].c)
		n.unacked = n.unacked[1:]
		n.dropped++
	}
	return append(out, n.complete(n.withDeltas(now, c)))
}

// unacked is a completion that the zone has not acknowledged.
type unacked struct {
	c      *wire.Completion
	sentAt time.Time
}

func (n *Node) find(id string, attempt uint8) *unacked {
	for _, u := range n.unacked {
		if u.c.ID == id && u.c.Attempt == attempt {
			return u
		}
	}
	return nil
}

func (n *Node) acked(now time.Time, ids []string) {
	n.unacked = slices.DeleteFunc(n.unacked, func(u *unacked) bool {
		if !slices.Contains(ids, u.c.ID) {
			return false
		}
		n.forgotten.add(now, u.c)
		return true
	})
}

func (n *Node) resend(now time.Time, out []Action) []Action {
	for _, u := range n.unacked {
		if now.Sub(u.sentAt) >= n.cfg.ResendAfter {
			out = n.sendAgain(now, u, out)
		}
	}
	return out
}

func (n *Node) sendAgain(now time.Time, u *unacked, out []Action) []Action {
	u.sentAt = now
	c := *u.c
	c.Resent = true
	c.Sandboxes, c.Objects, c.Evicted = nil, nil, nil
	return append(out, n.complete(&c))
}

// retransmission is a dispatch that replaces an earlier copy. If the leader has reconnected in between, that copy can
// still wait in a NATS server that has stalled, and arrive after the node has forgotten the call.
type retransmission struct {
	id  string
	seq uint64
	at  time.Time
}

// retransmissionTTL is how long a node expects the earlier copy. By then the other servers have closed their routes to
// the stalled one. Beyond Config.MaxUnacked retransmissions, the node forgets the oldest.
const retransmissionTTL = time.Minute

// isSuperseded reports whether a dispatch of the current epoch arrives after its own retransmission.
func (n *Node) isSuperseded(m *wire.Run) bool {
	return slices.ContainsFunc(n.retransmissions, func(r retransmission) bool {
		return r.id == m.Call.ID && m.Seq < r.seq
	})
}

func (n *Node) noteRetransmission(now time.Time, m *wire.Run) {
	n.retransmissions = append(n.retransmissions, retransmission{m.Call.ID, m.Seq, now})
	if len(n.retransmissions) > n.cfg.MaxUnacked {
		n.retransmissions = n.retransmissions[1:]
	}
}

func (n *Node) expireRetransmissions(now time.Time) {
	for len(n.retransmissions) > 0 && now.Sub(n.retransmissions[0].at) > retransmissionTTL {
		n.retransmissions = n.retransmissions[1:]
	}
}
