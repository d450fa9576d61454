// Package speed estimates how fast another zone runs functions, as a ratio of run times: there, divided by the
// prediction for here. It does not choose zones or probes: zonesched does, and is its only caller. Its zero values are
// ready, and not safe for concurrent use.
package speed

import (
	"math"
	"time"
)

const (
	// MinSamples is how many samples a speed needs.
	MinSamples = 3
	// TTL is how long a speed is used without a new sample.
	TTL = time.Hour
	// Memory is the effective number of samples in a speed.
	Memory = 39
	// LeastLnRatio is the smallest difference in speed that counts.
	LeastLnRatio = .1
	// maxLnRatio limits a single sample.
	maxLnRatio = 3
	// priorVariance, divided by the number of samples, is added to their variance: a few may agree by chance.
	priorVariance = .25
)

// Samples summarizes the ratios of one function version. Each call is compared with its own prediction, so it does not
// matter that mostly long calls go to the other zone.
type Samples struct {
	Count   uint32
	LnRatio float64 // the moving average
	// LocalRuns is how many runs here the latest prediction was based on, or 0 if its error does not matter.
	LocalRuns uint32
	lnSquare  float64
}

// Add takes the logarithm of a ratio.
func (s *Samples) Add(lnRatio float64) {
	if math.IsNaN(lnRatio) { // it is computed from the times that another zone reports
		return
	}
	lnRatio = min(max(lnRatio, -maxLnRatio), maxLnRatio)
	weight := max(2./(Memory+1), 1/(1+float64(s.Count)))
	s.LnRatio += weight * (lnRatio - s.LnRatio)
	s.lnSquare += weight * (lnRatio*lnRatio - s.lnSquare)
	s.Count = min(s.Count, math.MaxUint32-1) + 1
}

// Clear is LnRatio if that exceeds LeastLnRatio by two standard errors, and otherwise 0.
func (s *Samples) Clear() float64 {
	if math.Abs(s.LnRatio) < LeastLnRatio+2*math.Sqrt(s.SquaredError()) {
		return 0
	}
	return s.LnRatio
}

// SquaredError is the square of the standard error of LnRatio, which must have a sample. All samples share the error of
// the prediction here, and at the edge that may rest on a single run.
func (s *Samples) SquaredError() float64 {
	n := float64(min(s.Count, Memory))
	variance := math.Max(s.lnSquare-s.LnRatio*s.LnRatio, 0)*n/max(n-1, 1) + priorVariance/n
	if s.LocalRuns == 0 {
		return variance / n
	}
	return variance/n + variance/float64(s.LocalRuns)
}
