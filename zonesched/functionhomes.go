package zonesched

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/zonesched/record"
	"github.com/rubato-faas/rubato/zonesched/schedule"
)

// Callers are spread over the zones of a region. If each zone started the functions that it is asked for, a rarely
// called one would start in all of them. So such a function has a home zone, which gets its calls from all siblings.
//
// The home is the sibling with the highest hash of zone and function (rendezvous hashing), among this zone and those
// whose grants are valid. All siblings thus agree without a message, and the loss of one moves only its functions.
// A busy function runs where its calls arrive. It keeps sandboxes warm there, and its calls pass only one leader.

const (
	// A function is busy in a zone from busyRate calls per second at that zone's gateways, and until it has fewer than
	// rareRate. The rate is an exponential average over rateWindow.
	busyRate, rareRate = 4.0, 2.0
	rateWindow         = 30 * time.Second
	// maxTripShare is the longest trip to a home and back, as a share of the start that it may save.
	maxTripShare = 0.1
)

// homing is what decides whether a function's calls go to its home zone.
type homing struct {
	rate    float64 // of this zone's own calls, per second, as of ratedAt
	ratedAt time.Time
	busy    bool
	// away: the latest call belonged to another zone. The function then gets no sandbox ahead here, and its last one
	// may be evicted at no cost.
	away bool
	// streams: the latest response was a stream. Every HTTP request permits one, so only responses tell.
	streams     bool
	startMs     float64   // of the latest cold start in another zone
	prewarmedAt time.Time // when a user last asked for sandboxes here
}

// count notes an accepted call.
func (h *homing) count(now time.Time, inv *api.Invocation) {
	if inv.Forwarded != "" {
		h.away = false
		return
	}
	h.rate *= math.Exp(-now.Sub(h.ratedAt).Seconds() / rateWindow.Seconds())
	h.rate += 1 / rateWindow.Seconds()
	h.ratedAt = now
	switch {
	case h.rate >= busyRate:
		h.busy = true
	case h.rate < rareRate:
		h.busy = false
	}
}

// responded learns from a successful call.
func (h *homing) responded(c *call, a *wire.Response) {
	if c.inv.Streams {
		h.streams = a.Streams
	}
	if c.state == callForwarded && a.Timing.Start != api.SandboxWarm {
		h.startMs = a.Timing.InitMs
	}
}

// forwardToHome forwards a call to its function's home zone, unless it has a reason to stay. That is decided once, and
// before any node is priced, so a call that leaves costs this leader little.
func (z *Zone) forwardToHome(now time.Time, c *call) (Action, bool) {
	if c.noFwd || c.home.Zone != "" {
		return Action{}, false
	}
	pe, f := &z.peers, c.fn
	f.homing.away = false
	home, hasSiblings := pe.homeOf(now, f.name)
	if !hasSiblings {
		return Action{}, false
	}
	c.home = record.Home{Zone: z.cfg.Zone, RatePerS: f.homing.rate, Stayed: pe.whyBound(now, c)}
	if home == nil {
		if c.home.Stayed == "" || c.home.Stayed == record.StayedUnrated {
			c.home.Stayed = record.StayedAtHome
		}
		return Action{}, false
	}
	c.home.Zone = home.from
	if c.home.Stayed != "" {
		return Action{}, false
	}
	c.home.Stayed = pe.whyUnsuitable(now, c, home)
	f.homing.away = c.home.Stayed == "" || c.home.Stayed == record.StayedFull
	if c.home.Stayed != "" {
		return Action{}, false
	}
	c.account(now)
	p := z.pricer.forecast(now, c)
	q := pe.quote(now, c, home, &p)
	sent := z.send(now, c, &q, nil, record.ForwardHomeZone)
	d := z.records.of(now, c)
	d.Forward, d.Home = c.sent, c.home
	z.counters.ForwardedHome++
	return sent, true
}

// homeOf returns the home of the function "tenant/name", or nil if that is this zone.
func (pe *peers) homeOf(now time.Time, function string) (home *grantIn, hasSiblings bool) {
	if len(pe.siblings) == 0 {
		return nil, false
	}
	hash := api.Hash(function)
	highest := rendezvous(api.Hash(pe.cfg.Zone), hash)
	for _, g := range pe.siblings {
		if !g.grantedAt(now) {
			continue
		}
		hasSiblings = true
		if score := rendezvous(g.hash, hash); score > highest {
			home, highest = g, score
		}
	}
	return home, hasSiblings
}

// rendezvous mixes two hashes, with the finalizer of SplitMix64. Siblings of different releases must agree on it.
func rendezvous(zone, function uint64) uint64 {
	x := zone*0x9e3779b97f4a7c15 + function
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// noteSibling keeps peers.siblings up to date with a zone's latest grant.
func (pe *peers) noteSibling(in *grantIn, g *wire.Grant) {
	in.kinds = g.HomeKinds
	isSibling := pe.cfg.HomeZones && len(g.HomeKinds) > 0 && g.Site == pe.cfg.Site
	switch i := slices.Index(pe.siblings, in); {
	case isSibling && i < 0:
		pe.siblings = append(pe.siblings, in)
	case !isSibling && i >= 0:
		pe.siblings = slices.Delete(pe.siblings, i, i+1)
	}
}

// homeKinds returns wire.Grant.HomeKinds.
func (fl *fleet) homeKinds() (kinds []api.NodeKind) {
	for _, p := range fl.profiles {
		runsFunctions := p.totals.slots > 0 && !slices.Contains(p.labels.Runs, api.RunsModels)
		if fl.cfg.HomeZones && runsFunctions && len(kinds) < api.MaxNodeKinds {
			kinds = append(kinds, api.NodeKind{Labels: p.labels, MemoryMB: p.largestIn()})
		}
	}
	return kinds
}

// whyBound returns why a call stays whichever zone is its home, or "".
func (pe *peers) whyBound(now time.Time, c *call) string {
	f, inv := c.fn, c.inv
	switch {
	case f.homing.busy:
		return record.StayedBusy
	case c.affinity != 0:
		return record.StayedKey
	case inv.HTTP.Duplex(), inv.Streams && f.homing.streams:
		return record.StayedStream
	case inv.Batch, c.awaited(), schedule.IsCall(inv):
		return record.StayedOrigin
	case c.lacks.objects > 0:
		return record.StayedInputs
	case f.h.idle+f.h.refs > 0 && now.Sub(f.homing.prewarmedAt) < api.DefaultKeepAlive:
		return record.StayedWarm
	case f.hasWarmPlace() && pe.fleet.term.LedFor(now) < rateWindow:
		return cmp.Or(f.whyBound(), record.StayedUnrated)
	}
	return f.whyBound()
}

// hasWarmPlace reports whether a call of f would probably need no start in this zone.
func (f *function) hasWarmPlace() bool {
	return f.h.idle > 0 || f.h.refs > 0 && f.spec.CallsPerSandbox() > 1
}

// whyBound returns the setting that keeps all calls of f in the zones where they arrive, or "".
func (f *function) whyBound() string {
	switch {
	case f.model != "":
		return record.StayedModel
	case f.spec.MinWarm > 0, f.spec.SingleServer:
		return record.StayedWarm
	case f.h.limit != nil, f.account != nil && f.account.Limits.MaxRunning > 0:
		return record.StayedLimit
	}
	return ""
}

// whyUnsuitable returns why a call cannot go to this home, or "".
func (pe *peers) whyUnsuitable(now time.Time, c *call, home *grantIn) string {
	switch {
	case !home.canRun(c.fn):
		return record.StayedForbidden
	case c.avoidsZone(now, home):
		return record.StayedFailing
	case !pe.eligible(now, c, home, forHome):
		return record.StayedFull
	}
	trip := pe.traffic(now, c, home)
	trip.Up.Bulk -= c.inv.InputBytes() // siblings read them from the same store
	startMs := cmp.Or(c.fn.freshMs.v, c.fn.coldMs.v, c.fn.homing.startMs, assumedStartCPUMs)
	if home.link.TakesMs(now, trip) > maxTripShare*startMs {
		return record.StayedFar
	}
	return ""
}

// canRun reports whether a sibling may run f, and has a node for it. If a node's restrictions forbid f, the sibling
// rejects the call, which then runs here.
func (g *grantIn) canRun(f *function) bool {
	fits := func(k api.NodeKind) bool { return k.MemoryMB >= f.spec.MemoryMB && k.Labels.Meet(&f.needs) }
	return mayRunIn(f.spec, g.from) && f.account.mayForward(g) && slices.ContainsFunc(g.kinds, fits)
}

// lagsBehindSibling reports whether a sibling has forwarded a call of a newer version than f. A call that follows a
// deployment at the same gateway must get the new version, so it returns to that sibling.
func (pe *peers) lagsBehindSibling(inv *api.Invocation, f *function) bool {
	return inv.Version > f.spec.Version && slices.Contains(pe.siblings, pe.grants[inv.Forwarded])
}

// homeForStage returns the sibling that will probably get the calls of a staged version, or "".
func (pe *peers) homeForStage(now time.Time, staged *function) string {
	current := pe.fleet.fns[staged.name]
	runsHere := current != nil && current.boxes(1) > 0 && !current.homing.away
	home, _ := pe.homeOf(now, staged.name)
	if home == nil || runsHere || staged.whyBound() != "" || !home.canRun(staged) {
		return ""
	}
	return home.from
}
