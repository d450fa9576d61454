package zonesched

import (
	"math"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/zonesched/reuse"
	"github.com/rubato-faas/rubato/zonesched/schedule"
)

// outlook is what the zone expects of a function's next calls. It decides which function loses its last sandbox, and
// which gets one ahead of a call.
type outlook struct {
	history reuse.History
	predict func(*reuse.History, reuse.Minute) reuse.Forecast // nil without a history
	cache   [2]cachedForecast                                 // for an even and an odd minute
	dueTill time.Time                                         // a schedule will call it before this time
	tracked bool                                              // it is in forecasts.tracked
	// scheduled counts the latest calls in a row that came from schedules, up to onlyScheduled.
	scheduled int

	// pending says why a sandbox was started that no call has used yet; empty if none was.
	pending     string
	unused      int // such sandboxes in a row that were gone before a call came
	pausedUntil time.Time
}

type cachedForecast struct {
	minute reuse.Minute
	reuse.Forecast
}

const (
	// prewarmLead is how long before an expected call its sandbox starts. Timers fire in a minute's first second.
	prewarmLead = schedule.Lead
	// scheduledChance is the chance of a scheduled call. It is below 1, so that its rate is finite.
	scheduledChance = 0.995
	// After onlyScheduled calls from schedules in a row, a function gets no prewarms from its history. Schedules announce
	// their calls, and the history would still predict them after a pause.
	onlyScheduled = 3
	// After maxUnused unused prewarms in a row, a function gets none for unusedPause. Each further one doubles the pause,
	// up to maxUnusedPause.
	maxUnused      = 3
	unusedPause    = time.Hour
	maxUnusedPause = 16 * time.Hour
	// busyGap: a function with shorter gaps between calls is described better by its rate than by minutes.
	busyGap = 30 * time.Second
	// prewarmPrice is what a start without a call costs, in cold starts. keepBonus is the weight of a function's calls
	// after the next minute. With less, starts in total grow by more than a quarter where memory is short.
	prewarmPrice, keepBonus = 0.1, 0.3
)

func (o *outlook) noteSource(inv *api.Invocation) {
	if schedule.IsCall(inv) {
		o.scheduled = min(o.scheduled+1, onlyScheduled)
	} else {
		o.scheduled = 0
	}
}

func (o *outlook) at(m reuse.Minute) reuse.Forecast {
	c := &o.cache[m&1]
	if c.minute != m && o.predict != nil {
		*c = cachedForecast{m, o.predict(&o.history, m)}
	}
	return c.Forecast
}

// next returns the forecast for the minute in which the next call can first come. Once a function was called in this
// minute, that is the following one.
func (o *outlook) next(now time.Time) reuse.Forecast {
	m := reuse.MinuteOf(now)
	var f reuse.Forecast
	if o.history.Has(m) {
		f = o.at(m + 1)
	} else {
		f = o.at(m)
		f.Chance = max(f.Chance, o.at(reuse.MinuteOf(now.Add(prewarmLead))).Chance)
	}
	if now.Before(o.dueTill) {
		f.Chance = scheduledChance
	}
	return f
}

// perSecond converts the chance of a call within a minute to the rate of a Poisson process.
func perSecond(chance float64) float64 { return -math.Log1p(-chance) / 60 }

// coldRate is how many cold starts per second f would have without any sandbox. Keeping one also saves the prewarm for
// a later minute.
func (f *function) coldRate(now time.Time) float64 {
	if f.homing.away && !now.Before(f.outlook.dueTill) {
		return 0
	}
	if f.model != "" || f.gapMs.n > 0 && max(f.gapMs.v, ms(now.Sub(f.lastAt))) < ms(busyGap) {
		return f.rate(now)
	}
	next := f.outlook.next(now)
	return perSecond(next.Chance) + keepBonus*next.Rate/60
}

// settle judges the pending prewarm, if there is one, and returns its reason if a call has used it.
func (o *outlook) settle(now time.Time, used bool) (reason string) {
	reason, o.pending = o.pending, ""
	switch {
	case reason == "":
	case used:
		o.unused = 0
		return reason
	default:
		if o.unused++; o.unused >= maxUnused {
			o.pausedUntil = now.Add(min(unusedPause<<min(o.unused-maxUnused, 8), maxUnusedPause))
		}
	}
	return ""
}

// StoredHistory is what outlives a leader of a function's outlook. Its JSON is a stored format.
type StoredHistory struct {
	// Function is "tenant/name", or the key of a published version.
	Function string        `json:"function"`
	Minutes  reuse.History `json:"minutes"`
	StartMs  float64       `json:"start_ms"`
	// FirstMs is how much longer the first call of a sandbox runs.
	FirstMs float64 `json:"first_ms,omitempty"`
}

// Histories returns a copy of the call histories, and a number that changes whenever they do.
func (in *Inspector) Histories() (all []StoredHistory, version uint64) {
	all = make([]StoredHistory, 0, len(in.forecasts.tracked))
	for _, f := range in.forecasts.tracked {
		all = append(all, StoredHistory{f.id, f.outlook.history, f.restartMs(), f.firstCalls.extraMs})
	}
	return all, in.forecasts.version
}

// restoreHistories adds what an earlier leader has stored.
func (fc *forecasts) restoreHistories(now time.Time, all []StoredHistory) {
	for i := range all {
		h := &all[i]
		f := fc.fleet.fns[h.Function]
		if f == nil {
			continue
		}
		f.outlook.history.Merge(&h.Minutes)
		fc.changed(f)
		if f.outlook.history.ActiveSince(reuse.MinuteOf(now.Add(-demandWarmFor))) {
			fc.fleet.index.activate(f)
		}
		if f.firstCalls.first.n == 0 && h.FirstMs > 0 {
			f.firstCalls.extraMs = min(h.FirstMs, ms(f.spec.Timeout))
		}
		if f.coldMs.n == 0 && h.StartMs > 0 {
			f.coldMs.add(min(h.StartMs, ms(f.spec.Timeout)))
		}
	}
}
