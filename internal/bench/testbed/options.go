package testbed

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/stats"
	"github.com/rubato-faas/rubato/internal/bench"
	"github.com/rubato-faas/rubato/internal/switchback"
	"github.com/rubato-faas/rubato/zonesched/baseline"
)

// Options select the trials of Compare.
type Options struct {
	Scenes []string
	// Policies are like "averages" or "fixed-delay=500ms". A fixed delay without a value gets the one of Delays that is
	// best on TuneSeed.
	Policies []string
	Delays   []time.Duration
	TuneSeed uint64
	// Policies run on Seeds seeds from Seed. After RivalSeeds, a rival stops if it is far behind the best one.
	Seed              uint64
	Seeds, RivalSeeds int

	// Quotas has the cores of each node.
	Quotas []float64
	Slots  int
	Warmup time.Duration
	// If these are zero, the scene decides. Links has the Mbit/s of each node, or one value for all.
	Rate               float64
	Links              []float64
	MemoryMB, CacheMiB int
	Duration, Timeout  time.Duration

	// PolicyTrial, if set, is the length of one more run of each scene, in which the zone compares the policies itself.
	PolicyTrial, TrialPeriod time.Duration

	// Binary is the program of the daemons; this one if empty. MinIO is a path, or a name in PATH.
	Binary, MinIO string
	// State is the directory for data files and results; one in the user's cache if empty.
	State string
	// Fresh ignores all saved results, and RedoInvalid those from a busy host.
	Fresh, RedoInvalid bool
	// Keep, if set, is a directory for the calls, recording and logs of each trial.
	Keep string
	// WorkArgs are the arguments with which this program calls Work.
	WorkArgs []string
	Progress bench.Progress
}

// Policies with a role in the comparison.
const ours, averages, fixedDelay, immediate, hashing = "rubato", "averages", "fixed-delay", "least-loaded", "ch-bl"

// DefaultOptions returns the options of the full comparison.
func DefaultOptions() Options {
	return Options{
		Scenes: Scenes(), Policies: []string{ours, fixedDelay, immediate, "random", hashing},
		Delays:   []time.Duration{100 * time.Millisecond, 500 * time.Millisecond, 2 * time.Second, 4 * time.Second},
		TuneSeed: 1000, Seed: 1, Seeds: 10, RivalSeeds: 1,
		Quotas: []float64{0.5, 0.4, 0.3, 0.2}, Slots: 2, Warmup: 20 * time.Second,
		TrialPeriod: 15 * time.Second, MinIO: "minio", Progress: bench.NoProgress,
	}
}

const (
	maxSeeds, maxNodes, maxSlots, maxRate = 100, 32, 256, 200
	maxPhase, maxDelay                    = 10 * time.Minute, time.Minute
	maxPolicyTrial                        = time.Hour
	maxLinkMbps, maxMB                    = 10_000, 1 << 20
	minQuota, maxQuota                    = 0.05, 64 // the kernel's minimum is 1 ms per period
)

// Validate reports all errors in the options.
func (o *Options) Validate() error {
	var v api.Validator
	v.Require(len(o.Scenes) > 0 && len(o.Policies) > 0, "want at least one scene and one policy")
	for i, s := range o.Scenes {
		v.Require(slices.Contains(Scenes(), s), "scene %.60q: want %s", s, strings.Join(Scenes(), ", "))
		v.Require(slices.Index(o.Scenes, s) == i, "scene %.60q: listed twice", s)
	}
	o.validatePolicies(&v)
	for _, n := range []int{o.Seeds, o.RivalSeeds} {
		v.Require(n >= 1 && n <= maxSeeds, "%d seeds: want 1-%d", n, maxSeeds)
	}
	v.Require(len(o.Quotas) >= 1 && len(o.Quotas) <= maxNodes, "%d quotas: want 1-%d", len(o.Quotas), maxNodes)
	for _, q := range o.Quotas {
		v.Require(q >= minQuota && q <= maxQuota, "quota %v: want %v-%v cores", q, minQuota, maxQuota)
	}
	v.Require(len(o.Links) <= 1 || len(o.Links) == len(o.Quotas), "%d links: want one, or one for each of the %d quotas",
		len(o.Links), len(o.Quotas))
	for _, l := range o.Links {
		v.Require(l >= 1 && l <= maxLinkMbps, "link %v: want 1-%d Mbit/s", l, maxLinkMbps)
	}
	v.Require(o.Slots >= 1 && o.Slots <= maxSlots, "%d slots: want 1-%d", o.Slots, maxSlots)
	v.Require(o.CacheMiB >= 0 && o.CacheMiB <= maxMB, "cache of %d MiB: want 1-%d", o.CacheMiB, maxMB)
	v.Require(o.MemoryMB == 0 || o.MemoryMB >= functionMB && o.MemoryMB <= maxMB, "memory of %d MB: want %d-%d",
		o.MemoryMB, functionMB, maxMB)
	v.Require(o.Rate >= 0 && o.Rate <= maxRate, "rate %v: want 0-%d", o.Rate, maxRate)
	v.Require(o.Warmup >= 0 && o.Warmup <= maxPhase, "warm-up %v: want 0s-%v", o.Warmup, maxPhase)
	v.Require(o.Duration >= 0 && o.Duration <= maxPhase, "duration %v: want 0s-%v", o.Duration, maxPhase)
	v.Require(o.Timeout >= 0 && o.Timeout <= maxPhase, "timeout %v: want 0s-%v", o.Timeout, maxPhase)
	if o.PolicyTrial != 0 {
		v.Require(o.PolicyTrial > 0 && o.PolicyTrial <= maxPolicyTrial, "trial of %v: want 0s-%v", o.PolicyTrial,
			maxPolicyTrial)
		unsteady := func(s scene) bool { return (s.cold || s.burst > 0) && slices.Contains(o.Scenes, s.name) }
		v.Require(!slices.ContainsFunc(scenes, unsteady),
			"a trial needs a steady load, which the bursts and the scenes deploy, code and code-peers lack")
		_, err := switchback.Complete(o.trialPlan(o.Policies))
		v.Add(err)
	}
	return v.Err()
}

func (o *Options) validatePolicies(v *api.Validator) {
	for _, p := range o.Policies {
		name, value, hasValue := strings.Cut(p, "=")
		v.Require(slices.Contains(baseline.Names(), name), "policy %.60q: want %s", p, strings.Join(baseline.Names(), ", "))
		d, err := time.ParseDuration(value)
		v.Require(!hasValue || isFixed(name) && err == nil && d > 0 && d <= maxDelay,
			"policy %.60q: only a fixed delay takes a value, of at most %v, as in fixed-delay=500ms", p, maxDelay)
	}
	for _, d := range o.Delays {
		v.Require(d > 0 && d <= maxDelay, "delay %v: want more than 0, at most %v", d, maxDelay)
	}
	if slices.ContainsFunc(o.Policies, needsTuning) {
		v.Require(len(o.Delays) > 0, "no delays to choose from")
		v.Require(o.TuneSeed-o.Seed >= uint64(max(o.Seeds, 0)), "tuning seed %d: want one that is not measured", o.TuneSeed)
	}
}

func (o *Options) trialPlan(policies []string) api.TrialPlan {
	return api.TrialPlan{
		Policies: policies, DurationMs: o.PolicyTrial.Milliseconds(), PeriodMs: o.TrialPeriod.Milliseconds(),
	}
}

func isFixed(policy string) bool { return strings.HasPrefix(policy, fixedDelay) }

func needsTuning(policy string) bool { return isFixed(policy) && !strings.Contains(policy, "=") }

func isOwn(policy string) bool { return policy == ours || policy == averages }

// Trial has all parameters of one run.
type Trial struct {
	Scene      string    `json:"scene"`
	Policy     string    `json:"policy"`
	Seed       uint64    `json:"seed"`
	Rate       float64   `json:"rate"`
	Burst      int       `json:"burst,omitempty"`
	WarmupMs   float64   `json:"warmup_ms"`
	DurationMs float64   `json:"duration_ms"` // 0 with a burst
	TimeoutMs  float64   `json:"timeout_ms"`  // of a job
	Quotas     []float64 `json:"quotas"`
	LinksMbps  []float64 `json:"links_mbps"`
	Slots      int       `json:"slots"`
	CacheMiB   int       `json:"cache_mib"`
	MemoryMB   int       `json:"memory_mb"`
	// Plan, if it has policies, is a policy trial that the zone runs during the measurement.
	Plan api.TrialPlan `json:"plan,omitzero"`
}

const (
	defaultLinkMbps, defaultMemoryMB = 50, 1280
	defaultCacheMiB                  = 32
	defaultDuration                  = 30 * time.Second
	jobTimeout, burstTimeout         = 20 * time.Second, time.Minute
)

func (o *Options) trial(s *scene, policy string, seed uint64) Trial {
	t := Trial{
		Scene: s.name, Policy: policy, Seed: seed, Rate: cmp.Or(o.Rate, s.rate), Burst: s.burst,
		WarmupMs: ms(o.Warmup), DurationMs: ms(cmp.Or(o.Duration, s.duration, defaultDuration)),
		TimeoutMs: ms(cmp.Or(o.Timeout, jobTimeout)),
		Quotas:    o.Quotas, Slots: o.Slots, CacheMiB: cmp.Or(o.CacheMiB, s.cacheMiB, defaultCacheMiB),
		MemoryMB: cmp.Or(o.MemoryMB, s.memoryMB, defaultMemoryMB),
	}
	if s.cold {
		t.WarmupMs = 0
	}
	if s.burst > 0 {
		t.DurationMs, t.TimeoutMs = 0, ms(cmp.Or(o.Timeout, burstTimeout))
	}
	links := []float64{defaultLinkMbps}
	if len(o.Links) > 0 {
		links = o.Links
	} else if len(s.links) > 0 {
		links = s.links
	}
	if s.fault != nil {
		t.Quotas = slices.Repeat([]float64{math.Round(100*stats.Mean(o.Quotas)) / 100}, len(o.Quotas))
	}
	if s.nodes > 0 {
		t.Quotas = slices.Repeat(o.Quotas, s.nodes)[:s.nodes]
	}
	t.LinksMbps = slices.Repeat(links, len(t.Quotas))[:len(t.Quotas)]
	return t
}

func ms(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

func fromMs(x float64) time.Duration { return time.Duration(x * float64(time.Millisecond)) }
