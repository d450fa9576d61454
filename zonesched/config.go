package zonesched

import (
	"math"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/places"
	"github.com/rubato-faas/rubato/zonesched/baseline"
	"github.com/rubato-faas/rubato/zonesched/policy"
	"github.com/rubato-faas/rubato/zonesched/reuse"
)

// Config tunes one zone. Begin with DefaultConfig: zero values are not defaults.
type Config struct {
	Zone   string   `koanf:"-"`
	Tier   api.Tier `koanf:"-"`
	Region string   `koanf:"-"`
	// Site is the site of the zone; empty for the hub.
	Site     string       `koanf:"-"`
	SiteRole api.SiteRole `koanf:"-"`
	// CopiesFor is how long a copy of another site's input can certainly be used.
	CopiesFor time.Duration `koanf:"-"`
	// Seed makes random choices repeatable.
	Seed uint64 `koanf:"seed" doc:"random seed of the scheduler"`
	// Policy is one of baseline.Names.
	Policy       string        `koanf:"policy" doc:"scheduling policy: rubato, or one from docs/evidence/baselines.md"`
	PolicyConfig policy.Config `koanf:"rule"`
	// Mode says for which calls Policy decides (see policies.go). Fallback decides for the others.
	Mode     string  `koanf:"mode" doc:"which calls the policy decides: on (all), canary (a share), shadow or off"`
	Canary   float64 `koanf:"canary" doc:"share of calls that the policy decides in canary mode, 0-1"`
	Fallback string  `koanf:"fallback" doc:"policy for the other calls; must never wait while a slot is free"`
	// Rule replaces the policy that Policy names. The simulator sets it, for policies that nobody can choose by name.
	// It has state and serves one zone.
	Rule policy.Policy `koanf:"-"`
	// Forecast replaces reuse.History.At, and Evictor the order of evictions. Experiments set them for their baselines.
	Forecast func(*reuse.History, reuse.Minute) reuse.Forecast `koanf:"-"`
	Evictor  Evictor                                           `koanf:"-"`
	// MaxWaiting limits the waiting calls, queued and delayed. Deferrable calls may fill half of it, and latency calls
	// an eighth more. Further calls are rejected with 429.
	MaxWaiting int `koanf:"max_waiting" doc:"maximum waiting calls in the zone; more get 429"`
	// MaxBacklog limits the time that all slots will need for the waiting calls, with the same parts for classes as
	// MaxWaiting. Further calls are rejected with 429, but not those of tenants with less than their share of the waiting
	// calls. 0: no limit.
	MaxBacklog time.Duration `koanf:"max_backlog" doc:"maximum predicted time to clear the queue; 0s is unlimited"`
	// MaxWaitRuns limits the expected wait of a new call, in run times of its function, but never to less than
	// minLongWait. Callers of short functions do not wait for minutes. Such a call is rejected with 429. 0: no limit.
	MaxWaitRuns float64 `koanf:"max_wait_runs" doc:"maximum expected wait, in run times (5 s at least); 0 is unlimited"`
	// WhenLate says what happens to a call that will almost certainly miss its deadline on every node.
	WhenLate string `koanf:"when_late" doc:"if no node can meet a call's deadline: \"run\", \"forward\" or \"refuse\""`
	// MaxCalls limits the calls in progress.
	MaxCalls int `koanf:"max_calls" doc:"maximum unfinished calls, at least max_waiting; more get 429"`
	// NodeTimeout is how long a node may be silent before it counts as lost.
	NodeTimeout time.Duration `koanf:"node_timeout" doc:"time without heartbeats before a node is lost; at least 100ms"`
	// DispatchGrace is how long after a call's timeout the zone still waits for the node's completion.
	DispatchGrace time.Duration `koanf:"dispatch_grace" doc:"time to wait for a node's reply after a call's timeout"`
	// MaxAttempts limits the executions of a call that may run again.
	MaxAttempts int `koanf:"max_attempts" doc:"maximum attempts of a retryable call, 1-10"`
	// RetryBudget limits retries of calls that may have run already, as a share of all calls.
	RetryBudget float64 `koanf:"retry_budget" doc:"maximum retries as a share of all calls, 0-1"`
	// HedgeBudget limits second attempts of slow calls of idempotent functions, as a share of all calls (see hedge.go).
	HedgeBudget float64 `koanf:"hedge_budget" doc:"maximum hedged attempts as a share of all calls, 0-0.1"`
	// Candidates limits what is scored for one decision. A node can give two candidates: as it is now, and when a busy
	// sandbox there is free again.
	Candidates int `koanf:"candidates" doc:"maximum candidates scored per decision, 2-32"`
	// KeepForest uses the forest even while averages predict better (see package breaker).
	KeepForest bool `koanf:"keep_forest" doc:"use the random forest even while averages predict better"`
	// GrantTTL is how long another zone may use a grant.
	GrantTTL time.Duration `koanf:"grant_ttl" doc:"lifetime of a capacity grant to another zone"`
	// ForwardRTT is the round trip to another zone that is assumed until one is measured.
	ForwardRTT time.Duration `koanf:"forward_rtt" doc:"assumed round-trip time to another zone until it is measured"`
	// ForwardForSpeed lets calls that could start here go to a zone that runs them faster, and a few calls measure
	// other zones (see faster.go). Without it, only calls that would wait or cannot run here are forwarded.
	ForwardForSpeed bool `koanf:"forward_for_speed" doc:"forward calls to zones that run them faster"`
	// ForwardByProofs lets an edge zone use what other sites' calls have shown in a faster zone, and lets that zone tell
	// it (see proofs.go).
	ForwardByProofs bool `koanf:"forward_by_proofs" doc:"share with edge zones which routes have worked for other sites"`
	// ForwardBudgetMB limits the bytes a day (UTC) that calls which could run here spend on links to other sites, in
	// both directions (see budget.go). 0: no limit.
	ForwardBudgetMB int64 `koanf:"forward_budget_mb" doc:"MB per day for optional forwards to other sites; 0 is unlimited"`
	// HomeZones sends the calls of rarely called functions to one zone among this one's siblings, and makes this zone
	// such a home (see functionhomes.go). Those calls then depend on two zones.
	HomeZones bool `koanf:"home_zones" doc:"run each rarely called function in one zone of its region"`
	// PrewarmAhead starts sandboxes for calls that a forecast or a schedule predicts (see prewarmahead.go).
	PrewarmAhead bool `koanf:"prewarm_ahead" doc:"start sandboxes ahead of predicted and scheduled calls"`
	// Records is how many decisions are kept.
	Records int `koanf:"records" doc:"number of recent decisions kept for rubato explain"`
}

// maxScored is the largest Config.Candidates. More candidates do not lead to better choices, and each costs time in
// every decision.
const maxScored = 32

// DefaultConfig suits a zone of up to a few thousand nodes.
func DefaultConfig() Config {
	return Config{
		Seed: 1, Policy: "rubato", PolicyConfig: policy.DefaultConfig(), Mode: ModeOn, Canary: .05,
		Fallback: "least-loaded", MaxWaiting: 4096, MaxBacklog: 2 * time.Minute, MaxWaitRuns: 10,
		WhenLate: LateRun, MaxCalls: 65536, NodeTimeout: 3 * time.Second, DispatchGrace: 2 * time.Second,
		MaxAttempts: 3, RetryBudget: .1, HedgeBudget: .02, Candidates: 32,
		GrantTTL: time.Second, ForwardRTT: 10 * time.Millisecond, Records: 4096,
		ForwardForSpeed: true, ForwardByProofs: true, PrewarmAhead: true,
	}
}

// Validate reports all errors at once.
func (c Config) Validate() error {
	var v api.Validator
	_, err := baseline.New(c.Policy, c.PolicyConfig)
	v.Add(err, c.PolicyConfig.Validate())
	mode, err := ParseMode(c.Mode)
	v.Require(err == nil && mode.Share < 0, "mode %.40q: want on, canary, shadow or off", c.Mode)
	v.Require(c.Canary >= 0 && c.Canary <= 1, "canary %v: want 0-1", c.Canary)
	v.Require(baseline.WorkConserving(c.Fallback),
		"fallback %.40q: want a policy that never waits while a slot is free: %s",
		c.Fallback, strings.Join(baseline.WorkConservingNames(), ", "))
	v.Require(c.HedgeBudget >= 0 && c.HedgeBudget <= maxHedgeBudget,
		"hedge_budget %v: want 0-%v", c.HedgeBudget, maxHedgeBudget)
	v.Require(c.MaxWaiting > 0 && c.MaxWaiting <= 1<<20, "max_waiting %d: want 1-1048576", c.MaxWaiting)
	v.Require(c.MaxBacklog >= 0, "max_backlog %v: want at least 0", c.MaxBacklog)
	v.Require(c.MaxWaitRuns >= 0 && !math.IsInf(c.MaxWaitRuns, 1), "max_wait_runs %v: want at least 0", c.MaxWaitRuns)
	v.Require(c.WhenLate == LateRun || c.WhenLate == LateForward || c.WhenLate == LateReject,
		`when_late %q: want "run", "forward" or "refuse"`, c.WhenLate)
	v.Require(c.MaxCalls >= c.MaxWaiting, "max_calls %d: want at least max_waiting (%d)", c.MaxCalls, c.MaxWaiting)
	v.Require(c.NodeTimeout >= 100*time.Millisecond, "node_timeout %v: want at least 100ms", c.NodeTimeout)
	v.Require(c.DispatchGrace > 0, "dispatch_grace %v: want more than 0", c.DispatchGrace)
	v.Require(c.MaxAttempts >= 1 && c.MaxAttempts <= 10, "max_attempts %d: want 1-10", c.MaxAttempts)
	v.Require(c.RetryBudget >= 0 && c.RetryBudget <= 1, "retry_budget %v: want 0-1", c.RetryBudget)
	v.Require(c.Candidates >= 2 && c.Candidates <= maxScored, "candidates %d: want 2-%d", c.Candidates, maxScored)
	v.Require(c.GrantTTL > 0, "grant_ttl %v: want more than 0", c.GrantTTL)
	v.Require(c.ForwardBudgetMB >= 0 && c.ForwardBudgetMB <= 1e9, "forward_budget_mb %d: want 0-1e9", c.ForwardBudgetMB)
	v.Require(c.Records >= 1 && c.Records <= 1<<20, "records %d: want 1-1048576", c.Records)
	return v.Err()
}

// maxHedgeBudget is the largest Config.HedgeBudget.
const maxHedgeBudget = .1

// The values of Config.WhenLate.
const (
	LateRun     = "run"     // run the call although it will be late
	LateForward = "forward" // forward it to a zone that has granted capacity, otherwise run it late
	LateReject  = "refuse"  // reject it at once
)

// place does not tell a joined site from an unconfined one: a scheduler decides in the same way at both.
func (c *Config) place() places.Place { return places.New(c.Site, c.SiteRole, false) }
