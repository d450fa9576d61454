package admin

import (
	"context"

	"github.com/rubato-faas/rubato/api"
)

// Brokers returns the brokers of a zone that a tenant may use.
func (c *Client) Brokers(ctx context.Context, zone, tenant string) ([]api.Broker, error) {
	return ask(ctx, c, zone, QueryBrokers, tenant)
}

// Sources returns the state of a tenant's sources that a zone consumes, by name. Without a tenant, it returns the first
// 100 of all tenants that have a Problem.
func (c *Client) Sources(ctx context.Context, zone, tenant string) ([]api.SourceStatus, error) {
	return ask(ctx, c, zone, QuerySources, tenant)
}

// CheckSource has a zone connect to the broker of a source, which need not be stored yet. The error is api.ErrNotFound
// if the zone does not have the broker for this tenant, and api.ErrInvalid if a topic or the credentials are rejected.
func (c *Client) CheckSource(ctx context.Context, zone string, r *api.Resource) error {
	_, err := ask(ctx, c, zone, QueryCheckSource, *r)
	return err
}

// AwaitSource returns the state of a stored source when a zone has its revision, and has subscribed or failed to. After
// 3 seconds it returns the state as it is.
func (c *Client) AwaitSource(ctx context.Context, zone string, r *api.Resource) (api.SourceStatus, error) {
	return ask(ctx, c, zone, QueryAwaitSource, *r)
}

// SkipSource makes dead letters of a source's messages that wait for a retry, and returns their number. The error is
// api.ErrNotFound if the zone does not consume the source.
func (c *Client) SkipSource(ctx context.Context, zone string, r *api.Resource) (int, error) {
	return ask(ctx, c, zone, QuerySkipSource, *r)
}

// SkipBacklog is like SkipSource, but includes the buffered messages of their keys.
func (c *Client) SkipBacklog(ctx context.Context, zone string, r *api.Resource) (int, error) {
	return ask(ctx, c, zone, QuerySkipBacklog, *r)
}
