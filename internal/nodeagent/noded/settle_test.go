package noded

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/sandbox"
)

// mortalRuntime starts servers that are idle, and exit after their lifetime.
type mortalRuntime struct {
	sandbox.Runtime
	lifetime time.Duration
	accepts  bool
}

type mortalServer struct {
	sandbox.Sandbox
	exitAt  time.Time
	accepts bool
}

func (r mortalRuntime) Start(ctx context.Context, fn *api.Function, artifact string,
	out sandbox.Output) (sandbox.Sandbox, error) {
	sb, err := r.Runtime.Start(ctx, fn, artifact, out)
	return mortalServer{sb, time.Now().Add(r.lifetime), r.accepts}, err
}

func (s mortalServer) Usage() (sandbox.Usage, error) {
	if time.Now().After(s.exitAt) {
		return sandbox.Usage{}, errors.New("exited")
	}
	return sandbox.Usage{}, nil
}

func (s mortalServer) Accepts(context.Context) bool { return s.accepts }
func (s mortalServer) Overdue() bool                { return !s.accepts }
func (s mortalServer) Silent() bool                 { return false }

func TestFirstVersionOfAServerMustStayUp(t *testing.T) {
	for _, tc := range []struct {
		lifetime      time.Duration
		accepts, fast bool
		want          api.Outcome
	}{
		{2 * time.Second, true, false, api.OutcomeCrash},
		{time.Hour, true, false, api.OutcomeOK},
		{2 * time.Second, true, true, api.OutcomeOK},
		{2 * time.Second, false, true, api.OutcomeCrash},
		{time.Hour, false, true, api.OutcomeOK},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := newBed(t, nil)
			b.over, b.fn.Web = mortalRuntime{b.rt, tc.lifetime, tc.accepts}, &api.Web{}
			b.start()
			b.run("check", func(m *wire.Run) { m.Prewarm, m.Staged, m.FastCheck = true, true, tc.fast })
			c := b.completion("check")
			if c.InitMs >= float64(settleIdle.Milliseconds()) {
				t.Errorf("%+v: the start of %v ms includes the wait for an exit", tc, c.InitMs)
			}
			if warns := c.Message != ""; c.Outcome == api.OutcomeOK && warns == tc.accepts {
				t.Errorf("%+v: warning %q", tc, c.Message)
			}
			if c.Outcome != tc.want {
				t.Errorf("%+v: %v %s", tc, c.Outcome, c.Message)
			}
		})
	}
}
