package zonesched

import (
	"time"

	"github.com/rubato-faas/rubato/api/wire"
)

// A heartbeat lists only the sandboxes that have changed, with a checksum of all. The zone's picture is wrong if it has
// lost or skipped a heartbeat, if a dispatch was lost, or if it has only just got to know the node. It then asks for
// the whole list. Standbys do the same, so that a new leader knows the sandboxes before the nodes report to it.

const (
	// auditAlways is up to how many versions a node's sandboxes are audited after each heartbeat. Those of fuller nodes
	// are audited once per auditInterval, since that reads several cache lines for each version.
	auditAlways   = 32
	auditInterval = 2 * time.Second
	// relistInterval is the least time between two requests for a node's list. It allows one for each heartbeat.
	relistInterval = 250 * time.Millisecond
)

// audit is what the zone knows about its picture of a node's sandboxes.
type audit struct {
	at      time.Time // when it last went through all of them
	askedAt time.Time // for the whole list
	suspect bool      // it has skipped changes, so the next heartbeat that counts is audited
	wrong   bool      // the checksum has differed, and no list has repaired that yet
}

// auditSandboxes verifies the picture of n's sandboxes, and retires those that are no longer wanted. applied says
// whether the heartbeat has counted. On a busy node many do not, so the zone keeps asking until a list has.
func (fl *fleet) auditSandboxes(now time.Time, n *node, hb *wire.Heartbeat, applied bool, out []Action) []Action {
	a := &n.audit
	due := !hb.Partial || len(n.holdings) <= auditAlways || now.Sub(a.at) >= auditInterval
	if due {
		a.at = now
		out = fl.retire(now, n, out)
	}
	switch {
	case !applied:
		a.suspect = a.suspect || due || len(hb.Sandboxes) > 0
	case due || a.suspect || a.wrong:
		a.suspect = false
		a.wrong = hb.Partial && hb.SandboxSum != n.sandboxSum()
	}
	if !a.wrong || !hb.Partial || now.Sub(a.askedAt) < relistInterval {
		return out
	}
	a.askedAt = now
	return append(out, Action{Kind: ActAskSandboxes, Node: n.name, Epoch: hb.Epoch})
}

// sandboxSum is wire.Heartbeat.SandboxSum of the zone's picture.
func (n *node) sandboxSum() (sum uint64) {
	for i := range n.holdings {
		s := n.holdings[i].box()
		r := wire.SandboxReport{Function: s.h.key, State: s.state, Idle: s.idle, Busy: s.busy, Servers: s.servers}
		sum += r.Mark()
	}
	return sum
}
