package api

// FunctionUse is what calls of a function's newest version were measured to use, since the zone's leader began. 0
// stands for what is not known.
type FunctionUse struct {
	Calls  int `json:"calls"`         // that were measured and did not fail
	HeldMB int `json:"held_mb"`       // by an idle sandbox
	PeakMB int `json:"peak_mb"`       // the most that a sandbox has held
	Share  int `json:"core_permille"` // of a core that a call uses, in thousandths
	// S3 sums the reads through the caching proxy.
	S3 S3Use `json:"s3,omitzero"`
	// Starts covers all versions.
	Starts Starts `json:"starts,omitzero"`
	// AdvisedMB is the Advice for the declared memory. Only a gateway's response has it.
	AdvisedMB int `json:"advised_mb,omitempty"`
	// Silent are zones that have not replied. Calls there may have used more.
	// It has "coordinator" if the other zones are not known.
	Silent []string `json:"silent_zones,omitempty"`
}

// Add adds what another zone has measured: its calls, and values that are higher.
func (u *FunctionUse) Add(o *FunctionUse) {
	u.Calls += o.Calls
	u.S3.Add(o.S3)
	u.Starts.add(&o.Starts)
	u.HeldMB, u.PeakMB, u.Share = max(u.HeldMB, o.HeldMB), max(u.PeakMB, o.PeakMB), max(u.Share, o.Share)
	u.Silent = append(u.Silent, o.Silent...)
}

// Starts says why calls of a function were cold, and what its zones expect of it.
type Starts struct {
	// Cold starts by cause: the version had no sandbox yet; all were busy; idle ones were on full or worse nodes; the last
	// one was evicted for another function; a node had closed it, or was lost.
	First     uint64 `json:"first"`
	Busy      uint64 `json:"busy"`
	Elsewhere uint64 `json:"elsewhere"`
	Evicted   uint64 `json:"evicted"`
	Closed    uint64 `json:"closed"`
	// Avoided counts the calls whose sandbox was started ahead of them.
	Avoided uint64 `json:"avoided"`
	// NextChance is the predicted probability of a call in the next minute, in the zone where it is highest.
	NextChance float64 `json:"next_chance"`
	// Paused: a zone starts no sandboxes ahead of calls for now, since the last ones were not used.
	Paused bool `json:"paused,omitempty"`
}

func (s *Starts) add(o *Starts) {
	*s = Starts{
		First: s.First + o.First, Busy: s.Busy + o.Busy, Elsewhere: s.Elsewhere + o.Elsewhere,
		Evicted: s.Evicted + o.Evicted, Closed: s.Closed + o.Closed, Avoided: s.Avoided + o.Avoided,
		NextChance: max(s.NextChance, o.NextChance), Paused: s.Paused || o.Paused,
	}
}

const (
	// adviseAfter is how many calls must have been measured before a lower memory is advised.
	adviseAfter = 1000
	// adviseHeadroom is the ratio of the advised memory to the highest peak, since later calls may use more. Calls that
	// fail are not measured, and page cache is not either.
	adviseHeadroom = 2
	// adviseStep: advised memory is a multiple of it, in MB.
	adviseStep = 64
)

// Advice returns the memory that would suffice for a function, or 0 if that is not known, or more than half of what it
// declares.
func (u *FunctionUse) Advice(declaredMB int) int {
	if u.PeakMB <= 0 || u.Calls < adviseAfter || len(u.Silent) > 0 {
		return 0
	}
	enough := (adviseHeadroom*u.PeakMB + adviseStep - 1) / adviseStep * adviseStep
	if 2*enough > declaredMB {
		return 0
	}
	return enough
}
