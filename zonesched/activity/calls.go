package activity

import (
	"cmp"
	"slices"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// Scope selects calls by tenant, function and time. Empty names select all.
type Scope struct {
	Tenant   string `json:"tenant"`
	Function string `json:"function"` // "tenant/name"
	Minutes  int    `json:"minutes"`  // 1 to MaxMinutes
}

func (s *Scope) has(tenant, function string) bool {
	return selects(s.Tenant, tenant) && selects(s.Function, function)
}

func selects(want, value string) bool { return want == "" || want == value }

// Filter selects calls for a list. Fields that are not set select all.
type Filter struct {
	Scope
	Statuses []wire.CallStatus `json:"statuses"`
	ID       string            `json:"id"`
	Zone     string            `json:"zone"`
	Node     string            `json:"node"`
	MinMs    float64           `json:"min_ms"`
	Async    bool              `json:"async"`
	Limit    int               `json:"limit"` // required
	// Attempts makes ID select the other attempts of its call, too.
	Attempts bool `json:"attempts"`
}

func (f *Filter) allows(s wire.CallStatus) bool {
	return len(f.Statuses) == 0 || slices.Contains(f.Statuses, s)
}

// matches leaves out ID, see History.Search.
func (f *Filter) matches(c *wire.CallSummary, fromMs int64) bool {
	return (c.UnixMs >= fromMs || inProgress(c)) && f.has(c.Tenant, c.Function) && f.allows(c.Status) &&
		selects(f.Zone, c.Zone) && selects(f.Node, c.Node) && c.DurationMs >= f.MinMs && (c.Async || !f.Async)
}

func inProgress(c *wire.CallSummary) bool {
	return c.Status == wire.CallWaiting || c.Status == wire.CallRunning
}

// StatusOf returns the status of a completed call.
func StatusOf(code api.Code, rejected bool) wire.CallStatus {
	switch {
	case code == api.CodeOK:
		return wire.CallSucceeded
	case code == api.CodeCanceled:
		return wire.CallCanceled
	case rejected:
		return wire.CallRejected
	}
	return wire.CallFailed
}

// Calls is a list of calls, newest first.
type Calls struct {
	Calls []wire.CallSummary `json:"calls"`
	// More is the number of further calls that match.
	More int `json:"more"`
	// The list is complete from SinceMs on, and for failed and rejected calls from FailuresSinceMs on.
	SinceMs         int64 `json:"since_ms"`
	FailuresSinceMs int64 `json:"failures_since_ms"`
}

// Add adds the list of another zone. Call Sort afterwards.
func (c *Calls) Add(other *Calls) {
	c.Calls, c.More = append(c.Calls, other.Calls...), c.More+other.More
	c.SinceMs, c.FailuresSinceMs = max(c.SinceMs, other.SinceMs), max(c.FailuresSinceMs, other.FailuresSinceMs)
}

// Sort orders the calls, and keeps the newest limit of them.
func (c *Calls) Sort(limit int) {
	slices.SortFunc(c.Calls, func(a, b wire.CallSummary) int {
		return cmp.Or(cmp.Compare(b.UnixMs, a.UnixMs), cmp.Compare(b.ID, a.ID))
	})
	n := min(len(c.Calls), max(limit, 0))
	c.Calls, c.More = append([]wire.CallSummary{}, c.Calls[:n]...), c.More+len(c.Calls)-n
}
