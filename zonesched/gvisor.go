package zonesched

import (
	"math"

	"github.com/rubato-faas/rubato/api"
)

// Nodes with gVisor have their own hardware classes, from which the predictor learns how long runs take there. But it
// has only one start time for all nodes. So the zone subtracts gVisor's part from the samples of starts, and adds it to
// the estimates for such nodes.

const (
	// assumedGVisorMs is what gVisor adds to a start, until the function has started in it.
	assumedGVisorMs = 400
	// assumedGVisorFactor is how many times as long a start takes in gVisor, until the function has started without it.
	assumedGVisorFactor = 4
)

// startsByKernel is how long the starts of a process function take, without their waits for a core.
type startsByKernel struct{ native, gvisor ewma }

func (s *startsByKernel) add(n *node, tookMs float64) {
	mean := &s.native
	if n.spec.gvisor {
		mean = &s.gvisor
	}
	mean.w = .2
	mean.add(tookMs)
}

// nativeMs is the time of a start without gVisor. It needs one of either kind.
func (s *startsByKernel) nativeMs() float64 {
	if s.native.n == 0 {
		return s.gvisor.v / assumedGVisorFactor
	}
	return s.native.v
}

// gvisorMs is what gVisor adds to a start of f on n.
func (n *node) gvisorMs(f *function) float64 {
	switch {
	case !n.spec.gvisor || f.spec.Runtime != api.RuntimeProcess:
		return 0
	case f.byKernel.gvisor.n == 0:
		return assumedGVisorMs
	}
	return max(f.byKernel.gvisor.v-f.byKernel.nativeMs(), 0)
}

// gvisorShare is the share of gVisor in a start of f that n has completed.
func (n *node) gvisorShare(f *function) float64 {
	if f.byKernel.gvisor.v <= 0 {
		return 0
	}
	return n.gvisorMs(f) / f.byKernel.gvisor.v
}

// maxStartMs limits what f's means over all nodes may say about a start on n, since gVisor elsewhere raises them.
func (n *node) maxStartMs(f *function) float64 {
	if n.spec.gvisor || f.byKernel.gvisor.n == 0 {
		return math.Inf(1)
	}
	return f.byKernel.nativeMs()
}
