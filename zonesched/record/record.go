// Package record keeps a zone's last decisions with their reasons, and explains them in words. It decides nothing:
// zonesched fills in the values. Pure; not safe for concurrent use. Times are time.Time or float64 milliseconds.
package record

import (
	"cmp"
	"math"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/zonesched/policy"
)

// Candidate is one candidate of a recorded decision. Infinite values are recorded as -1.
type Candidate struct {
	Node string `json:"node"`
	Free bool   `json:"free"`
	policy.Cost
	CostMs   float64 `json:"cost_ms"`  // the sum of all parts
	UpperMs  float64 `json:"upper_ms"` // of the execution; -1: unbounded
	Sandbox  string  `json:"sandbox"`
	Missing  int64   `json:"missing_bytes"`
	LacksKey bool    `json:"lacks_key,omitempty"` // see policy.Candidate
	FirstMs  float64 `json:"first_ms,omitempty"`  // see policy.Candidate
	Estimate string  `json:"estimate"`
	// ExpectedMs is the predicted latency. In 8 of 10 cases the real time is from LowMs to HighMs.
	// HindsightMs is the time as it is known after the end of the call, and Hindsight says from where.
	ExpectedMs  float64 `json:"expected_ms"`
	LowMs       float64 `json:"low_ms"`
	HighMs      float64 `json:"high_ms"`
	HindsightMs float64 `json:"hindsight_ms,omitempty"`
	Hindsight   string  `json:"hindsight,omitempty"`

	node    int32
	sandbox api.SandboxState
	model   bool // the node is a model server; set by Explain
	hinted  bool // Missing may count hints, which no node fetches; set by Explain
}

// CandidateOf makes the record of a candidate on the named node.
func CandidateOf(node string, k *policy.Candidate, costMs float64) Candidate {
	c := Candidate{
		Node: node, Free: k.Free, Cost: k.Cost(), CostMs: costMs, UpperMs: Finite(k.Est.UpperMs),
		Sandbox: k.Sandbox.String(), Missing: k.MissingBytes, LacksKey: k.LacksKey, Estimate: k.Est.Source.String(),
		FirstMs: k.FirstMs, node: k.Node, sandbox: k.Sandbox,
	}
	if c.UpperMs > mostBoundMs {
		c.UpperMs = -1
	}
	before, times := k.StartMs+k.LinkMs, math.Exp(interval*math.Min(k.Est.Sigma, mostSpread))
	c.ExpectedMs, c.LowMs, c.HighMs = before+c.ExecMs, before+c.ExecMs/times, before+c.ExecMs*times
	return c
}

const (
	// interval is how many standard deviations to either side hold 8 of 10 values of a normal distribution.
	interval = 1.2816
	// mostSpread limits the spread, so that the results are finite.
	mostSpread = 8
	// mostBoundMs is an hour. A higher bound comes from too few measurements, and says nothing.
	mostBoundMs = 3_600_000
)

// Input is an input or a hint of a recorded call. It has a hash instead of the key, since a key could reveal a
// tenant's data.
type Input struct {
	Hash  uint64 `json:"hash,string"`
	Bytes int64  `json:"bytes"`
}

// Decision is what was decided about one call, and why. It is the last decision that mattered: a delay is kept
// although a later decision sent the call to its node.
type Decision struct {
	ID       string `json:"id"`
	Function string `json:"function"`
	Model    string `json:"model,omitempty"` // of attached servers, if Function stands for one
	Version  uint64 `json:"version"`
	// forgotten marks an empty slot of a Ring.
	forgotten bool
	// Caller is the calling tenant if it is not the function's, as for a model. See Tenant.
	Caller string `json:"caller,omitempty"`
	// NewestFirst: it went before older calls, since callers of its function were giving up in the queue.
	NewestFirst bool `json:"newest_first,omitempty"`
	// Parent is api.Invocation.Parent.
	Parent *api.Parent `json:"parent,omitempty"`
	// What is known of the call itself. Arrived is earlier by the time that the call waited in the zone From.
	// BudgetMs is the caller's (0: none). Affinity is a hash (0: none). Inputs has at most api.MaxInputs entries.
	Arrived      time.Time `json:"arrived"`
	From         string    `json:"from,omitempty"`
	PayloadBytes int64     `json:"payload_bytes"`
	Inputs       []Input   `json:"inputs,omitempty"`
	BudgetMs     int64     `json:"budget_ms,omitempty"`
	Priority     uint8     `json:"priority,omitempty"`
	Affinity     uint64    `json:"affinity,string,omitempty"`
	Async        bool      `json:"async,omitempty"`
	// BacklogMs is the time from the acceptance of an asynchronous call to Arrived: its wait on disk, and its earlier
	// attempts with their backoffs. No policy reads it.
	BacklogMs float64 `json:"backlog_ms,omitempty"`
	// S3 is the function's store. Hints are the objects there that the request names. Those with 0 bytes did not count
	// for the placement: their known or assumed size is too small for the cache.
	S3    string  `json:"s3,omitempty"`
	Hints []Input `json:"hints,omitempty"`
	// Sketch is what the call asked for. KeyRank is the rank of its affinity key in the sandbox that ran it.
	Sketch  *api.Sketch `json:"sketch,omitempty"`
	KeyRank api.KeyRank `json:"key_rank,omitempty"`
	// Route is api.Invocation.Route. It is not encoded, since operators read the records of all tenants.
	Route string `json:"-"`
	// RunMs is the run time that was predicted from them, and KeySavesMs what the key's state saves; 0 if not known.
	RunMs      float64 `json:"predicted_run_ms,omitempty"`
	KeySavesMs float64 `json:"key_saves_ms,omitempty"`

	// Cold is the cause of its cold start. Ahead says why its sandbox was started before it came. Both may be empty.
	Cold  string `json:"cold_cause,omitempty"`
	Ahead string `json:"started_ahead,omitempty"`
	// Express: it ran beside much longer calls, which held all slots of its node.
	Express bool `json:"express,omitempty"`
	// StalledMs is the part of its cold start that a whole core would have saved.
	StalledMs float64 `json:"stalled_ms,omitempty"`

	At     time.Time `json:"at"`
	Kind   string    `json:"kind"`
	Clause string    `json:"clause"`
	Policy string    `json:"policy"`
	Mode   string    `json:"mode"`            // for which calls the policy decides
	Shadow Shadow    `json:"shadow,omitzero"` // what the policy would have done, if the fallback decided
	// Avoided are some of the nodes on which its function fails more often than elsewhere. FailedOn are those on which
	// its earlier attempts have failed. None of them was a candidate, unless AnyNode: the call risked a rejection.
	Avoided  []string `json:"avoided_nodes,omitempty"`
	FailedOn []string `json:"failed_on,omitempty"`
	AnyNode  bool     `json:"any_node,omitempty"`
	// AvoidedZone is another zone that the call did not use, since its route or key fails or hangs there.
	AvoidedZone string `json:"avoided_zone,omitempty"`
	// Excluded has the nodes that were no candidates, or could not start the call although they were free.
	Excluded Exclusions `json:"excluded_nodes,omitempty"`
	// Guarded: the circuit breaker had stopped waits. A call that was delayed all the same was a probe.
	Guarded bool `json:"guarded,omitempty"`
	// Share is the share of calls for which Policy decides in the same way: below 1 in mode canary.
	Share        float64     `json:"share"`
	Now          int         `json:"now"`  // index of the best candidate that could start at once; -1: none
	Best         int         `json:"best"` // index of the candidate taken or waited for; -1: none
	Candidates   []Candidate `json:"candidates"`
	ThresholdMs  float64     `json:"threshold_ms"`
	DeadlineMs   float64     `json:"deadline_ms"` // time left at the decision; -1: no deadline
	WaitedMs     float64     `json:"waited_ms"`
	Propensity   float64     `json:"propensity"`
	ModelVersion uint64      `json:"model_version"`
	Limit        Limit       `json:"limit,omitzero"`
	Copied       Copied      `json:"copied,omitzero"`
	// Download is how its node got large code.
	Download   Code        `json:"code_download,omitzero"`
	Forward    Forward     `json:"forward,omitzero"`
	Home       Home        `json:"home,omitzero"`
	Link       Link        `json:"link,omitzero"`
	Freed      Freed       `json:"freed,omitzero"` // the freed slot that it got, if it waited for one
	Decisions  int         `json:"decisions"`      // number of decisions about the call
	Final      string      `json:"final"`          // clause of the last decision
	Ended      bool        `json:"ended"`
	Code       api.Code    `json:"code"`
	Message    string      `json:"message,omitempty"`     // of its error, at most MaxMessage bytes
	HTTPStatus int         `json:"http_status,omitempty"` // of a web server's response, unless the request was streamed
	Requeued   bool        `json:"requeued,omitempty"`    // Code is not final: the call is back in its queue
	Started    time.Time   `json:"started,omitzero"`      // when it got its last slot, or went to another zone
	ExecMs     float64     `json:"exec_ms"`
	TotalMs    float64     `json:"total_ms"`
	Start      string      `json:"start,omitempty"` // state of the sandbox when the call started, if it ran
	Timing     wire.Timing `json:"timing"`
	Stream     Stream      `json:"stream,omitzero"`
	Hindsight  Hindsight   `json:"hindsight,omitzero"`
	Hedge      Hedge       `json:"hedge,omitzero"` // its second attempt, if there was one
}

// Tenant returns the tenant that made the call. Others do not see it, not even the owner of its model.
func (d *Decision) Tenant() string {
	owner, _, _ := strings.Cut(d.Function, "/")
	return cmp.Or(d.Caller, owner)
}

// ByProbe is the Freed.By of a call that has tried a node which its function avoids.
const ByProbe = "probe"

// Freed says why a waiting call got a freed slot before others.
type Freed struct {
	At time.Time `json:"at"`
	// By is the reason: match, age, order, class turn, fair share, kept node or light call.
	// Index is the call's place among calls with this reason: its response ratio with the factor for its deadline, or its
	// age in ms. It is -1 if it was not finite and 0 if there was none. Waiting is how many calls waited.
	By      string    `json:"by"`
	Index   float64   `json:"index"`
	Waiting int       `json:"waiting"`
	Slot    Candidate `json:"slot"`
}

// Forward says when and why a call was forwarded to another zone, the last time. ExpectedMs is the expected
// latency there, with the link. HereMs is the best expected time in this zone (-1: no node could take the call, or
// none was looked at). Back: the other zone rejected the call.
type Forward struct {
	Zone       string    `json:"zone"`
	At         time.Time `json:"at"`
	ExpectedMs float64   `json:"expected_ms"`
	HereMs     float64   `json:"here_ms"`
	MB         float64   `json:"mb"` // data that had to move there
	Back       bool      `json:"back,omitempty"`
	// Reason is one of the constants below. It is empty if the call would have waited, or if no node could run it.
	Reason string `json:"reason,omitempty"`
	// Speedup is how many times faster that zone runs the function; 0 if no difference was measured. PriceMs is how much
	// more the price weighs there than here.
	Speedup float64 `json:"speedup,omitempty"`
	PriceMs float64 `json:"price_ms,omitempty"`
}

// Values of Forward.Reason.
const (
	ForwardFaster = "faster" // the other zone runs the function faster
	ForwardProbe  = "probe"  // the call measures the other zone
	ForwardPinned = "pinned" // the function may not run in this zone
	// ForwardCold: the function has no sandbox at this site, and too few calls to pay for one.
	ForwardCold = "cold"
	// ForwardMiss: the function has no idle sandbox at this site, and may run anywhere.
	ForwardMiss = "miss"
	// ForwardWarming is ForwardMiss, although the other zone may have to start a sandbox too.
	ForwardWarming = "warming"
	// ForwardProven: the route has never run at this site, but it has worked in the other zone for other sites.
	ForwardProven = "proven"
	// ForwardLinkProbe: the call measures whether the link has become faster.
	ForwardLinkProbe = "link_probe"
	ForwardHome      = "home" // the other zone is the home of its affinity key
	ForwardMove      = "move" // the other zone becomes that home
	// ForwardHomeZone: the other zone is the home of its function, see Home.
	ForwardHomeZone = "home_zone"
)

// Values of Link.SpeedSource.
const (
	SpeedOfFunction = "function" // this version's own calls have measured it
	SpeedOfZone     = "zone"     // it rests on what this zone's other functions have measured
)

// Link is the other zone that was last compared with this one, whether the call went there or not.
type Link struct {
	api.LinkEstimate
	// Speedup is as in Forward. SpeedSource says where it comes from, and is empty if it is 0.
	Speedup     float64 `json:"speedup,omitempty"`
	SpeedSource string  `json:"speed_source,omitempty"`
	// ExpectedMs is the predicted latency there, with a request and a predicted response of these sizes.
	ExpectedMs float64 `json:"expected_ms"`
	RequestMB  float64 `json:"request_mb"`
	ResponseMB float64 `json:"response_mb"`
	// Budget is set if one applied to the call. OverBudget: too little of it was left.
	Budget     api.ForwardBudget `json:"budget,omitzero"`
	OverBudget bool              `json:"over_budget,omitempty"`
}

// Copied says how long a call waited for data of another site, if the data had to come first.
type Copied struct {
	At         time.Time `json:"at"`
	From       string    `json:"from"`
	MB         float64   `json:"mb"`
	ExpectedMs float64   `json:"expected_ms"`
	TookMs     float64   `json:"took_ms"`
}

// Shadow is what the policy would have done.
type Shadow struct {
	Kind        string  `json:"kind"` // run, delayed or queued
	Clause      string  `json:"clause"`
	Node        string  `json:"node,omitempty"` // the node that it would have taken or waited for
	CostMs      float64 `json:"cost_ms"`        // predicted cost there
	ThresholdMs float64 `json:"threshold_ms"`
}

// Hedge is a call's second attempt.
type Hedge struct {
	From    string  `json:"from"` // node of the first attempt
	Node    string  `json:"node"`
	AfterMs float64 `json:"after_ms"` // time since the first dispatch
	BoundMs float64 `json:"bound_ms"` // bound of the first execution
	Won     bool    `json:"won"`      // it completed first
}

// MaxMessage is how much of an error's message is kept.
const MaxMessage = 200

// Brief returns the beginning of an error's message.
func Brief(message string) string {
	if len(message) > MaxMessage {
		return strings.ToValidUTF8(message[:MaxMessage-3], "") + "..."
	}
	return strings.ToValidUTF8(message, "?")
}

// Finite is x, or -1 for values that JSON cannot hold.
func Finite(x float64) float64 {
	if math.IsInf(x, 0) || math.IsNaN(x) {
		return -1
	}
	return x
}

func (d *Decision) clone() Decision {
	cp := *d
	cp.Candidates = append([]Candidate(nil), d.Candidates...)
	cp.Excluded = append(Exclusions(nil), d.Excluded...)
	cp.Inputs = append([]Input(nil), d.Inputs...)
	return cp
}
