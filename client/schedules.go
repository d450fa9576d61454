package client

import (
	"context"
	"net/http"
	"net/url"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// Schedule is a schedule with its state.
type Schedule struct {
	Name string `json:"name"`
	api.Schedule
	// Next are the next three ticks, in the schedule's time zone. A paused schedule has none.
	Next []time.Time `json:"next"`
	// Last is the last completed run, and Running the newest one that has not completed. Both may be nil.
	Last    *ScheduleRun `json:"last,omitempty"`
	Running *ScheduleRun `json:"running,omitempty"`
	// Missed counts the ticks that were skipped after an outage, and Overlapped those that were skipped because the
	// previous run had not completed. Both count from SinceMs.
	Missed     uint64 `json:"missed"`
	Overlapped uint64 `json:"overlapped"`
	// FailedLastDay counts the runs that failed in this hour and the 24 before it.
	FailedLastDay uint64 `json:"failed_last_day"`
	// Recent are the pending runs, and the last 20 completed runs or series of skipped ticks, newest first. The latest
	// failure stays among them. Schedules does not set it.
	Recent []ScheduleRun `json:"recent,omitempty"`
	// Problem says why ticks do not run now.
	Problem string `json:"problem,omitempty"`
	// StateError says why the runs and counts are unknown.
	StateError string `json:"state_error,omitempty"`
	// Zones and Notes are only set if Zone is a pattern. Zones has "ok", "failing: REASON", "missing" or "unknown" for
	// each zone, and Notes sum up those that are not "ok". The counts above are sums, and Recent is empty.
	Zones map[string]string `json:"zones,omitempty"`
	Notes []string          `json:"notes,omitempty"`
	// Warnings are only set by PutSchedule, PauseSchedule and ResumeSchedule.
	Warnings []string `json:"warnings,omitempty"`
}

// ScheduleRun is the asynchronous call of a tick, or without an ID a series of skipped ticks.
type ScheduleRun struct {
	ID   string    `json:"id,omitempty"`
	Tick time.Time `json:"tick"`
	// Result is "ok", an error code, or "unknown". It is empty until the call has completed. Skipped ticks
	// have "missed" or "overlapped".
	Result  string `json:"result,omitempty"`
	Message string `json:"message,omitempty"`
	// Skipped is the number of skipped ticks, of which Tick is the first.
	Skipped uint64 `json:"skipped,omitempty"`
	// Manual marks a run of RunSchedule.
	Manual bool `json:"manual,omitempty"`
}

func schedulePath(name string) string { return "/v1/schedules/" + url.PathEscape(name) }

// Schedules lists the tenant's schedules of all zones, in order of name.
func (c *Client) Schedules(ctx context.Context) ([]Schedule, error) {
	return get[[]Schedule](ctx, c, "/v1/schedules")
}

// Schedule returns one schedule.
func (c *Client) Schedule(ctx context.Context, name string) (Schedule, error) {
	return get[Schedule](ctx, c, schedulePath(name))
}

// PutSchedule adds or replaces a schedule. With an empty Zone, the gateway keeps the schedule's zone or chooses one. It
// also sets SinceMs. Paused applies only to a new schedule.
func (c *Client) PutSchedule(ctx context.Context, name string, s api.Schedule) (out Schedule, err error) {
	err = c.sendJSON(ctx, request{method: http.MethodPut, path: schedulePath(name), idempotent: true}, s, &out)
	return out, err
}

// PauseSchedule stops a schedule's ticks until ResumeSchedule. Ticks that are already queued still run.
func (c *Client) PauseSchedule(ctx context.Context, name string) (out Schedule, err error) {
	err = c.json(ctx, request{method: http.MethodPost, path: schedulePath(name) + "/pause", idempotent: true}, &out)
	return out, err
}

// ResumeSchedule continues a paused schedule with its next tick. The ticks during the pause do not run.
func (c *Client) ResumeSchedule(ctx context.Context, name string) (out Schedule, err error) {
	err = c.json(ctx, request{method: http.MethodPost, path: schedulePath(name) + "/resume", idempotent: true}, &out)
	return out, err
}

// RunSchedule queues a call of a schedule now, also if it is paused. Unless the schedule allows overlaps, it fails with
// api.ErrExists while the previous run has not completed.
func (c *Client) RunSchedule(ctx context.Context, name string) (out ScheduleRun, err error) {
	err = c.json(ctx, request{method: http.MethodPost, path: schedulePath(name) + "/run"}, &out)
	return out, err
}

// DeleteSchedule removes a schedule. Ticks that are already queued still run.
func (c *Client) DeleteSchedule(ctx context.Context, name string) error {
	return c.json(ctx, request{method: http.MethodDelete, path: schedulePath(name)}, nil)
}
