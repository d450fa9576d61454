package rollout

import (
	"context"
	"io"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

// interrupted is a cluster whose client gets a signal once it has ended some rollouts. That response is lost.
type interrupted struct {
	ended  map[string]string
	after  int
	signal func()
}

func (c *interrupted) FunctionZones(_ context.Context, name string) (api.FunctionZones, error) {
	if c.ended[name] == api.RolloutFinish {
		return api.FunctionZones{Version: 2}, nil
	}
	r := api.Rollout{Function: name, Candidate: 2, Wave: 1, Plan: api.RolloutPlan{Waves: []api.Wave{{}}}}
	return api.FunctionZones{Version: 1, Rollout: &r}, nil
}

func (c *interrupted) StepRollout(ctx context.Context, name string, step api.RolloutStep) error {
	if len(c.ended) == c.after {
		c.signal()
	}
	if ctx.Err() == nil {
		c.ended[name] = step.Action
	}
	if len(c.ended) == c.after {
		c.signal()
	}
	return ctx.Err()
}

func TestAtomicGroupEndsAsAWhole(t *testing.T) {
	for after, want := range []string{api.RolloutAbort, api.RolloutFinish} {
		ctx, signal := context.WithCancel(t.Context())
		c := &interrupted{ended: map[string]string{}, after: after, signal: signal}
		g := Group{
			Cluster: c, Progress: io.Discard, Atomic: true, Outcome: InProgress,
			Rollouts: []api.Rollout{{Function: "a", Candidate: 2}, {Function: "b", Candidate: 2}},
		}
		err := g.Finish(ctx)
		if c.ended["a"] != want || c.ended["b"] != want || (err == nil) != (want == api.RolloutFinish) {
			t.Errorf("a signal after %d functions: %v, %v", after, c.ended, err)
		}
	}
}
