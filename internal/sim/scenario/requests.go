package scenario

import (
	"cmp"
	"fmt"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sim"
)

// Route is one kind of request of a function.
type Route struct {
	Name  string   `yaml:"name"`
	Share *float64 `yaml:"share"` // relative to the other routes; default 1
	Run   Duration `yaml:"run"`   // default: the function's
	// Number is a number in the payload that adds to the run time.
	Number Number `yaml:"number"`
	// Deadline is sent with each call, as the header X-Deadline-Ms.
	Deadline Duration `yaml:"deadline"`
	Response *Bytes   `yaml:"response"` // default: the function's
	HangUp   Duration `yaml:"hang_up"`  // default: that of the function's calls
	Async    bool     `yaml:"async"`
	// Burst is how many further calls arrive at once, every BurstInterval, in each zone that has callers.
	Burst         int      `yaml:"burst"`
	BurstInterval Duration `yaml:"burst_every"`
}

// Number is log-uniform from Min to Max. Each unit of it takes PerUnit.
type Number struct {
	Min     float64  `yaml:"min"`
	Max     float64  `yaml:"max"`
	PerUnit Duration `yaml:"per_unit"`
}

// State is what a function keeps in memory for each affinity key: see sim.State.
type State struct {
	Keep int      `yaml:"keep"`
	Load Duration `yaml:"load"`
	Lock bool     `yaml:"lock"`
}

// routes returns the function's routes, with run times multiplied by vary.
func (f *Function) routes(vary float64) (out []sim.Route) {
	for _, r := range f.Routes {
		out = append(out, sim.Route{
			Name: r.Name, Share: valueOr(r.Share, 1), Run: time.Duration(float64(cmp.Or(r.Run, f.Run)) * vary),
			Min: r.Number.Min, Max: r.Number.Max, PerUnit: time.Duration(float64(r.Number.PerUnit) * vary),
			BudgetMs:      (time.Duration(r.Deadline) + time.Millisecond - 1).Milliseconds(),
			ResponseBytes: int64(valueOr(r.Response, f.Response)),
			HangUp:        time.Duration(r.HangUp), Async: r.Async,
		})
	}
	return out
}

// bursts returns a stream for each route that has bursts. Their calls are like those of usual.
func (f *Function) bursts(usual sim.Stream) (out []sim.Stream, _ error) {
	for i, r := range f.Routes {
		if r.Burst == 0 && r.BurstInterval == 0 {
			continue
		}
		if r.Burst < 1 || r.Burst > sim.MaxCallers || time.Duration(r.BurstInterval) < time.Second {
			return nil, fmt.Errorf("%w: function %s, route %s: want a burst of 1-%d calls, and a burst_every of at least 1s",
				api.ErrInvalid, f.Name, r.Name, sim.MaxCallers)
		}
		st := usual
		st.Route = i + 1
		st.Batch = r.Burst
		st.PerS = 1 / time.Duration(r.BurstInterval).Seconds()
		st.Timer = true
		st.Burst = 0
		out = append(out, st)
	}
	return out, nil
}

// checkKeys rejects settings that have no effect without affinity keys.
func (f *Function) checkKeys() error {
	if f.Calls.Affinity == 0 && (f.State != State{} || f.Calls.AffinityZipf != 0) {
		return fmt.Errorf("%w: function %s: state and affinity_zipf need keys: want calls with affinity, like affinity: 30",
			api.ErrInvalid, f.Name)
	}
	return nil
}

// checkHours checks when a zone opens and closes.
func (s *Scenario) checkHours(z *Zone) error {
	switch {
	case z.Opens >= min(cmp.Or(z.Closes, s.Duration), s.Duration) && z.Opens > 0:
		return fmt.Errorf("%w: zone %s: opens at %v: want a time before it closes, and before the end", api.ErrInvalid,
			z.Name, time.Duration(z.Opens))
	case (z.Opens > 0 || z.Closes > 0) && (s.trace != nil || s.replay != nil):
		return fmt.Errorf("%w: zone %s: opens and closes do not apply to recorded calls", api.ErrInvalid, z.Name)
	}
	return nil
}
