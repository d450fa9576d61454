package zoned

import (
	"context"
	"fmt"
	"strings"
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

// cancelQueue serves admin.QueryCancelQueue.
func (q *queries) cancelQueue(ctx context.Context, of admin.QueueQuery) (none api.QueuePage, _ error) {
	if q.deps.Async == nil {
		return q.listQueue(ctx, of)
	}
	if of.Group != "" {
		status, err := q.group(ctx, of)
		if err != nil || status.Succeeded() {
			return api.QueuePage{Calls: []api.QueuedCall{}}, err
		}
		of.Group = status.ID
	} else if err := q.checkCancelable(ctx, of); err != nil {
		return none, err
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

// checkCancelable rejects an unknown function. A deleted one can still have calls.
func (q *queries) checkCancelable(ctx context.Context, of admin.QueueQuery) error {
	if err := api.CheckFunction(of.Function); err != nil {
		return err
	}
	page, err := q.listQueue(ctx, of)
	if _, exists := q.catalog.Function(of.Tenant + "/" + of.Function); err == nil && !exists && page.Total == 0 {
		return fmt.Errorf("%w: no function %q", api.ErrNotFound, of.Function)
	}
	return err
}

// group serves admin.QueryGroup.
func (q *queries) group(ctx context.Context, of admin.QueueQuery) (none api.GroupStatus, _ error) {
	isToken := of.Group != "" && !strings.ContainsAny(of.Group, "/.*> \t\r\n") // of subjects and keys
	if api.CheckName("tenant", of.Tenant) != nil || !isToken || of.Function != "" {
		return none, fmt.Errorf("%w: want a tenant and the ID of a group", api.ErrInvalid)
	}
	if q.deps.Async == nil {
		return none, fmt.Errorf("%w: no group %s", api.ErrNotFound, of.Group)
	}
	return q.deps.Async.Group(ctx, of.Tenant, of.Group, func(group string) (int, error) {
		page, err := q.listQueue(ctx, admin.QueueQuery{Tenant: of.Tenant, Group: group})
		if err == nil && page.Incomplete {
			err = fmt.Errorf("%w: the new leader of zone %s is still reading its queue", api.ErrUnavailable, q.cfg.Zone)
		}
		return page.Total, err
	})
}

// Backlogs returns those of the zone's functions, or none on a standby.
func (d *Daemon) Backlogs(ctx context.Context) ([]async.Backlog, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	return read(ctx, d.sched, func() []async.Backlog { return d.Sessions.Callers.Queue().Backlogs(time.Now()) })
}
