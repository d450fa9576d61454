package zonesched

import (
	"cmp"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/zonesched/record"
	"github.com/rubato-faas/rubato/zonesched/reuse"
)

// forecasts finds the functions that have no sandbox and will probably be called soon. It looks at each function once
// a minute, beginning prewarmLead before it.
type forecasts struct {
	fleet    *fleet
	policies *policies

	predict func(*reuse.History, reuse.Minute) reuse.Forecast
	tracked []*function // those with a history, in the order of their first call
	version uint64      // counts changes of histories
	minute  reuse.Minute
	scanned int        // how many of tracked were looked at for this minute
	wanted  []expected // the most likely first
}

// expected is a function that should get a sandbox.
type expected struct {
	fn     *function
	chance float64
	reason string // record.AheadForecast or record.AheadSchedule
}

const (
	// In one tick, scanStep functions are forecast, aheadStep of the wanted ones are considered, and warmStep start.
	scanStep, aheadStep = 1024, 64
	// Prewarms for expected calls take at most one in aheadPart slots.
	aheadPart = 4
)

// changed must be called when f's history has changed.
func (fc *forecasts) changed(f *function) {
	fc.version++
	f.outlook.predict, f.outlook.cache = fc.predict, [2]cachedForecast{}
	if !f.outlook.tracked {
		f.outlook.tracked, fc.tracked = true, append(fc.tracked, f)
	}
}

// called notes that a call of f runs in this zone.
func (fc *forecasts) called(arrived time.Time, f *function) {
	if m := reuse.MinuteOf(arrived); f.model == "" && !f.outlook.history.Has(m) {
		f.outlook.history.Add(m)
		fc.changed(f)
	}
}

// expect asks for a sandbox, since a schedule will make this call within prewarmLead.
func (fc *forecasts) expect(now time.Time, inv *api.Invocation) {
	f := fc.fleet.find(inv)
	if f == nil || f.model != "" {
		return
	}
	f.outlook.dueTill = now.Add(2 * prewarmLead)
	fc.wanted = slices.DeleteFunc(fc.wanted, func(e expected) bool { return e.fn == f })
	fc.wanted = slices.Insert(fc.wanted, 0, expected{f, scheduledChance, record.AheadSchedule})
}

// scan forecasts the next few functions, and adds those to wanted for which a start may pay.
func (fc *forecasts) scan(now time.Time) {
	if m := reuse.MinuteOf(now.Add(prewarmLead)); m != fc.minute {
		fc.minute, fc.scanned = m, 0
		fc.wanted = slices.DeleteFunc(fc.wanted, func(e expected) bool { return !now.Before(e.fn.outlook.dueTill) })
		fc.tracked = slices.DeleteFunc(fc.tracked, func(f *function) bool {
			f.outlook.tracked = fc.fleet.fns[f.id] == f && !f.outlook.history.Expired(m)
			return !f.outlook.tracked
		})
	}
	before := len(fc.wanted)
	for end := min(fc.scanned+scanStep, len(fc.tracked)); fc.scanned < end; fc.scanned++ {
		f := fc.tracked[fc.scanned]
		if f.h.idle+f.h.refs > 0 || f.outlook.scheduled == onlyScheduled || f.homing.away {
			continue
		}
		if chance := f.outlook.at(fc.minute).Chance; chance > prewarmPrice {
			fc.wanted = append(fc.wanted, expected{f, chance, record.AheadForecast})
		}
	}
	if len(fc.wanted) > before {
		slices.SortStableFunc(fc.wanted, func(a, b expected) int { return cmp.Compare(b.chance, a.chance) })
	}
}

// warmAhead runs once a tick. It starts sandboxes for expected calls, with capacity that no call needs now.
func (z *Zone) warmAhead(now time.Time, out []Action) []Action {
	z.forecasts.scan(now)
	fc, t := &z.forecasts, &z.fleet.totals
	if z.term.LedFor(now) < warmDelay {
		return out
	}
	done, left := 0, warmStep
	for ; done < min(len(fc.wanted), aheadStep) && left > 0; done++ {
		if len(z.queue.waiting) >= t.free || aheadPart*t.warming >= t.slots || !t.hasSpareSlots() {
			break // the rest waits for idle slots
		}
		e := &fc.wanted[done]
		if !z.forecasts.needsSandbox(now, e) {
			continue
		}
		dormant := e.fn.dormant(now)
		n := z.fleet.placeAhead(now, e, dormant)
		if n == nil {
			continue
		}
		switch {
		case !n.needsDownload(now, e.fn, n.sandbox(e.fn.h)):
			out = z.beginPrewarm(now, e.fn, prewarming{node: n, fn: e.fn.id, prepareOnly: dormant}, out)
		case !dormant:
			z.prewarms.request(now, e.fn, 1)
		case e.fn.h.code.ordered() == 0:
			out, _ = z.fleet.orderDownload(now, e.fn, n, false, out)
		}
		if left--; !dormant {
			e.fn.outlook.pending = e.reason
			z.counters.PrewarmedAhead++
		}
	}
	fc.wanted = slices.Delete(fc.wanted, 0, done)
	return out
}

// needsSandbox reports whether e's call is still to come, would be cold, and may get a sandbox.
func (fc *forecasts) needsSandbox(now time.Time, e *expected) bool {
	f := e.fn
	o := &f.outlook
	came := o.history.Has(fc.minute)
	if e.reason == record.AheadSchedule {
		came = !now.Before(o.dueTill)
	}
	if came || fc.fleet.fns[f.id] != f || f.boxes(1) > 0 {
		return false
	}
	o.settle(now, false)
	enabled := fc.fleet.cfg.PrewarmAhead && !f.spec.NoPrewarm && fc.policies.modeOf(f).Kind != ModeOff
	return enabled && !now.Before(o.pausedUntil) && !now.Before(f.warmAt) && f.mayWarm()
}

// dormant reports whether f has been idle for so long that its sandboxes would have expired. Its code is then prepared
// ahead of a call, but not started: a job at midnight would read yesterday's date in its imports.
func (f *function) dormant(now time.Time) bool {
	return !f.spec.SingleServer && !f.outlook.history.ActiveSince(reuse.MinuteOf(now.Add(-api.DefaultKeepAlive)))
}

// placeAhead returns the node on which a sandbox for e evicts least, or nil if the evicted ones would lose more than it
// gains. Among equal nodes, it prefers one that has the function's code. To prepare the code is worth no eviction, and
// is needless if a node has it.
func (fl *fleet) placeAhead(now time.Time, e *expected, prepareOnly bool) (best *node) {
	f := e.fn
	leastMs, reached := perSecond(e.chance-prewarmPrice)*f.restartMs(), api.SandboxNone
	if prepareOnly && f.h.isPrepared() {
		return nil
	}
	look := func(n *node) {
		if !n.mayPrewarm(now, f) || n.spec.lowMemory || n.spec.pressure > saturatedPressure {
			return
		}
		victims, enough := n.kind().victimsFor(now, n, f)
		if !enough || anyAtMinWarm(victims) || prepareOnly && len(victims) > 0 {
			return
		}
		lossMs, has := 0.0, api.SandboxNone
		for i, h := range victims {
			if h.fn != nil {
				lossMs += h.lossMs(now, count(victims[:i], h))
			}
		}
		if s := n.sandbox(f.h); s != nil {
			has = s.reached()
		}
		if lossMs < leastMs || lossMs == leastMs && (best == nil || has > reached) {
			best, leastMs, reached = n, lossMs, has
		}
	}
	for _, n := range f.h.nodes[:min(len(f.h.nodes), warmScan)] {
		look(n)
	}
	fl.sampleOpen(f, look)
	return best
}
