package admin

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/rubato-faas/rubato/api"
)

// Trial returns a zone's current or last policy trial. The error is api.ErrNotFound if it has had none.
func (c *Client) Trial(ctx context.Context, zone string) (api.Trial, error) {
	t, err := query[api.Trial](ctx, c, zone, "trial", "")
	return t, leaderError(zone, err)
}

// StartTrial starts a policy trial. The error is api.ErrExists if one is running.
func (c *Client) StartTrial(ctx context.Context, zone string, plan api.TrialPlan) (api.Trial, error) {
	arg, err := json.Marshal(plan)
	if err != nil {
		return api.Trial{}, fmt.Errorf("%w: trial: %w", api.ErrInvalid, err)
	}
	t, err := query[api.Trial](ctx, c, zone, "start-trial", string(arg))
	return t, leaderError(zone, err)
}

// StopTrial stops a zone's policy trial if it is running, and returns its results.
func (c *Client) StopTrial(ctx context.Context, zone string) (api.Trial, error) {
	t, err := query[api.Trial](ctx, c, zone, "stop-trial", "")
	return t, leaderError(zone, err)
}
