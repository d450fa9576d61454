package zoned

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/zonesched/activity"
	"github.com/rubato-faas/rubato/zonesched/admin"
)

// activityInterval is how often a gateway's calls are reported to the zone's schedulers.
const activityInterval = time.Second

// activity serves the queries whose argument is JSON.
func (q *queries) activity(ctx context.Context, kind, arg string) (any, error) {
	var f activity.Filter
	var call admin.CallRef
	into := any(&f)
	if kind == "log" {
		into = &call
	}
	if err := json.Unmarshal([]byte(arg), into); err != nil {
		return nil, fmt.Errorf("%w: query %s: %w", api.ErrInvalid, kind, err)
	}
	switch kind {
	case "log":
		return q.admin.PullCallLog(ctx, call)
	case "activity":
		return q.admin.Activity.Tallies(f.Scope), nil
	}
	type recent struct {
		calls []wire.CallSummary
		since time.Time
	}
	buffer := make([]wire.CallSummary, 0, min(q.cfg.Sched.Records, 4096)) // so that the loop does not allocate it
	r, err := read(ctx, q.sched, func() (r recent) {
		r.calls, r.since = q.sched.core.Recent(time.Now(), f.Tenant, buffer)
		return r
	})
	if err != nil {
		return nil, err
	}
	return q.admin.Activity.Search(&f, r.calls, r.since), nil
}
