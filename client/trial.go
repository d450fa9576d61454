package client

import (
	"context"
	"net/http"

	"github.com/rubato-faas/rubato/api"
)

const trialPath = "/v1/policy/trial"

// StartTrial starts a policy trial; see docs/guides/trials.md. zone "" is the gateway's own. The error is
// api.ErrExists if a trial is running there.
func (c *Client) StartTrial(ctx context.Context, zone string, plan api.TrialPlan) (t api.Trial, err error) {
	err = c.sendJSON(ctx, request{method: http.MethodPost, path: trialPath + ofZone(zone)}, plan, &t)
	return t, err
}

// Trial returns a zone's current or last policy trial. The error is api.ErrNotFound if it has had none.
func (c *Client) Trial(ctx context.Context, zone string) (t api.Trial, err error) {
	err = c.get(ctx, trialPath+ofZone(zone), &t)
	return t, err
}

// StopTrial stops a zone's policy trial if it is running, and returns its results.
func (c *Client) StopTrial(ctx context.Context, zone string) (t api.Trial, err error) {
	err = c.json(ctx, request{method: http.MethodDelete, path: trialPath + ofZone(zone), idempotent: true}, &t)
	return t, err
}
