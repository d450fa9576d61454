package zonesched

import (
	"math"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/zonesched/record"
)

// Evictor orders the last sandboxes of function versions, as a cache policy would. It has state and serves one zone.
type Evictor interface {
	// Used is called for each dispatch. startMs is 0 until a start was measured.
	Used(now time.Time, key string, startMs float64, memoryMB int)
	// Priority is above 0. The lowest is evicted first.
	Priority(key string) float64
	Evicted(key string)
}

// atMinWarm reports whether one more eviction, after gone others, would leave fewer sandboxes than the function asks
// for (MinWarm). Evictions count places, of which a server has several.
func (h *holding) atMinWarm(gone int) bool {
	if h.fn == nil {
		return false
	}
	places, wanted := h.idle+h.refs, h.fn.minWarm()
	if h.servers > 0 {
		wanted *= api.ShareOf(places, h.servers)
	}
	return places-gone <= wanted
}

// lossMs is how many milliseconds calls lose per second if one more idle sandbox of h is evicted, after gone others.
// If it is the only one, each call has to start one. Otherwise calls wait for the others: for m servers of
// utilisation u the mean wait is run u^(sqrt(2(m+1))-1) / (m (1-u)) (Sakasegawa, Annals of the Institute of
// Statistical Mathematics 29, 1977).
func (h *holding) lossMs(now time.Time, gone int) float64 {
	up := h.idle + h.refs - gone
	if l := &h.loss; l.up != up || now.Sub(l.at) > lossTTL {
		*l = loss{up, now, h.lossOf(now, up-1)}
	}
	return h.loss.ms
}

// loss is the last result of lossMs, for up sandboxes. It is kept since every candidate of every decision needs it.
type loss struct {
	up int
	at time.Time
	ms float64
}

// lossTTL is how long a loss is used before it is computed again.
const lossTTL = 100 * time.Millisecond

// lossOf computes lossMs for so many other sandboxes.
func (h *holding) lossOf(now time.Time, others int) float64 {
	rate, lossMs := h.fn.rate(now), h.fn.restartMs()
	if others <= 0 {
		rate = h.fn.coldRate(now)
	} else {
		m := float64(others)
		if u := rate * h.fn.runMs.v / 1000 / m; u < 1 {
			lossMs = math.Min(lossMs, h.fn.runMs.v*math.Pow(u, math.Sqrt(2*(m+1))-1)/(m*(1-u)))
		}
	}
	// Its share of the calls also misses its keys, once for each.
	w := &h.fn.keys
	return rate*lossMs + min(w.stateMs()/evictHorizon.Seconds(), w.savesMs*rate/float64(others+1))
}

// victims chooses the idle sandboxes that n evicts to free memMB, one entry each, and the sum of their
// costs. A node only knows which sandbox was used longest ago, and that is often the only one of a function that is
// called rarely. So the zone chooses: first the smallest loss for each megabyte, as in greedy-dual caches (FaasCache,
// Fuerst and Sharma, ASPLOS 2021), and last the sandboxes that functions ask for. enough is false if there is too
// little to evict. It keeps one sandbox of own, if that is not nil: a call will run there. The result is valid until
// the next call.
func (fl *fleet) victims(now time.Time, n *node, memMB int, own *holding) (
	out []*holding, priceMs float64, enough bool,
) {
	short := memMB - (n.spec.memMB - n.load.usedMB)
	e := &fl.evicting
	out, e.options = e.chosen[:0], e.options[:0]
	if short <= 0 {
		return out, 0, true
	}
	for i := range n.holdings {
		if s := n.holdings[i].box(); s.idle > 0 {
			x := evictable{box: s, idleFrom: s.idleFrom.UnixNano()}
			if s.h == own {
				x.gone = 1
			}
			if x.gone < s.idle {
				x.weigh(now, fl.cfg.Evictor)
				e.options = append(e.options, x)
			}
		}
	}
	for ; short > 0; e.chosen = out {
		var v *evictable
		for i := range e.options {
			if x := &e.options[i]; v == nil || x.loss < v.loss || x.loss == v.loss && x.idleFrom < v.idleFrom {
				v = x
			}
		}
		if v == nil || v.gone >= v.box.idle {
			return out, priceMs, false
		}
		priceMs += v.box.h.evictMs(now, v.gone)
		short -= max(v.box.heldMB, 1)
		out = append(out, v.box.h)
		v.gone++
		v.weigh(now, fl.cfg.Evictor)
	}
	return out, priceMs, true
}

// evicting is memory that victims uses again, so that it allocates nothing.
type evicting struct {
	chosen  []*holding
	options []evictable
}

// evictable are the idle sandboxes of a function on a node, of which gone are chosen already. loss is what calls lose
// by one more, for each megabyte.
type evictable struct {
	box      *sandboxes
	gone     int
	loss     float64
	idleFrom int64 // ns since 1970
}

func (e *evictable) weigh(now time.Time, other Evictor) {
	switch h := e.box.h; {
	case e.gone >= e.box.idle:
		e.loss = math.Inf(1)
	case h.fn == nil:
		e.loss = 0
	case h.atMinWarm(e.gone):
		e.loss = math.MaxFloat64
	case other != nil && h.idle+h.refs-e.gone == 1:
		e.loss = other.Priority(h.key)
	case other != nil:
		e.loss = 0
	default:
		e.loss = h.lossMs(now, e.gone) / float64(max(e.box.heldMB, 1))
	}
}

// count is how often h is in out.
func count(out []*holding, h *holding) int {
	n := 0
	for _, o := range out {
		if o == h {
			n++
		}
	}
	return n
}

// evictVictims removes the victims of a dispatch that needs memMB more from the zone's view of n, and returns their
// names for the node.
func (fl *fleet) evictVictims(now time.Time, n *node, memMB int, own *holding) []string {
	out, _, _ := fl.victims(now, n, memMB, own)
	if len(out) == 0 {
		return nil
	}
	names := make([]string, len(out))
	for i, h := range out {
		names[i], h.gone = h.key, record.ColdEvicted
		s := n.sandbox(h)
		s.setIdle(s.idle - 1)
		n.load.usedMB -= s.heldMB
		if fl.cfg.Evictor != nil && h.idle+h.refs == 0 {
			fl.cfg.Evictor.Evicted(h.key)
		}
	}
	return names
}
