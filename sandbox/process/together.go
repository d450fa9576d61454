package process

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/sandbox"
	"github.com/rubato-faas/rubato/sandbox/internal/stage"
)

// together is what sandboxes have in common that take several calls at once. What the function prints is in no result,
// since it can belong to any call.
type together struct {
	*box
	answered atomic.Uint64 // calls; see lost
	serial   atomic.Uint64 // numbers the folders of calls with inputs
}

// Ready returns a closed channel: the sandbox takes the next call at any time.
func (t *together) Ready() <-chan struct{} { return always }

var always = func() <-chan struct{} {
	c := make(chan struct{})
	close(c)
	return c
}()

// place shows the function the inputs of a call in a folder of their own, which clear removes. Without inputs there is
// none.
func (t *together) place(inputs []sandbox.Input) (dir string, clear func(), err error) {
	if len(inputs) == 0 {
		return "", func() {}, nil
	}
	dir = filepath.Join(t.inputs.Dir(), strconv.FormatUint(t.serial.Add(1), 10))
	clear = func() { _ = stage.Remove(dir) } // otherwise it goes with the sandbox
	f, err := stage.NewFolder(dir)
	if err == nil {
		err = f.Place(inputs)
	}
	return t.seen(dir), clear, err
}

// lost explains why a call has no answer. One that is stopped does not end the function, which has others. But a
// function that has answered nobody since the call came does not work any more.
func (t *together) lost(ctx context.Context, err error, answered uint64) error {
	if ctx.Err() != nil {
		err = sandbox.StopError(ctx)
		if errors.Is(err, api.ErrDeadline) && t.answered.Load() == answered {
			t.broken.Store(true)
			return err
		}
		return sandbox.Recoverable(err)
	}
	if errors.Is(err, api.ErrTooLarge) {
		return sandbox.Recoverable(err)
	}
	select { // most likely the process has ended, and its exit tells more
	case <-t.group.exited:
		return t.crashError()
	case <-time.After(t.rt.cfg.KillWait):
		return sandbox.Recoverable(fmt.Errorf("%w: the function closed the connection: %w", api.ErrFunction, err))
	}
}

// crowd is the sandbox of a function that asks the Runtime API for several calls at once, as programs with
// aws-lambda-go do.
type crowd struct{ together }

var (
	_ sandbox.Sandbox       = (*crowd)(nil)
	_ sandbox.ReadyNotifier = (*crowd)(nil)
)

// Invoke gives the call to the process, and waits for its answer.
func (s *crowd) Invoke(ctx context.Context, c *sandbox.Call) (*sandbox.Result, error) {
	if s.broken.Load() {
		return nil, sandbox.ErrBroken
	}
	dir, clear, err := s.place(c.Inputs)
	defer clear()
	var inv *invocation
	if err == nil {
		inv, err = newInvocation(c, s.fn, dir)
	}
	if err != nil {
		return nil, sandbox.Recoverable(err)
	}
	inv.streams = false // the inputs go with this call
	answered, res := s.answered.Load(), &sandbox.Result{}
	select {
	case s.lambda.work <- inv:
	case <-s.group.exited:
		return res, s.quota.blame(notDelivered(s.crashError()), res)
	case <-ctx.Done():
		return res, s.lost(ctx, nil, answered)
	}
	select {
	case a := <-inv.answers:
		s.answered.Add(1)
		if err = a.result(res); err != nil && !errors.Is(err, sandbox.ErrCrashed) {
			err = sandbox.Recoverable(err)
		}
	case <-s.group.exited:
		err = s.crashError()
	case <-ctx.Done():
		err = s.lost(ctx, nil, answered)
	}
	return res, s.quota.blame(err, res)
}
