package zonesched

import (
	"slices"
	"time"
)

// A freed slot compares the first calls of all lanes. If calls of hundreds of functions wait, that would cost ten times
// as much as a decision, just when the zone can least afford it. So the slot then gets a sample of the lanes: some with
// a warm sandbox on its node, which usually win, some of those that have precedence, and some of all. Each list is
// continued where the last sample has ended.

const (
	// wideLanes is the number of lanes above which a queue is wide.
	wideLanes = 64
	// laneSample is how many lanes a sample takes of each kind.
	laneSample = 10
	// holdingScan is how many of a node's versions are searched for waiting calls.
	holdingScan = 128
)

// sampler is the state of the samples.
type sampler struct {
	// favored has the lanes whose calls may come before warm ones. Some may be empty by now.
	favored            []*lane
	favoredAt, holdsAt int
	sample             []*lane // its memory is used again
}

func (qu *queue) wide() bool { return len(qu.lanes) > wideLanes }

// lanesFor returns the lanes that may claim a freed slot of n. The result is valid until the next call.
func (qu *queue) lanesFor(n *node) []*lane {
	if !qu.wide() {
		return qu.lanes
	}
	qu.sample = qu.sample[:0]
	for i := 0; i < min(len(n.holdings), holdingScan) && len(qu.sample) < laneSample; i++ {
		qu.holdsAt = (qu.holdsAt + 1) % len(n.holdings)
		if x := &n.holdings[qu.holdsAt]; x.h.fn != nil && x.box().idle > 0 {
			qu.addToSample(x.h.fn.lanes...)
		}
	}
	qu.favoredAt = qu.sampleFrom(qu.favored, qu.favoredAt, n)
	qu.scanFrom = qu.sampleFrom(qu.lanes, qu.scanFrom, n)
	return qu.sample
}

// sampleFrom adds laneSample lanes that fit n, and returns where to continue. It gives up after fitScan lanes.
func (qu *queue) sampleFrom(lanes []*lane, at int, n *node) int {
	want := len(qu.sample) + laneSample
	for i := 0; i < min(len(lanes), fitScan) && len(qu.sample) < want; i++ {
		at = (at + 1) % len(lanes)
		if q := lanes[at]; len(q.calls) > 0 && n.fits(q.calls[0].fn) {
			qu.addToSample(q)
		}
	}
	return at
}

func (qu *queue) addToSample(lanes ...*lane) {
	for _, q := range lanes {
		if len(q.calls) > 0 && !slices.Contains(qu.sample, q) {
			qu.sample = append(qu.sample, q)
		}
	}
}

// noteFavored adds a lane that has just got its first call, if that has precedence.
func (qu *queue) noteFavored(now time.Time, q *lane) {
	behind := len(qu.tenants.waiting) > 1 && q.calls[0].tenant.behind(now, qu.tenants.fair)
	if q.class == classLatency || len(q.due) > 0 || behind {
		qu.favored = append(qu.favored, q)
	}
}

// renewFavored runs once a tick.
func (qu *queue) renewFavored(now time.Time) {
	clear(qu.favored)
	qu.favored = qu.favored[:0]
	if !qu.wide() {
		return
	}
	for _, q := range qu.lanes {
		qu.noteFavored(now, q)
	}
}

// mayRest reports whether a waiting call can ignore its timer. That only guards against lost events, and the decision
// would find no free slot. Capacity in other zones is offered to the oldest calls without timers, see offerRemote.
func (qu *queue) mayRest(now time.Time, c *call) bool {
	expires := c.hasExpired(now) || now.Sub(c.arrived) >= maxWait/2
	full := len(qu.waiting) > restFrom && qu.totals.free == 0
	return full && !c.delayed && !expires
}

// restFrom is the number of waiting calls above which they may rest.
const restFrom = fitScan

// rest sets the next timer of such a call.
func (c *call) rest(now time.Time) Action {
	at := now.Add(max(now.Sub(c.arrived), queueTimerMs*time.Millisecond))
	return c.wakeAt(earliest(at, c.expires))
}
