package zonesched

import (
	"cmp"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/zonesched/record"
)

// startStats returns why f's calls were cold, and what the zone expects of it.
func (f *function) startStats(now time.Time) api.Starts {
	s := f.starts
	s.NextChance, s.Paused = f.outlook.next(now).Chance, now.Before(f.outlook.pausedUntil)
	return s
}

// noteStart is called before c is dispatched. It adds the call to the history, and records how it gets its sandbox.
func (z *Zone) noteStart(now time.Time, c *call, warm bool) {
	f := c.fn
	if f.model != "" {
		return
	}
	z.forecasts.called(c.arrived, f)
	f.outlook.noteSource(c.inv)
	if z.cfg.Evictor != nil {
		z.cfg.Evictor.Used(now, f.key, f.restartMs(), f.spec.MemoryMB)
	}
	cause, ahead := "", ""
	if !warm {
		cause = f.countCold()
	}
	if warm || f.h.idle+f.h.refs == 0 { // otherwise a later call may still use it
		ahead = f.outlook.settle(now, warm)
	}
	if ahead != "" {
		f.starts.Avoided++
		z.counters.PrewarmsUsed++
	}
	if d := z.records.At(c.rec); d != nil {
		d.Cold, d.Ahead = cause, ahead
	}
}

// countCold counts a cold start that is about to begin, and returns its cause.
func (f *function) countCold() string {
	cause, counter := cmp.Or(f.h.gone, record.ColdFirst), &f.starts.First
	switch {
	case f.h.idle > 0:
		cause, counter = record.ColdElsewhere, &f.starts.Elsewhere
	case f.h.refs > 0:
		cause, counter = record.ColdBusy, &f.starts.Busy
	case cause == record.ColdEvicted:
		counter = &f.starts.Evicted
	case cause == record.ColdClosed:
		counter = &f.starts.Closed
	}
	*counter++
	return cause
}
