package client

import (
	"context"
	"net/url"
)

// DeployFastChecked is DeployChecked for development. A web server passes as soon as it accepts a connection, which
// saves about 3 s, but misses a server that exits a moment later.
func (c *Client) DeployFastChecked(
	ctx context.Context, f Function, idempotencyKey string,
) (version uint64, warnings []string, err error) {
	out, err := c.deploy(ctx, f, idempotencyKey, url.Values{"check": {"true"}, "fast": {"true"}})
	return out.Version, out.Warnings, err
}

// DeployCheckedCold is DeployChecked, but discards the sandboxes of the check. So no call sees what the function read
// before its deployment.
func (c *Client) DeployCheckedCold(
	ctx context.Context, f Function, idempotencyKey string,
) (version uint64, warnings []string, err error) {
	out, err := c.deploy(ctx, f, idempotencyKey, url.Values{"check": {"true"}, "discard": {"true"}})
	return out.Version, out.Warnings, err
}

// DeployCheckedAnywhere is DeployChecked for a rollback. It fails only if the version starts in no zone, and warns of
// the zones where it does not.
func (c *Client) DeployCheckedAnywhere(
	ctx context.Context, f Function, idempotencyKey string,
) (version uint64, warnings []string, err error) {
	out, err := c.deploy(ctx, f, idempotencyKey, url.Values{"check": {"true"}, "anywhere": {"true"}})
	return out.Version, out.Warnings, err
}
