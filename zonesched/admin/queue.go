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
	return c.askQueue(ctx, zone, QueryQueue, q)
}

// CancelQueue cancels the calls of q.Function, and returns a page of those that are still to be removed.
func (c *Client) CancelQueue(ctx context.Context, zone string, q QueueQuery) (api.QueuePage, error) {
	return c.askQueue(ctx, zone, QueryCancelQueue, q)
}

func (c *Client) askQueue(
	ctx context.Context, zone string, kind query.Kind[QueueQuery, api.QueuePage], q QueueQuery,
) (api.QueuePage, error) {
	page, err := ask(ctx, c, zone, kind, q)
	if err != nil && strings.Contains(err.Error(), "unknown query") {
		err = fmt.Errorf("%w: the leader of zone %s is too old to list or cancel its queue: upgrade it", api.ErrInvalid, zone)
	}
	return page, err
}
