package client

import (
	"context"
	"net/http"
	"net/url"
)

// Rollout says where a change of a function is in effect.
type Rollout struct {
	// Zones have confirmed it. Warnings name the others, which apply it later.
	Zones    []string `json:"zones"`
	Warnings []string `json:"warnings,omitempty"`
}

// Restart replaces the sandboxes of all versions of a function, in all zones. Running calls complete.
func (c *Client) Restart(ctx context.Context, name string) (out Rollout, err error) {
	err = c.json(ctx, request{method: http.MethodPost, path: functionPath(name, "/restart"), idempotent: true}, &out)
	return out, err
}

// SetPrivate makes all versions and aliases of a function require a token. With false, the setting of each version
// applies again.
func (c *Client) SetPrivate(ctx context.Context, name string, private bool) (out Rollout, err error) {
	r := request{method: http.MethodDelete, path: functionPath(name, "/private"), idempotent: true}
	if private {
		r.method = http.MethodPut
	}
	err = c.json(ctx, r, &out)
	return out, err
}

// SetEagerForwarding changes api.Controls.EagerForwarding of a function.
func (c *Client) SetEagerForwarding(ctx context.Context, name string, eager bool) error {
	return c.SetMark(ctx, name, "eager-forwarding", eager)
}

// SetMark turns on or off one of the Boolean api.Controls. mark is the name of its flag, such as "anywhere" or
// "finish-abandoned".
func (c *Client) SetMark(ctx context.Context, name, mark string, on bool) error {
	r := request{method: http.MethodDelete, path: functionPath(name, "/"+url.PathEscape(mark)), idempotent: true}
	if on {
		r.method = http.MethodPut
	}
	return c.json(ctx, r, nil)
}
