package admin

import (
	"context"
	"fmt"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/zonesched/internal/query"
)

// MaxQueuedPerPage limits an api.QueuePage, so that it fits into one message and holds the leader's loop only briefly.
const MaxQueuedPerPage = 1000

// QueueQuery selects a page of a tenant's queued calls. After is 0, or the number in api.QueuePage.Next.
type QueueQuery struct {
	api.QueueFilter
	After uint64 `json:"after,omitempty"`
	Limit int    `json:"limit,omitempty"`
}

// Queue returns a page of a zone's unfinished asynchronous calls.
func (c *Client) Queue(ctx context.Context, zone string, q QueueQuery) (api.QueuePage, error) {
	return askQueue(ctx, c, zone, QueryQueue, q)
}

// CancelQueue cancels the calls of q.Function or q.Group, and returns a page of those that are still to be removed.
func (c *Client) CancelQueue(ctx context.Context, zone string, q QueueQuery) (api.QueuePage, error) {
	return askQueue(ctx, c, zone, QueryCancelQueue, q)
}

// Group returns the status of q.Group.
func (c *Client) Group(ctx context.Context, zone string, q QueueQuery) (api.GroupStatus, error) {
	return askQueue(ctx, c, zone, QueryGroup, q)
}

func askQueue[R any](
	ctx context.Context, c *Client, zone string, k query.Kind[QueueQuery, R], q QueueQuery,
) (R, error) {
	reply, err := ask(ctx, c, zone, k, q)
	if err != nil && strings.Contains(err.Error(), "unknown query") { // Only for 0.11.0.
		err = fmt.Errorf("%w: the leader of zone %s is too old to show its queue or to have groups: upgrade it",
			api.ErrInvalid, zone)
	}
	return reply, err
}
