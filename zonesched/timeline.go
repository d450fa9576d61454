package zonesched

import (
	"cmp"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/zonesched/record"
)

// Limits of one Timeline.
const (
	timelineCalls = 500  // calls in it
	timelineOpen  = 250  // of these, calls that wait or run
	timelineScan  = 4096 // completed calls that are looked at, also those of other tenants
)

// Timeline returns the calls that completed from the since-th end on (0: the last ones), and those that wait or run.
// With a tenant, it returns only calls of this tenant's functions. If there are too many, the latest completed ones
// stay.
func (in *Inspector) Timeline(since uint64, tenant string) (t zoneview.Timeline) {
	open, more := in.openCalls(tenant)
	t.Calls = make([]zoneview.TimelineCall, 0, len(open))
	t.Next, t.Lost = in.records.Latest(since, timelineScan, func(d *record.Decision) {
		switch {
		case tenant != "" && d.Tenant() != tenant:
		case len(t.Calls) < timelineCalls-len(open):
			t.Calls = append(t.Calls, endedCall(d))
		case since != 0:
			more++
		}
	})
	slices.Reverse(t.Calls)
	for _, c := range open {
		t.Calls = append(t.Calls, in.openCall(c))
	}
	t.More = more
	return t
}

// openCalls returns the calls that run and then those that wait, the oldest first, and how many are left out.
func (in *Inspector) openCalls(tenant string) (out []*call, more int) {
	order := func(a, b *call) int {
		if a.waits() != b.waits() {
			if a.waits() {
				return 1
			}
			return -1
		}
		if earlier := a.arrived.Compare(b.arrived); earlier != 0 {
			return earlier
		}
		return cmp.Compare(a.inv.ID, b.inv.ID)
	}
	all, last := 0, (*call)(nil) // last of the first timelineOpen calls so far, if there are as many
	for _, c := range in.calls {
		if tenant != "" && c.inv.Tenant != tenant {
			continue
		}
		all++
		if last != nil && order(c, last) > 0 {
			continue
		}
		if out = append(out, c); len(out) == 2*timelineOpen {
			slices.SortFunc(out, order)
			out = out[:timelineOpen]
			last = out[timelineOpen-1]
		}
	}
	slices.SortFunc(out, order)
	out = out[:min(len(out), timelineOpen)]
	return out, all - len(out)
}

func (c *call) waits() bool { return c.state != callRunning && c.state != callForwarded }

// openCall describes a call that has not completed.
func (in *Inspector) openCall(c *call) zoneview.TimelineCall {
	t := zoneview.TimelineCall{
		ID: c.inv.ID, Function: c.fn.name, Version: c.fn.spec.Version, State: "waiting", Arrived: truncateMs(c.arrived),
		Delayed: c.kind == api.DecisionDelayed, From: c.inv.Forwarded, Async: c.inv.Async, Model: c.fn.model,
	}
	if c.waits() {
		if d := in.records.At(c.rec); d != nil && t.Delayed && d.Best >= 0 {
			t.Node = d.Candidates[d.Best].Node
		}
		return t
	}
	t.State, t.Started = "running", truncateMs(c.run.at)
	if c.state == callForwarded {
		t.Forwarded = c.sent.Zone
		return t
	}
	t.Node = c.run.node.name
	if d := in.records.At(c.rec); d != nil {
		t.Start = d.SandboxOn(c.run.node.index).StartType()
		t.Express = d.Express
	}
	return t
}

// endedCall describes a call that has completed.
func endedCall(d *record.Decision) zoneview.TimelineCall {
	t := zoneview.TimelineCall{
		ID: d.ID, Function: d.Function, Version: d.Version, State: "ended", Arrived: truncateMs(d.Arrived),
		Started: truncateMs(d.Started), Ended: truncateMs(d.Arrived.Add(duration(d.TotalMs))), Node: d.Timing.Node,
		Delayed: d.Kind == api.DecisionDelayed.String(), From: d.From, FetchMs: d.Timing.FetchMs, InitMs: d.Timing.InitMs,
		RunMs: d.Timing.RunMs, Code: cmp.Or(string(d.Code), "ok"), Message: d.Message, Late: d.Timing.Missed, Async: d.Async,
		Model: d.Model, HTTPStatus: d.HTTPStatus, Express: d.Express,
	}
	if d.ExecMs > 0 {
		t.Start = d.Timing.Start.StartType()
	}
	if !d.Forward.Back {
		t.Forwarded = d.Forward.Zone
	}
	return t
}

// truncateMs leaves out what is shorter than the millisecond that browsers can read.
func truncateMs(t time.Time) time.Time { return t.Truncate(time.Millisecond) }
