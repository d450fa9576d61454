package client

import (
	"context"
	"net/http"

	"github.com/rubato-faas/rubato/api"
)

// SetAsync replaces a function's policy for asynchronous calls. The zero value removes it.
func (c *Client) SetAsync(ctx context.Context, name string, p api.AsyncPolicy) error {
	_, err := c.SetAsyncWithWarnings(ctx, name, p)
	return err
}

// SetAsyncWithWarnings is SetAsync, and also returns what keeps the policy from working, such as a missing destination.
func (c *Client) SetAsyncWithWarnings(ctx context.Context, name string, p api.AsyncPolicy) ([]string, error) {
	var out struct {
		Warnings []string `json:"warnings"`
	}
	err := c.sendJSON(ctx, request{method: http.MethodPut, path: functionPath(name, "/async"), idempotent: true}, p, &out)
	return out.Warnings, err
}
