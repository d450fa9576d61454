package schedule

import (
	"fmt"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

const (
	// maxRecent limits State.Recent. The oldest entry is dropped, unless it is the latest failure.
	maxRecent = 20
	// failureWindow is how long a failure counts, from the end of its hour.
	failureWindow = 24 * time.Hour

	resultOK      = "ok"
	resultUnknown = "unknown"
)

func (r *Run) failed() bool { return r.ID != "" && r.Result != resultOK && r.Result != resultUnknown }

// resultOf returns Run.Result and Run.Message for the response to a call. A request to a path succeeds only with a
// status of 2xx: after a redirect, the job has not run.
func (d *Definition) resultOf(r *wire.Response) (result, message string) {
	if r.Code != api.CodeOK {
		return string(r.Code), clip(r.Message)
	}
	if status := r.HTTPStatus(); d.Path != "" && status >= 300 {
		return string(api.CodeFunction), fmt.Sprintf("the response has status %d", status)
	}
	return resultOK, ""
}

// record adds a completed run to the history.
func (e *entry) record(now time.Time, run Run) {
	e.remember(run)
	if e.expireFailures(now); run.failed() {
		s, hour := &e.state, now.Truncate(time.Hour).UnixMilli()
		if n := len(s.Failures); n == 0 || s.Failures[n-1].HourMs < hour {
			s.Failures = append(s.Failures, Failures{HourMs: hour})
		}
		s.Failures[len(s.Failures)-1].Count++
	}
}

func (e *entry) remember(run Run) {
	s := &e.state
	if s.Recent = append(s.Recent, run); len(s.Recent) > maxRecent {
		drop := 0
		if s.Recent[0].failed() && !slices.ContainsFunc(s.Recent[1:], func(r Run) bool { return r.failed() }) {
			drop = 1
		}
		s.Recent = slices.Delete(s.Recent, drop, drop+1)
	}
}

// skipped records n ticks from first. Those that waited for the same run share one entry.
func (e *entry) skipped(o Outcome, first time.Time, n uint64) {
	if recent := e.state.Recent; o == Overlapped && len(recent) > 0 && recent[len(recent)-1].Result == o.String() {
		recent[len(recent)-1].Skipped += n
		return
	}
	e.remember(Run{TickMs: first.UnixMilli(), Result: o.String(), Skipped: n})
}

// expireFailures also drops the failures that are far in the future, after the clock has gone back.
func (e *entry) expireFailures(now time.Time) {
	e.state.Failures = slices.DeleteFunc(e.state.Failures, func(f Failures) bool {
		return now.Sub(time.UnixMilli(f.HourMs)).Abs() >= failureWindow+time.Hour
	})
}
