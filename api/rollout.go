package api

import (
	"fmt"
	"slices"
	"time"
)

// Limits of a RolloutPlan.
const (
	MaxWaves  = 20
	MaxBakeMs = 7 * 24 * 3600_000
)

// Wave is a group of zones that get a new version together.
type Wave struct {
	// Name is what its author has written, such as "10%".
	Name string `msgpack:"n" json:"name"`
	// Zones is empty in a plan's last wave, which has all remaining zones.
	Zones []string `msgpack:"z,omitempty" json:"zones,omitempty"`
}

// RolloutPlan says in which order zones get a new version. The cluster only stores its settings for judging a wave, so
// that any client can continue the rollout.
type RolloutPlan struct {
	Waves []Wave `msgpack:"w,omitempty" json:"waves,omitempty"`
	// BakeMs is the least time that each wave is watched.
	BakeMs int64 `msgpack:"b,omitempty" json:"bake_ms"`
	// Ignored are names and patterns of zones that get no verdict.
	Ignored []string `msgpack:"i,omitempty" json:"ignored,omitempty"`
	// App is set by "rubato apply". The rollouts of one application advance and abort together.
	App string `msgpack:"a,omitempty" json:"app,omitempty"`
}

// Validate reports the first error.
func (p *RolloutPlan) Validate() error {
	if n := len(p.Waves); n == 0 || n > MaxWaves || len(p.Waves[n-1].Zones) > 0 {
		return fmt.Errorf("%w: rollout: want 1-%d waves, and no list of zones in the last one", ErrInvalid, MaxWaves)
	}
	if p.BakeMs < 0 || p.BakeMs > MaxBakeMs {
		return fmt.Errorf("%w: rollout: want a bake time of 0 to 7 days", ErrInvalid)
	}
	zones, longest := slices.Clone(p.Ignored), len(p.App)
	for _, w := range p.Waves {
		if slices.ContainsFunc(w.Zones, IsZonePattern) {
			return fmt.Errorf("%w: rollout: wave %q: want the names of its zones, not patterns", ErrInvalid, clip(w.Name))
		}
		zones = append(zones, w.Zones...)
		longest = max(longest, len(w.Name))
	}
	if len(zones) > MaxZones || longest > maxText {
		return fmt.Errorf("%w: rollout: want at most %d zones, and names of at most %d bytes", ErrInvalid, MaxZones, maxText)
	}
	for _, zone := range zones {
		if err := CheckZonePattern(zone); err != nil {
			return err
		}
	}
	return nil
}

// WaveOf returns the number of a zone's wave. The first one is 1.
func (p *RolloutPlan) WaveOf(zone string) int {
	for i, w := range p.Waves {
		if slices.Contains(w.Zones, zone) {
			return i + 1
		}
	}
	return len(p.Waves)
}

// Rollout is a deployment in progress. The zones of the waves so far run its candidate version, and all others the
// stable one, which stays the function's current version until the rollout finishes.
type Rollout struct {
	Function  string `msgpack:"f" json:"function"`
	Candidate uint64 `msgpack:"c" json:"candidate"`
	// Wave is the number of the current wave, which began at the Unix time SinceMs.
	Wave    int         `msgpack:"w" json:"wave"`
	SinceMs int64       `msgpack:"s" json:"since_ms"`
	Plan    RolloutPlan `msgpack:"p" json:"plan"`
}

// Stalled reports whether the current wave has lasted an hour longer than its bake time.
func (r *Rollout) Stalled(now time.Time) bool {
	return now.Sub(time.UnixMilli(r.SinceMs+r.Plan.BakeMs)) > time.Hour
}

// Covers reports whether a zone runs the candidate.
func (r *Rollout) Covers(zone string) bool { return r.Plan.WaveOf(zone) <= r.Wave }

// RolloutEnd says how a rollout has ended.
type RolloutEnd struct {
	Candidate uint64 `json:"candidate"`
	Aborted   bool   `json:"aborted"`
	UnixMs    int64  `json:"unix_ms"`
	// Detail has its last wave, and the reason for an abort.
	Detail string `json:"detail"`
}

// ZoneRollout is what every zone knows of a rollout.
type ZoneRollout struct {
	// Status names no zones, since a site must not learn the names of others.
	Status Rollout `msgpack:"r" json:"status"`
	// Stable is the version after an abort. A site keeps its code, so that an abort needs no download.
	Stable Function `msgpack:"s" json:"stable"`
	// Secrets are those of the candidate.
	Secrets []string `msgpack:"x,omitempty" json:"secrets,omitempty"`
}

// The actions of a RolloutStep.
const (
	RolloutWiden  = "widen"
	RolloutFinish = "finish"
	RolloutAbort  = "abort"
)

// RolloutStep changes a rollout. It names its result, so a retry or a second client never takes a further step.
type RolloutStep struct {
	Action    string `msgpack:"a" json:"action"`
	Candidate uint64 `msgpack:"c" json:"candidate"`
	// Wave is the wave that RolloutWiden begins.
	Wave int `msgpack:"w,omitempty" json:"wave,omitempty"`
	// Reason is for the audit log.
	Reason string `msgpack:"r,omitempty" json:"reason,omitempty"`
}

// Validate checks what does not depend on the rollout.
func (s *RolloutStep) Validate() error {
	known := s.Action == RolloutFinish || s.Action == RolloutAbort || (s.Action == RolloutWiden && s.Wave > 1)
	if !known || s.Candidate == 0 || len(s.Reason) > maxText {
		return fmt.Errorf("%w: step of a rollout: want a candidate, the action finish, abort or widen with a wave, and a "+
			"reason of at most %d bytes", ErrInvalid, maxText)
	}
	return nil
}

// RolloutInProgress returns the error for a deployment during a function's rollout.
func RolloutInProgress(name string) error {
	return fmt.Errorf("%w: a rollout of %s is in progress: continue it with rubato rollout %[2]s, abort it with "+
		"rubato rollout %[2]s --abort, or replace it by a deployment with --atomic", ErrExists, name)
}
