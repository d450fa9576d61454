package admin

import (
	"encoding/json"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/learner"
	"github.com/rubato-faas/rubato/zonesched/activity"
	"github.com/rubato-faas/rubato/zonesched/breaker"
	"github.com/rubato-faas/rubato/zonesched/record"
)

// Explanation is a recorded decision, and its description in words.
type Explanation struct {
	record.Decision
	Words string `json:"words"`
	// Summary is set by Client.Explain, not by the leader.
	Summary record.Summary `json:"summary,omitzero"`
}

// Tail is a page of the latest decisions.
type Tail struct {
	Next      uint64            `json:"next"`
	Decisions []record.Decision `json:"decisions"`
}

// Calls is a page of completed calls, in order of completion.
type Calls struct {
	// Ring names the list that Next counts in. It changes with the leader, also if an earlier leader returns.
	Ring string `json:"ring"`
	// Now is the leader's clock, which also stamps the arrivals of calls.
	Now  time.Time `json:"now"`
	Next uint64    `json:"next"`
	// Lost is the number of calls that completed since the last page, but were overwritten.
	// UnderWay is the number of calls in progress.
	Lost     uint64            `json:"lost"`
	UnderWay int               `json:"under_way"`
	Calls    []record.Decision `json:"calls"`
}

// Timeline is the response to GET /v1/timeline. Ring, Now and Next are as in Calls.
type Timeline struct {
	Ring string    `json:"ring"`
	Now  time.Time `json:"now"`
	Zone string    `json:"zone"`
	zoneview.Timeline
}

// HourView is the response to GET /v1/functions/{name}/hour. Its scheduler has no data from before Since.
type HourView struct {
	Zone    string                `json:"zone"`
	Since   time.Time             `json:"since"`
	Minutes []activity.ExecMinute `json:"minutes"`
}

// ModelView is what `rubato model` shows for a zone.
type ModelView struct {
	Zone   string         `json:"zone"`
	Name   string         `json:"scheduler"`
	Digest string         `json:"digest"`
	Stats  learner.Stats  `json:"stats"`
	Trees  map[string]int `json:"trees"` // trees in use, by zone of origin
}

// FunctionModes has the modes that differ from the zone's, by "tenant/name".
type FunctionModes map[string]string

// PolicyView is a zone's policy and mode.
type PolicyView struct {
	Zone     string        `json:"zone"`
	Policy   string        `json:"policy"`
	WaitMs   float64       `json:"wait_ms,omitempty"` // of the fixed-delay policies
	Mode     string        `json:"mode"`
	Fallback string        `json:"fallback"`
	Modes    FunctionModes `json:"function_modes,omitempty"`
	// Trial means that a policy trial is running, and Policy is that of its current period.
	Trial bool `json:"trial,omitempty"`
}

// Prewarmed is the number of sandboxes that a request to prewarm has started.
type Prewarmed struct {
	Started int `json:"begun"`
	// Pending are still to start, as cores become free and nodes get the code.
	Pending int `json:"pending,omitempty"`
}

// Term is one leader's time in office.
type Term struct {
	Leader string    `json:"leader"`
	Epoch  api.Epoch `json:"epoch"`
	Since  time.Time `json:"since"`
	// Impact is the failover's impact on callers. It is nil if the leader exited before a standby asked for it.
	Impact *zoneview.FailoverImpact `json:"felt,omitempty"`
}

// ZoneView is the response to GET /v1/zone.
type ZoneView struct {
	PolicyView
	Tier     string              `json:"tier"`
	Region   string              `json:"region"`
	Leader   string              `json:"leader"`
	Epoch    api.Epoch           `json:"epoch"`
	Leaders  []Term              `json:"leaders"` // the current one is the last
	Guard    breaker.WaitingView `json:"guard"`
	Trust    breaker.ForestView  `json:"trust"`
	Resort   json.RawMessage     `json:"resort"` // always RetiredResort
	Load     zoneview.Load       `json:"load"`
	Used     zoneview.Usage      `json:"used"`
	Shares   []api.Share         `json:"shares"`
	Counters struct {
		zoneview.Counters
	} `json:"counters"`
	// Drained: see api.Digest.
	Drained bool `json:"drained,omitempty"`
	// LoopBusy is the share of its time that the leader's loop has worked, over about the last 30 s.
	LoopBusy float64 `json:"loop_busy,omitempty"`
	// Async is the number of asynchronous calls that have not completed. It is missing if the queue does not respond.
	Async *uint64 `json:"async,omitempty"`
	// Settings are the scheduler's current settings, by their names below zone.scheduler in the configuration.
	Settings map[string]any `json:"settings"`
}

// RetiredResort is the value of ZoneView.Resort. Only for 0.11.0, whose API requires the field.
const RetiredResort = `{"fallback":false,"by_rule":0,"by_fallback":0,"loss":0,"doubt":-1,"share":1}`
