package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"

	"github.com/rubato-faas/rubato/api"
)

func queueParams(zone string, f api.QueueFilter) url.Values {
	return url.Values{"zone": {zone}, "function": {f.Function}, "group": {f.Group}}
}

// Queue returns a page of the unfinished asynchronous calls in a zone, oldest first. zone is "" for the gateway's.
// after is "" for the first page, and then the last page's Next. limit is 1 to 1000, or 0 for 100.
func (c *Client) Queue(
	ctx context.Context, zone string, f api.QueueFilter, after string, limit int,
) (api.QueuePage, error) {
	params := queueParams(zone, f)
	params.Set("after", after)
	if limit != 0 {
		params.Set("limit", strconv.Itoa(limit))
	}
	return get[api.QueuePage](ctx, c, "/v1/queue?"+params.Encode())
}

// CancelQueue cancels all unfinished asynchronous calls of f.Function or f.Group in a zone. None starts after it
// returns, and none leaves a dead letter. Their removal continues until Canceling is 0 in Queue's result.
func (c *Client) CancelQueue(ctx context.Context, zone string, f api.QueueFilter) (page api.QueuePage, err error) {
	r := request{method: http.MethodDelete, path: "/v1/queue?" + queueParams(zone, f).Encode(), idempotent: true}
	err = c.json(ctx, r, &page)
	return page, err
}
