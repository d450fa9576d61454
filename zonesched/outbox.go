package zonesched

import (
	"fmt"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/zonesched/internal/link"
	"github.com/rubato-faas/rubato/zonesched/record"
)

// Calls wait in a zone's outbox while the link's window is full or the zone's grant is late. On the link itself they
// would delay NATS' pings until the connection closes, and nobody would know whether they have run. From the outbox
// they can still return.

const (
	// grantGrace is how long after a grant has expired calls that cannot run here wait for the next one. On a slow link,
	// a single chunk can delay it for seconds.
	grantGrace = 4 * time.Second
	// recallMs is how much longer than the calls before it a call waits for the link, if it could also run here.
	recallMs = 200
)

// accepts reports whether a call may be put on the link now.
func (g *grantIn) accepts(now time.Time) bool { return g.grantedAt(now) && g.link.Open(now) }

func (g *grantIn) grantedAt(t time.Time) bool { return t.Before(g.expires) || t.Before(g.forAll) }

// hold puts an outbound call into the outbox, and sets its timer.
func (g *grantIn) hold(now time.Time, c *call) Action {
	wake := g.wakeHeld(now, c)
	g.outbox, c.since = append(g.outbox, c), now
	g.link.Hold(c.departure.traffic)
	return wake
}

func (g *grantIn) wakeHeld(now time.Time, c *call) Action {
	at := now.Add(duration(g.link.RTTMs(now) + g.link.HeldMs() + recallMs))
	if c.mustLeave {
		at = now.Add(time.Second)
	}
	return c.wakeAt(earliest(at, c.expires))
}

// release takes a call out of the outbox, if it is there.
func (g *grantIn) release(now time.Time, c *call) {
	switch i := slices.Index(g.outbox, c); {
	case i < 0:
		return
	case i == 0:
		g.outbox[0], g.outbox = nil, g.outbox[1:]
	default:
		g.outbox = slices.Delete(g.outbox, i, i+1)
	}
	g.link.Release(c.departure.traffic)
	c.queueMs, c.since = c.queueMs+ms(now.Sub(c.since)), now
}

// congestion returns why the outbox takes no more calls, or "". It has the limits of the zone's own queue.
func (g *grantIn) congestion(cfg *Config) string {
	backlog := duration(g.link.HeldMs())
	if len(g.outbox) < cfg.MaxWaiting && (cfg.MaxBacklog == 0 || backlog <= cfg.MaxBacklog) {
		return ""
	}
	return fmt.Sprintf("the link to zone %s is congested: %d calls wait for it, for about %v", g.from, len(g.outbox),
		backlog.Round(time.Second))
}

// flush sends the calls of an outbox while the link accepts them.
func (z *Zone) flush(now time.Time, g *grantIn, out []Action) []Action {
	for g != nil && len(g.outbox) > 0 && g.accepts(now) {
		c := g.outbox[0]
		g.release(now, c)
		out = append(out, z.transmit(now, c))
	}
	return out
}

// receipt handles another zone's receipt for a call or a ping.
func (z *Zone) receipt(now time.Time, r *wire.Receipt, out []Action) []Action {
	g := z.peers.grants[r.From]
	switch {
	case g == nil:
	case r.Padding != "":
		g.link.Surveyed(now)
	default:
		g.link.Receipt(now, r.ID, r.ClockUs)
	}
	return z.flush(now, g, out)
}

// ping sends the pings that are due.
func (pe *peers) ping(now time.Time, out []Action) []Action {
	for _, g := range pe.byName {
		if !g.receipts || g.quiet || !g.grantedAt(now) {
			continue
		}
		// All siblings use each other's links, so frequent pings would grow with the square of the zones. Their grants
		// show that they are alive. If one is late, the missing receipt of a ping keeps calls away before it expires.
		punctual := g.expires.Sub(now) > renewalMargin(pe.cfg)-TickInterval
		if len(g.kinds) > 0 && punctual && g.link.Clear(now) {
			continue
		}
		if pe.needsHub && pe.budget.limit == 0 && g.place.Trusted() && g.link.Survey(now) {
			out = append(out, Action{Kind: ActPing, ID: link.SurveyID, To: g.from, Padded: true})
		}
		if id, due := g.link.Ping(now); due {
			out = append(out, Action{Kind: ActPing, ID: id, To: g.from})
		}
	}
	return out
}

// recall handles the timer of a call in an outbox. A call that could run here decides again. Any other keeps its place
// while the zone is reachable.
func (z *Zone) recall(now time.Time, c *call, out []Action) []Action {
	g := c.departure.to
	if c.hasExpired(now) {
		return z.failExpired(now, c, "the call waited for the link to zone "+g.from, out)
	}
	if now.Sub(c.arrived) > maxWait {
		return z.fail(now, c, api.CodeDeadline, "the call timed out while it waited for the link to zone "+g.from, out)
	}
	if c.mustLeave && g.grantedAt(now.Add(-grantGrace)) {
		return append(out, g.wakeHeld(now, c))
	}
	g.release(now, c)
	c.sent = record.Forward{}
	out, ok := z.renew(now, c, "the call waited for a link", out)
	if !ok {
		return out
	}
	z.queue.join(now, c)
	if code, why := z.fleet.whyNotHere(c); why != "" {
		return z.forwardOrReject(now, c, &rejection{code, retryUnplaceableMs, why}, out)
	}
	return z.decide(now, c, out)
}
