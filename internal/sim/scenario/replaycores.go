package scenario

import (
	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sim"
)

// sharedCores returns the node's cores if its calls can compete for them, and otherwise 0.
func (n *RecordNode) sharedCores() float64 {
	if n.Cores >= float64(n.Slots) && !n.Express { // express calls exceed the slots
		return 0
	}
	return n.Cores
}

// unthrottle takes the waits for a core out of the times of calls, since simulated nodes add them again. The waits of
// starts are recorded. A run is assumed to have been slowed down by its node's quota alone.
func (r *Record) unthrottle() {
	cores := map[string]float64{}
	for i := range r.Nodes {
		cores[r.Nodes[i].place()] = r.Nodes[i].sharedCores()
	}
	for i := range r.Calls {
		if c := &r.Calls[i]; cores[c.place()] > 0 {
			c.InitMs = max(c.InitMs-c.StalledMs, c.InitMs/100)
			c.RunMs *= min(cores[c.place()]/r.uses[c.Function].cores(), 1)
		}
	}
}

// cores returns the share of a core that a call keeps busy; 1 if it was not measured.
func (u RecordUse) cores() float64 {
	if u.Share <= 0 {
		return 1
	}
	return min(float64(u.Share)/api.WholeSlot, 1)
}

// of returns the usage as shares of the declared memory; nothing if it was not measured.
func (u RecordUse) of(declaredMB int) sim.Uses {
	if u.PeakMB <= 0 {
		return sim.Uses{}
	}
	peak := min(float64(u.PeakMB)/float64(declaredMB), 1)
	return sim.Uses{Held: min(float64(max(u.HeldMB, 0))/float64(declaredMB), peak), Peak: peak, Cores: u.cores()}
}
