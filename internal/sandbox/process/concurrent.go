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
	"github.com/rubato-faas/rubato/internal/sandbox"
	"github.com/rubato-faas/rubato/internal/sandbox/internal/runtimeapi"
	"github.com/rubato-faas/rubato/internal/sandbox/internal/stage"
)

// concurrent is the common part of sandboxes that take several calls at once. What the function prints goes to no
// call's Log, since it can belong to any call.
type concurrent struct {
	*box
	stall  stall
	serial atomic.Uint64 // numbers the directories of calls with inputs
}

// Ready returns a closed channel: the sandbox takes the next call at any time.
func (s *concurrent) Ready() <-chan struct{} { return alwaysReady }

var alwaysReady = func() <-chan struct{} {
	c := make(chan struct{})
	close(c)
	return c
}()

// place puts the inputs of a call into a new directory, and returns where the function sees it. Without inputs there is
// none. Call remove, also after an error.
func (s *concurrent) place(inputs []sandbox.Input) (dir string, remove func(), err error) {
	if len(inputs) == 0 {
		return "", func() {}, nil
	}
	own := filepath.Join(s.inputs.Dir(), strconv.FormatUint(s.serial.Add(1), 10))
	d, err := stage.NewInputDir(own)
	if err == nil {
		err = d.Place(inputs)
	}
	return s.sandboxPath(own), func() { _ = stage.Remove(own) }, err // leftovers are removed with the sandbox
}

// failure explains why a call that began at this time has no result. A call that is stopped does not terminate a
// function that takes others, too, unless the function hangs.
func (s *concurrent) failure(ctx context.Context, err error, began time.Time) error {
	if ctx.Err() != nil {
		err = sandbox.StopError(ctx)
		if errors.Is(err, api.ErrDeadline) && (s.fn.CallsPerSandbox() == 1 || s.stall.timedOut(began, s.fn.Timeout)) {
			s.broken.Store(true)
			return err
		}
		return sandbox.Recoverable(err)
	}
	if errors.Is(err, api.ErrTooLarge) {
		return sandbox.Recoverable(err)
	}
	err = fmt.Errorf("%w: the function closed the connection: %w", api.ErrFunction, err)
	return s.crashErrorOr(sandbox.Recoverable(err))
}

// concurrentHandler is the sandbox of a function that polls the Runtime API for several calls at once, as programs with
// aws-lambda-go and the workers of a Python handler do.
type concurrentHandler struct{ concurrent }

var _ sandbox.ReadyNotifier = (*concurrentHandler)(nil)

// Invoke gives the call to the process, and waits for its result.
func (s *concurrentHandler) Invoke(ctx context.Context, c *sandbox.Call) (*sandbox.Result, error) {
	if s.broken.Load() {
		return nil, sandbox.ErrBroken
	}
	dir, remove, err := s.place(c.Inputs)
	var inv *runtimeapi.Invocation
	if err == nil {
		inv, err = runtimeapi.NewInvocation(c, s.fn, dir)
	}
	if err != nil {
		remove()
		return nil, sandbox.Recoverable(err)
	}
	res, err := s.invoke(ctx, inv)
	if res.Rest != nil { // the function still needs its inputs
		res.Rest = cleanupStream{res.Rest, remove}
		return res, nil
	}
	inv.Abandon() // in case the result is still to come
	remove()
	return res, err
}

// cleanupStream calls cleanup after each Close.
type cleanupStream struct {
	sandbox.Stream
	cleanup func()
}

func (s cleanupStream) Close() error {
	defer s.cleanup()
	return s.Stream.Close()
}

func (s *concurrentHandler) invoke(ctx context.Context, inv *runtimeapi.Invocation) (*sandbox.Result, error) {
	var err error
	began, res := time.Now(), &sandbox.Result{}
	select {
	case s.server.Invocations <- inv:
	case <-s.group.exited:
		return res, s.quota.attribute(notDelivered(s.crashError()), res)
	case <-ctx.Done():
		return res, s.failure(ctx, nil, began)
	}
	select {
	case o := <-inv.Done:
		s.stall.progress()
		if *res, err = o.Result, o.Err; err != nil && !errors.Is(err, sandbox.ErrCrashed) {
			err = sandbox.Recoverable(err)
		}
	case <-s.group.exited:
		err = s.crashError()
	case <-ctx.Done():
		err = s.failure(ctx, nil, began)
	}
	return res, s.quota.attribute(err, res)
}
