package speed

import (
	"math"
	"slices"
	"time"
)

// Zone is how much faster another zone is than this edge zone, by what its functions have measured there.
//
// It is the mean of the functions that are faster there. Those that mostly wait are as fast on both sides, and would
// hide that gain. Among equal zones, noise makes as many functions look slower as faster, so the faster ones must be
// the clear majority of those that differ. Each function counts once, however often it is called.
type Zone struct {
	functions []functionSpeed // the least recently measured first
	lnRatio   float64         // 0 unless the zone is faster
}

// functionSpeed is a function's part in a Zone. It outlives the version that has measured it.
type functionSpeed struct {
	name    string
	lnRatio float64 // 0 unless the zones clearly differ
	samples uint32
	at      time.Time
}

// maxSpeedFunctions limits the functions of a Zone. One more replaces the least recently measured.
const maxSpeedFunctions = 64

// Ratio is the run time there divided by that here, for a function that has not measured it. It is at most 1.
func (s *Zone) Ratio(now time.Time) float64 {
	if s.lnRatio == 0 || now.Sub(s.functions[len(s.functions)-1].at) > TTL {
		return 1
	}
	return math.Exp(s.lnRatio)
}

// Update takes what a function has measured so far.
func (s *Zone) Update(now time.Time, name string, measured *Samples) {
	latest := functionSpeed{name: name, lnRatio: measured.Clear(), samples: measured.Count, at: now}
	s.functions = slices.DeleteFunc(s.functions, func(f functionSpeed) bool { return now.Sub(f.at) > TTL })
	switch i := slices.IndexFunc(s.functions, func(f functionSpeed) bool { return f.name == name }); {
	case i >= 0 && latest.samples < min(s.functions[i].samples, MinSamples):
		return // an earlier version knows more
	case i >= 0:
		s.functions = slices.Delete(s.functions, i, i+1)
	case len(s.functions) == maxSpeedFunctions:
		s.functions = slices.Delete(s.functions, 0, 1)
	}
	s.functions = append(s.functions, latest)
	s.lnRatio = meanOfFaster(s.functions)
}

// meanOfFaster returns Zone.lnRatio.
func meanOfFaster(functions []functionSpeed) float64 {
	var faster, slower, samples uint32
	sum := 0.0
	for _, f := range functions {
		switch {
		case f.lnRatio < 0:
			faster++
			samples += min(f.samples, MinSamples)
			sum += f.lnRatio
		case f.lnRatio > 0:
			slower++
		}
	}
	if faster <= 2*slower || samples < MinSamples {
		return 0
	}
	return sum / float64(faster)
}
