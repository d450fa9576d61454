package bench

import (
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/zonesched"
)

// maxDuration limits a measurement's duration. A longer one is probably a mistake.
const maxDuration = time.Hour

// DemoPolicies returns the policies that the demo can run.
func DemoPolicies() []string { return []string{"round-robin", "least-loaded", "fixed-delay", "rubato"} }

// Validate reports all errors in the options.
func (o *DemoOptions) Validate() error {
	var v api.Validator
	v.Require(o.Duration > 0 && o.Duration <= maxDuration, "duration %v: want more than 0, at most %v",
		o.Duration, maxDuration)
	v.Require(o.Rate > 0 && o.Rate <= 1000, "rate %v: want more than 0, at most 1000", o.Rate)
	for _, p := range o.Only {
		v.Require(slices.Contains(DemoPolicies(), p), "policy %.60q: want %s", p, strings.Join(DemoPolicies(), ", "))
	}
	return v.Err()
}

// Validate reports all errors in the options.
func (o *ProxiesOptions) Validate() error {
	var v api.Validator
	v.Require(o.Duration >= time.Second && o.Duration <= maxDuration, "duration %v: want 1s-%v", o.Duration, maxDuration)
	v.Require(o.Seeds >= 1 && o.Seeds <= 100, "%d seeds: want 1-100", o.Seeds)
	v.Require(o.Rate > 0 && o.Rate <= 10, "rate %v: want more than 0, at most 10", o.Rate)
	for _, w := range o.Only {
		v.Require(slices.Contains(ProxyWorkloads(), w), "workload %.60q: want %s", w, strings.Join(ProxyWorkloads(), ", "))
	}
	return v.Err()
}

// Validate reports all errors in the options.
func (o *EdgeOptions) Validate() error {
	var v api.Validator
	v.Require(o.Duration >= time.Second && o.Duration <= maxDuration, "duration %v: want 1s-%v", o.Duration, maxDuration)
	v.Require(o.WarmUp >= 0 && o.WarmUp <= maxDuration, "warm-up %v: want 0s-%v", o.WarmUp, maxDuration)
	v.Require(o.Seeds >= 1 && o.Seeds <= 100, "%d seeds: want 1-100", o.Seeds)
	for _, s := range o.Only {
		v.Require(slices.Contains(EdgeScenes(), s), "scene %.60q: want %s", s, strings.Join(EdgeScenes(), ", "))
	}
	many := slices.ContainsFunc(o.Only, HasSmallSites)
	for _, name := range o.Only {
		v.Require(!HasSmallSites(name) || len(o.Only) == 1, "the scene %s has its own durations: run it alone", name)
	}
	v.Require(many || o.Binary == "", "only the scenes %s and %s can run another binary", ManyScene, LateScene)
	return v.Err()
}

// Validate reports all errors in the options.
func (o *EventsOptions) Validate() error {
	var v api.Validator
	// Message IDs have nine digits.
	v.Require(o.Messages == 0 || o.Messages >= eventKeys && o.Messages <= 5e6, "%d messages: want %d-5000000",
		o.Messages, eventKeys)
	v.Require(o.Rounds >= 1 && o.Rounds <= 50, "%d rounds: want 1-50", o.Rounds)
	v.Require(o.Duration >= waitPerBatch && o.Duration <= time.Minute, "duration %v: want %v-1m", o.Duration, waitPerBatch)
	for _, kind := range o.Only {
		v.Require(slices.Contains(EventBrokers(), kind), "broker %.60q: want %s", kind, strings.Join(EventBrokers(), ", "))
	}
	var kinds []string
	for _, b := range o.Brokers {
		kind, _, err := parseBroker(b)
		v.Require(err == nil, "%v", err)
		v.Require(err != nil || !slices.Contains(kinds, kind), "two %s brokers: want at most one of each kind", kind)
		kinds = append(kinds, kind)
	}
	return v.Err()
}

// Validate reports all errors in the options.
func (o *InvokeOptions) Validate() error {
	var v api.Validator
	v.Require(o.Calls >= 1 && o.Calls <= 1e7, "%d calls: want 1-1e7", o.Calls)
	v.Require(o.Callers >= 1 && o.Callers <= 4096, "%d callers: want 1-4096", o.Callers)
	v.Require(o.Saturate > 0 && o.Saturate <= maxDuration, "saturation for %v: want more than 0, at most %v",
		o.Saturate, maxDuration)
	if o.Server != "" {
		u, err := url.Parse(o.Server)
		isURL := err == nil && (u.Scheme == "http" || u.Scheme == "https") && u.Host != ""
		v.Require(isURL && !strings.Contains(o.Server, ","),
			"server %.80q: want the URL of one gateway, like http://127.0.0.1:7070", o.Server)
		v.Require(!o.Web, "the web server benchmark runs this binary, which the nodes of another cluster do not have")
	}
	return v.Err()
}

// Validate reports all errors in the options.
func (o *DecideOptions) Validate() error {
	var v api.Validator
	v.Require(len(o.Nodes) > 0, "no zone sizes: want one or more")
	for _, n := range o.Nodes {
		v.Require(n >= 1 && n <= 65536, "%d nodes: want 1-65536", n)
	}
	v.Require(o.Decisions >= 1 && o.Decisions <= 1e8, "%d decisions: want 1-1e8", o.Decisions)
	v.Require(o.Functions >= 1 && o.Functions <= 4096, "%d functions: want 1-4096", o.Functions)
	v.Require(o.Republish >= 1, "a new forest every %d completions: want 1 or more", o.Republish)
	return v.Err()
}

// Validate reports all errors in the options.
func (o *SandboxOptions) Validate() error {
	var v api.Validator
	v.Require(o.Starts >= 1 && o.Starts <= 1e4, "%d starts: want 1-10000", o.Starts)
	return v.Err()
}

// Validate reports all errors in the options.
func (o *SwarmOptions) Validate() error {
	var v api.Validator
	v.Require(o.Nodes >= 1 && o.Nodes <= 50_000, "%d nodes: want 1-50000", o.Nodes)
	v.Require(o.Zones >= 1 && o.Zones <= min(o.Nodes, 200), "%d zones: want 1-200, and a node for each", o.Zones)
	v.Require(o.Objects >= 0 && o.Objects <= 20_000, "%d objects: want 0-20000", o.Objects)
	v.Require(o.Heartbeat >= 10*time.Millisecond && o.Heartbeat <= time.Minute, "heartbeat %v: want 10ms-1m", o.Heartbeat)
	if o.Siblings {
		v.Require(o.Zones >= 3 && o.Zones <= 64, "%d sibling zones: want 3-64", o.Zones)
		v.Require(o.PhaseDuration >= 3*o.Heartbeat, "phases of %v: want at least three heartbeats", o.PhaseDuration)
	}
	maxRate := 10_000.0
	if o.Virtual {
		maxRate = 200_000
		v.Require(o.Zones == 1, "%d zones: want 1 in virtual time", o.Zones)
	}
	v.Require(o.Rate >= 1 && o.Rate <= maxRate, "%v calls per second: want 1-%.0f", o.Rate, maxRate)
	v.Require(o.Functions >= 1 && o.Functions <= 100_000, "%d functions: want 1-100000", o.Functions)
	v.Require(o.Tenants >= 1 && o.Tenants <= o.Functions,
		"%d tenants: want at least 1, and a function for each", o.Tenants)
	v.Require(o.Sandboxes == 0 || o.Sandboxes >= lightSlots && o.Sandboxes <= 1000,
		"%d sandboxes: want 0, or %d-1000", o.Sandboxes, lightSlots)
	v.Require(o.Nodes*o.Sandboxes <= 1_000_000, "%d sandboxes on all nodes: want at most 1000000", o.Nodes*o.Sandboxes)
	maxWaiting := zonesched.DefaultConfig().MaxWaiting
	v.Require(o.Queue >= 0 && o.Queue <= maxWaiting, "a queue of %d calls: want 0-%d", o.Queue, maxWaiting)
	v.Require(o.Queue == 0 || o.runTime() <= o.PhaseDuration/2,
		"to fill all slots, calls would run for %v: want a higher rate, or fewer nodes", o.runTime())
	v.Require(o.PhaseDuration >= time.Second && o.PhaseDuration <= maxDuration, "phases of %v: want 1s-%v",
		o.PhaseDuration, maxDuration)
	return v.Err()
}
