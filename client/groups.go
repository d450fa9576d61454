package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"net/http"
	"net/url"

	"github.com/rubato-faas/rubato/api"
)

// Map queues one asynchronous call of i.Function for each line of i.Payload, which is in the format JSON Lines. Unless
// then is "", that function is called once when all have succeeded. Map returns when the calls are on disk. Repeating
// it with the same i.IdempotencyKey and payload queues only the lines that are missing.
func (c *Client) Map(ctx context.Context, i Invocation, then string) (status api.GroupStatus, err error) {
	i.IdempotencyKey = cmp.Or(i.IdempotencyKey, rand.Text()) // for its own retries
	r := i.request(false)
	r.path = functionPath(i.Function, "/map?"+url.Values{"then": {then}}.Encode())
	err = c.json(ctx, r, &status)
	return status, err
}

func groupPath(zone, id string) string {
	return "/v1/groups/" + url.PathEscape(id) + "?" + url.Values{"zone": {zone}}.Encode()
}

// Group returns the progress of a group. id is from Map, or that of an asynchronous call of a function with
// api.AsyncPolicy.Then. If zone is "", the gateway searches the zones that it reaches.
func (c *Client) Group(ctx context.Context, zone, id string) (api.GroupStatus, error) {
	return get[api.GroupStatus](ctx, c, groupPath(zone, id))
}

// CancelGroup cancels all calls of a group, also those that its running calls still add. None starts after it returns,
// and none leaves a dead letter. Their removal continues until Pending is 0 in the result of Group.
func (c *Client) CancelGroup(ctx context.Context, zone, id string) (status api.GroupStatus, err error) {
	err = c.json(ctx, request{method: http.MethodDelete, path: groupPath(zone, id), idempotent: true}, &status)
	return status, err
}
