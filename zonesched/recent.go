package zonesched

import (
	"cmp"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/zonesched/activity"
	"github.com/rubato-faas/rubato/zonesched/record"
)

// requeuedTimeout is how long a call that went back to the asynchronous queue is listed as waiting. The queue
// starts it again sooner, unless it was canceled or waits for a concurrency limit.
const requeuedTimeout = 2 * time.Minute

// Recent appends a tenant's calls (with "", those of all) to out: the oldest ones in progress, and then the completed
// ones that still have a record, newest first. It has all calls that completed after since. A call that arrived several
// times has several entries. A forwarded call is listed by the zone that received it first.
func (in *Inspector) Recent(
	now time.Time, tenant string, out []wire.CallSummary,
) (_ []wire.CallSummary, since time.Time) {
	open, _ := in.openCalls(tenant)
	for _, c := range open {
		if t := in.openCall(c); t.From == "" {
			tookMs := ms(now.Sub(c.arrived))
			if c.waits() {
				tookMs += c.inv.BacklogMs
			}
			out = append(out, wire.CallSummary{
				ID: t.ID, Tenant: c.inv.Tenant, Function: t.Function, Model: t.Model, UnixMs: c.arrived.UnixMilli(),
				DurationMs: tookMs, Status: wire.CallStatus(t.State),
				Zone: cmp.Or(t.Forwarded, in.cfg.Zone), Node: t.Node, Async: t.Async, Parent: c.inv.Parent,
				Route: c.inv.Route,
			})
		}
	}
	oldest := now
	ends, _ := in.records.Latest(0, timelineScan, func(d *record.Decision) {
		oldest = d.Arrived.Add(duration(d.TotalMs))
		stale := d.Requeued && now.Sub(oldest) > requeuedTimeout
		if d.From == "" && (tenant == "" || d.Tenant() == tenant) && !stale {
			out = append(out, in.summaryOf(now, d, oldest))
		}
	})
	if ends <= uint64(min(timelineScan, in.cfg.Records)) { // none was overwritten
		oldest = now.Add(-in.term.LedFor(now))
	}
	return out, oldest
}

func (in *Inspector) summaryOf(now time.Time, d *record.Decision, completed time.Time) wire.CallSummary {
	c := wire.CallSummary{
		ID: d.ID, Tenant: d.Tenant(), Function: d.Function, Model: d.Model, UnixMs: completed.UnixMilli(),
		DurationMs: d.TotalMs, Status: activity.StatusOf(d.Code, d.Kind == api.DecisionRefused.String()),
		Code: d.Code, HTTPStatus: d.HTTPStatus, Message: d.Message, Zone: cmp.Or(d.Timing.Zone, in.cfg.Zone),
		Node: d.Timing.Node, Cold: d.Timing.Cold(), Late: d.Timing.Missed, Async: d.Async,
		Version: d.Timing.Version, Parent: d.Parent, Route: d.Route,
	}
	switch {
	case d.Requeued:
		c.Status = wire.CallWaiting
		c.DurationMs = d.BacklogMs + ms(now.Sub(d.Arrived))
	case d.HTTPStatus >= 500:
		c.Status = wire.CallFailed
	}
	return c
}
