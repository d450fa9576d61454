package zonesched

import (
	"cmp"
	"time"

	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/zonesched/term"
)

// Any call with an idempotency key may be a retry of one that an earlier leader has started. All of them wait for the
// witnesses until term.ReportTimeout. But a node that stalls counts as alive for longer, and one that has died with its
// leader must not delay them all until it counts as lost. So a call waits on only if there is a sign that a silent
// witness has it: its gateway had sent it to an earlier leader, or a silent node has listed its key.
//
// Neither holds if the gateway has failed with the leader, and the node has stalled before its next report. That call
// can run twice.

// witnessInterval is how often such a call checks whether a witness has reported it.
const witnessInterval = 100 * time.Millisecond

// noteKeys remembers the idempotency keys in a node's report, also on a standby.
func (z *Zone) noteKeys(n *node, hb *wire.Heartbeat) {
	keys := n.previous.keys[:0]
	for i := range hb.Running {
		if key := hb.Running[i].Key; key != "" {
			keys = append(keys, key)
		}
	}
	for i := range hb.Ended {
		if key := hb.Ended[i].Key; key != "" {
			keys = append(keys, key)
		}
	}
	n.previous.keys = keys
	if n.health.silent {
		z.expectKeys(n)
	}
}

// expectKeys makes calls with the keys of a silent node wait for it. Keys beyond Config.MaxCalls are ignored.
func (z *Zone) expectKeys(n *node) {
	for _, key := range n.previous.keys {
		if len(z.expectedKeys) < z.cfg.MaxCalls {
			z.expectedKeys[key] = n
		}
	}
}

// awaitsWitness reports whether a call with an idempotency key must stay parked, since a silent witness may have it.
func (z *Zone) awaitsWitness(now time.Time, c *call) bool {
	key := c.inv.Keyed.KeyOf()
	expired := !c.hard.IsZero() && !now.Before(c.hard)
	if key == "" || expired || !z.term.AwaitsWitness(now) {
		return false
	}
	id := cmp.Or(z.term.Keyed(key), c.inv.ID)
	if before, known := z.term.Peek(id); known {
		witness := z.fleet.byName[before.Node].asWitness(id)
		if !witness.Silent && before.Next(witness, false, false) != term.AsNew {
			return false // it continues where it is
		}
	}
	n := z.expectedKeys[key]
	return c.resumed || n != nil && n.health.silent
}
