package admin

import (
	"context"
	"encoding/json"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/zonesched/activity"
)

// Activity records the calls of a scheduler's gateway, and keeps the history of all gateways of its zone.
type Activity struct {
	zone, scheduler string
	conn            *messaging.Conn

	// No method holds both locks, so a query never delays a call.
	recorderMu sync.Mutex
	recorder   activity.Recorder
	historyMu  sync.Mutex
	history    *activity.History
}

// Record counts a completed call.
func (a *Activity) Record(c *wire.CallSummary) {
	a.recorderMu.Lock()
	defer a.recorderMu.Unlock()
	a.recorder.Add(c)
}

// Flush reports the recorded calls to all schedulers of the zone. Without calls it sends nothing.
func (a *Activity) Flush() {
	a.recorderMu.Lock()
	recorded := a.recorder
	a.recorder = activity.Recorder{}
	a.recorderMu.Unlock()
	for _, report := range recorded.Take(a.scheduler) {
		a.merge(report)
		a.conn.Send(wire.SubjectLeader(a.zone, "activity"), report)
	}
}

// Route receives the reports of the other schedulers.
func (a *Activity) Route() messaging.Route {
	return messaging.On(a.conn, wire.SubjectLeader(a.zone, "activity"), func(report *wire.Activity) {
		if report.Scheduler != a.scheduler {
			a.merge(report)
		}
	})
}

func (a *Activity) merge(report *wire.Activity) {
	a.historyMu.Lock()
	defer a.historyMu.Unlock()
	a.history.Merge(time.Now(), report)
}

// Forget is activity.History.Forget.
func (a *Activity) Forget(tenant string) {
	a.Flush()
	a.historyMu.Lock()
	defer a.historyMu.Unlock()
	a.history.Forget(tenant)
}

// Tallies is activity.History.Tallies.
func (a *Activity) Tallies(scope activity.Scope) activity.Tallies {
	a.Flush()
	a.historyMu.Lock()
	defer a.historyMu.Unlock()
	return a.history.Tallies(time.Now(), scope)
}

// Search is activity.History.Search.
func (a *Activity) Search(f *activity.Filter, recent []wire.CallSummary, since time.Time) activity.Calls {
	a.Flush()
	a.historyMu.Lock()
	defer a.historyMu.Unlock()
	return a.history.Search(time.Now(), f, recent, since.UnixMilli())
}

// Coverage says which zones are not part of a view.
type Coverage struct {
	// Missing are the zones that did not reply, and "coordinator" if the other zones are not known.
	Missing []string `json:"missing"`
	// Outdated is always empty. It exists for programs that were written against 0.4.0.
	Outdated []string `json:"outdated"`
}

// ActivityView is the response to GET /v1/activity.
type ActivityView struct {
	activity.Summary
	Coverage
}

// CallList is the response to GET /v1/activity/calls.
type CallList struct {
	activity.Calls
	Coverage
}

// Summary returns the statistics of all zones.
func (c *Client) Summary(ctx context.Context, scope activity.Scope) (ActivityView, error) {
	var all []activity.Tallies
	coverage, err := queryActivity(ctx, c, "activity", scope, func(zone string, t *activity.Tallies) {
		t.Zone = zone
		all = append(all, *t)
	})
	return ActivityView{activity.Summarize(time.Now(), scope.Minutes, all), coverage}, err
}

// Search lists the calls of all zones.
func (c *Client) Search(ctx context.Context, f *activity.Filter) (list CallList, err error) {
	list.Coverage, err = queryActivity(ctx, c, "search", f, func(_ string, calls *activity.Calls) { list.Add(calls) })
	list.Sort(f.Limit)
	return list, err
}

// queryActivity passes the reply of each zone to add. It fails only if no zone replies.
func queryActivity[T any](
	ctx context.Context, c *Client, kind string, arg any, add func(zone string, reply *T),
) (Coverage, error) {
	b, err := json.Marshal(arg)
	if err != nil {
		return Coverage{}, err
	}
	c.Activity.Flush() // so that a caller finds the call that it has just made
	zones, missing := c.allZones(ctx)
	coverage := Coverage{Missing: missing, Outdated: []string{}}
	replies, errs := queryZones[T](ctx, c, zones, kind, string(b), allZonesTimeout)
	replied := false
	for i, zone := range zones {
		if errs[i] != nil {
			coverage.Missing = append(coverage.Missing, zone)
			continue
		}
		add(zone, &replies[i])
		replied = true
	}
	if !replied {
		return coverage, errs[0]
	}
	return coverage, nil
}
