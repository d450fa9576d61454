package admin

import (
	"context"
	"encoding/json"

	"github.com/rubato-faas/rubato/api"
)

// Brokers returns the brokers of a zone that a tenant may use.
func (c *Client) Brokers(ctx context.Context, zone, tenant string) ([]api.Broker, error) {
	all, err := query[[]api.Broker](ctx, c, zone, "brokers", tenant)
	return all, leaderError(zone, err)
}

// Sources returns the state of a tenant's sources that a zone consumes, by name. Without a tenant, it returns the first
// 100 of all tenants that have a Problem.
func (c *Client) Sources(ctx context.Context, zone, tenant string) ([]api.SourceStatus, error) {
	all, err := query[[]api.SourceStatus](ctx, c, zone, "sources", tenant)
	return all, leaderError(zone, err)
}

// CheckSource has a zone connect to the broker of a source, which need not be stored yet. The error is api.ErrNotFound
// if the zone does not have the broker for this tenant, and api.ErrInvalid if a topic or the credentials are rejected.
func (c *Client) CheckSource(ctx context.Context, zone string, r *api.Resource) error {
	_, err := querySource[struct{}](ctx, c, zone, "check-source", r)
	return err
}

// AwaitSource returns the state of a stored source when a zone has its revision, and has subscribed or failed to. After
// 3 seconds it returns the state as it is.
func (c *Client) AwaitSource(ctx context.Context, zone string, r *api.Resource) (api.SourceStatus, error) {
	return querySource[api.SourceStatus](ctx, c, zone, "await-source", r)
}

// SkipSource makes dead letters of a source's messages that wait for a retry, and returns their number. The error is
// api.ErrNotFound if the zone does not consume the source.
func (c *Client) SkipSource(ctx context.Context, zone string, r *api.Resource) (int, error) {
	return querySource[int](ctx, c, zone, "skip-source", r)
}

func querySource[T any](ctx context.Context, c *Client, zone, kind string, r *api.Resource) (T, error) {
	arg, _ := json.Marshal(r) // has only strings and numbers
	v, err := query[T](ctx, c, zone, kind, string(arg))
	return v, leaderError(zone, err)
}
