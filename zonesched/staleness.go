package zonesched

import (
	"math"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// The speed of another zone is measured against the prediction for this one. If a function's calls become longer
// everywhere, that prediction lags behind, and so every other zone looks slower. Such a zone then gets too few calls to
// correct the error, even while this one is overloaded. So when runs in an edge zone show that the prediction is stale,
// the zone suspends the samples that this error explains, and measures again. A zone that is slower still keeps its
// speed, and so does a faster one.
//
// A few long calls look the same, and then the mistake is costly: a slow zone gets overflow again, until calls have
// timed out there (see measureTimeout). Two rules limit this:
//
//   - A zone keeps its speed if a run here has been no overrun since that zone began to look slower.
//   - When a run here is short again, the suspended samples return, unless enough new ones have replaced them.
//
// A call that is still in flight is judged by the runs beside it:
//
//   - If most of them were short, its sample counts.
//   - If there were several and all were long, or if it took at most a tenth longer than the overrun, it was probably
//     long too. Its sample is dropped, so that a later health check cannot bring it back.
//   - Otherwise, its sample counts if any run beside it was short. If none was, it is suspended, and later runs decide.

const (
	// An overrun takes overrunFactor times its prediction, and exceeds it by overrunSigmas standard deviations. Without
	// the latter, the long calls of a function whose run time varies would count.
	overrunFactor, overrunSigmas = 2, 2
	// staleOverruns is how many overruns in a row show that a prediction is stale. One is enough for a prediction that
	// rests on few runs, since those may have been quick checks after a deployment.
	staleOverruns = 3
	// explainedFactor is by how much another zone's ratio may exceed the error that explains it.
	explainedFactor = 2
	// recentRuns is how many of the runs beside a call in flight are considered.
	recentRuns = 8
)

// staleness tracks whether the prediction for a function version is too short.
type staleness struct {
	overruns    int       // in a row
	confirmedAt time.Time // when the latest run completed that was no overrun
	detectedAt  time.Time // calls that left before this time have a stale prediction
	lnError     float64   // ln(run time / prediction) of the overrun at detectedAt
	shortLnMs   float64   // a run below this is nearer to that overrun's prediction than to its run time

	runs       uint64              // that have completed here
	recentLnMs [recentRuns]float32 // the latest of them; run i is at i % recentRuns
}

// samplesFor returns the samples of r that a forwarded call's sample belongs to, or nil if it is dropped.
func (s *staleness) samplesFor(c *call, r *remote, lnRatio float64) *speed {
	if !c.run.at.Before(s.detectedAt) || !s.explains(lnRatio) {
		return &r.speed
	}
	var short, beside uint64
	for i := s.runs; i > c.speedSample.earlierRuns && beside < recentRuns; i-- {
		beside++
		if float64(s.recentLnMs[(i-1)%recentRuns]) < s.shortLnMs {
			short++
		}
	}
	isLikeOverrun := lnRatio < s.lnError+leastLnRatio
	allWereLong := short == 0 && beside > 1
	switch {
	case allWereLong, 2*short <= beside && isLikeOverrun:
		return nil
	case short == 0:
		return &r.suspended
	}
	return &r.speed
}

// explains reports whether a zone with this ln ratio looks slower only because of the stale prediction.
func (s *staleness) explains(lnRatio float64) bool {
	return lnRatio > 0 && lnRatio < s.lnError+math.Log(explainedFactor)
}

// checkStaleness compares a call that has run here with its prediction.
func (c *call) checkStaleness(now time.Time, m *wire.Completion) {
	if !c.atEdge() {
		return
	}
	s := &c.fn.remotes.staleness
	lnMs := api.LnMs(sampleOf(m).RunMs)
	s.recentLnMs[s.runs%recentRuns] = float32(lnMs)
	s.runs++
	lnError := lnMs - m.Echo.AveragesMu
	if lnError < max(math.Log(overrunFactor), overrunSigmas*m.Echo.Sigma) {
		s.overruns = 0
		s.confirmedAt = now
		if lnMs < s.shortLnMs {
			c.fn.remotes.restoreSpeeds(now)
		}
		return
	}
	s.overruns++
	hasEvidence := s.overruns >= staleOverruns || c.fn.runMs.n < reliableCalls
	mayHaveLoaded := m.Turn != wire.TurnLater // a sandbox's first call may be slow for that reason alone
	if !hasEvidence || mayHaveLoaded {
		return
	}
	s.detectedAt = now
	s.lnError = lnError
	s.shortLnMs = lnMs - lnError/2
	for i := range c.fn.remotes.zones {
		if r := &c.fn.remotes.zones[i]; r.slowerSince.After(s.confirmedAt) && s.explains(r.lnRatio.v) {
			r.suspendSpeed()
		}
	}
}

func (r *remote) suspendSpeed() {
	if !r.lacksReplacement() {
		r.suspended = r.speed
	}
	r.dropSamples()
	r.slowerSince = time.Time{}
}

func (a *remotes) restoreSpeeds(now time.Time) {
	for i := range a.zones {
		if r := &a.zones[i]; r.lacksReplacement() {
			r.speed = r.suspended
			r.noteSlowness(now)
		}
	}
}

// lacksReplacement reports whether there are suspended samples, and too few new ones to replace them.
func (r *remote) lacksReplacement() bool {
	return r.lnRatio.n < min(r.suspended.lnRatio.n, minSpeedSamples)
}

// noteSlowness updates slowerSince after a new sample.
func (r *remote) noteSlowness(now time.Time) {
	switch {
	case r.clearLnRatio() <= 0:
		r.slowerSince = time.Time{}
	case r.slowerSince.IsZero():
		r.slowerSince = now
	}
}
