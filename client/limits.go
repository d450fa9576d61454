package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/rubato-faas/rubato/api"
)

// Limit is a function's concurrency limit.
type Limit struct {
	// MaxRunning holds in each zone; nil means no limit. Total is its sum over Zones, where the function may run.
	MaxRunning *int     `json:"max_running,omitempty"`
	Total      int      `json:"total"`
	Zones      []string `json:"zones,omitempty"`
	// Outdated are the zones whose schedulers are too old to enforce it, and Silent those that did not reply.
	Outdated []string     `json:"outdated_zones,omitempty"`
	Silent   []string     `json:"silent_zones,omitempty"`
	Usage    []LimitUsage `json:"usage,omitempty"`
	// Warnings are for the user. One names the outdated zones.
	Warnings []string `json:"warnings,omitempty"`
}

// LimitUsage is the state of a limit in one zone.
type LimitUsage struct {
	Zone    string `json:"zone"`
	Running int    `json:"running"`
	// Waiting counts the calls that wait because of the limit, also asynchronous ones in the queue.
	Waiting int `json:"waiting"`
	// Throttled counts the synchronous calls that the zone's leader has rejected.
	Throttled uint64 `json:"throttled"`
}

// Controls returns the settings that hold for all versions of a function.
func (c *Client) Controls(ctx context.Context, name string) (api.Controls, error) {
	f, err := c.Function(ctx, name)
	return f.Controls, err
}

// MaxRunning returns a function's concurrency limit, and its state in each zone.
func (c *Client) MaxRunning(ctx context.Context, name string) (Limit, error) {
	l, err := get[Limit](ctx, c, functionPath(name, "/max-running"))
	return l, explainNoLimits(err)
}

// SetMaxRunning limits the running calls of all versions of a function in each zone. 0 lets none run, and nil removes
// the limit. It deploys nothing.
func (c *Client) SetMaxRunning(ctx context.Context, name string, limit *int) (l Limit, err error) {
	r := request{method: http.MethodPut, path: functionPath(name, "/max-running"), again: true}
	if limit == nil {
		r.method = http.MethodDelete
		return l, explainNoLimits(c.json(ctx, r, nil))
	}
	err = c.sendJSON(ctx, r, map[string]int{"max_running": *limit}, &l)
	return l, explainNoLimits(err)
}

func explainNoLimits(err error) error {
	if errors.Is(err, api.ErrNotFound) && strings.Contains(err.Error(), "no route") {
		return fmt.Errorf("the gateway runs an older release, which has no concurrency limits: upgrade it: %w", err)
	}
	return err
}
