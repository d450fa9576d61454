package zoned

import (
	"context"
	"fmt"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/zonesched/admin"
	"github.com/rubato-faas/rubato/zonesched/async"
)

// listQueue serves admin.QueryQueue.
func (q *queries) listQueue(ctx context.Context, of admin.QueueQuery) (api.QueuePage, error) {
	if err := api.CheckName("tenant", of.Tenant); err != nil {
		return api.QueuePage{}, err
	}
	return read(ctx, q.sched, func() api.QueuePage { return q.queuePage(of) })
}

// queuePage runs on the loop.
func (q *queries) queuePage(of admin.QueueQuery) api.QueuePage {
	limit := min(max(of.Limit, 1), admin.MaxQueuedPerPage)
	return q.sched.sessions.Callers.Queue().List(of.QueueFilter, of.After, limit)
}

// cancelQueue serves admin.QueryCancelQueue. A deleted function can still have calls.
func (q *queries) cancelQueue(ctx context.Context, of admin.QueueQuery) (none api.QueuePage, _ error) {
	if err := api.CheckFunction(of.Function); err != nil {
		return none, err
	}
	page, err := q.listQueue(ctx, of)
	if err != nil || q.deps.Async == nil {
		return page, err
	}
	if _, exists := q.catalog.Function(of.Tenant + "/" + of.Function); !exists && page.Total == 0 {
		return none, fmt.Errorf("%w: no function %q", api.ErrNotFound, of.Function)
	}
	x, err := q.deps.Async.CancelAll(ctx, of.QueueFilter)
	if err != nil {
		return none, err
	}
	return read(q.tasks.Ctx, q.sched, func() api.QueuePage { // it is stored, so it holds even if the sender has given up
		q.sched.sessions.Callers.CancelAll(x)
		return q.queuePage(of)
	})
}

// Backlogs returns those of the zone's functions, or none on a standby.
func (d *Daemon) Backlogs(ctx context.Context) ([]async.Backlog, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	return read(ctx, d.sched, func() []async.Backlog { return d.Sessions.Callers.Queue().Backlogs(time.Now()) })
}
