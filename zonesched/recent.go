package zonesched

import (
	"cmp"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/zonesched/activity"
	"github.com/rubato-faas/rubato/zonesched/record"
)

// Recent appends a tenant's calls (with "", those of all) to out: the oldest ones in progress, and the completed ones
// that still have a record. It has all calls that completed after since. A forwarded call is listed by the zone that
// received it first.
func (z *Zone) Recent(now time.Time, tenant string, out []wire.CallSummary) (_ []wire.CallSummary, since time.Time) {
	open, _ := z.openCalls(tenant)
	for _, c := range open {
		if t := z.openCall(c); t.From == "" {
			out = append(out, wire.CallSummary{
				ID: t.ID, Tenant: c.inv.Tenant, Function: t.Function, Model: t.Model, UnixMs: c.arrived.UnixMilli(),
				DurationMs: now.Sub(c.arrived).Seconds() * 1000, Status: wire.CallStatus(t.State),
				Zone: cmp.Or(t.Forwarded, z.cfg.Zone), Node: t.Node, Async: t.Async,
			})
		}
	}
	oldest := now
	ends, _ := z.records.Latest(0, timelineLook, func(d *record.Decision) {
		oldest = d.Arrived.Add(duration(d.TotalMs))
		if d.From == "" && (tenant == "" || d.Tenant() == tenant) {
			out = append(out, wire.CallSummary{
				ID: d.ID, Tenant: d.Tenant(), Function: d.Function, Model: d.Model, UnixMs: oldest.UnixMilli(),
				DurationMs: d.TotalMs, Status: activity.StatusOf(d.Code, d.Kind == api.DecisionRefused.String()),
				Code: d.Code, Message: d.Message, Zone: cmp.Or(d.Timing.Zone, z.cfg.Zone), Node: d.Timing.Node,
				Cold: d.Timing.Cold(), Late: d.Timing.Missed, Async: d.Async,
			})
		}
	})
	if ends <= uint64(min(timelineLook, z.cfg.Records)) { // none was overwritten
		oldest = now.Add(-z.term.LedFor(now))
	}
	return out, oldest
}
