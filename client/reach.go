package client

import (
	"context"
	"net/http"
	"strconv"
)

// Reach says where a change of a tenant, a token or an issuer is in effect.
type Reach struct {
	Revision uint64 `json:"revision"`
	// Reached are the zones whose schedulers have all saved it.
	Reached   []string    `json:"reached"`
	Unreached []Unreached `json:"unreached"`
}

// Unreached is a scheduler that has not saved a change, or a whole zone if Scheduler is empty.
type Unreached struct {
	Zone      string `json:"zone"`
	Scheduler string `json:"scheduler,omitempty"`
	// State is pending, silent, older, diverged, offline or forgotten. Only pending is likely to change within seconds.
	State string `json:"state"`
}

// Reach waits up to 3 s until all zones have saved the change with a revision. It needs an operator's token.
func (c *Client) Reach(ctx context.Context, revision uint64) (out Reach, err error) {
	path := "/v1/reach?revision=" + strconv.FormatUint(revision, 10)
	err = c.json(ctx, request{method: http.MethodGet, path: path, idempotent: true}, &out)
	return out, err
}
