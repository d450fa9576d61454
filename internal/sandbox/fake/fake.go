// Package fake is a sandbox runtime that runs nothing. Preparing, starting and running only take the given times, using
// the caller's sleep function. Most tests do not sleep at all.
//
// It follows the same contract as the real runtimes, so that what is tested with it holds for them.
// A Runtime is safe for concurrent use if the functions in its Config are.
package fake

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox"
	"github.com/rubato-faas/rubato/internal/sandbox/internal/stage"
)

// Times are the durations of the steps of one function.
type Times struct {
	Prepare, Start, Run time.Duration
}

// Act is what a call does after its run time.
type Act uint8

const (
	// Return means that the call returns the result of Config.Result.
	Return Act = iota
	// Crash means that the sandbox dies.
	Crash
	// Hang means that the call never returns by itself.
	Hang
)

// Config sets how the runtime behaves.
type Config struct {
	// Sleep waits for d. It returns an error if ctx is done first.
	Sleep func(ctx context.Context, d time.Duration) error
	// Times returns a function's times; nil means no time. c is nil except for Run times.
	Times func(fn *api.Function, c *sandbox.Call) Times
	// Act returns what a call does; nil means Return.
	Act func(fn *api.Function, c *sandbox.Call) Act
	// Result makes a call's result; nil returns the payload.
	Result func(fn *api.Function, c *sandbox.Call) (*sandbox.Result, error)
	// Usage returns what a sandbox uses: the memory that it holds after a call, its peak in the call, and the call's
	// CPU time. c is nil for its start. nil means that nothing is measured.
	Usage func(fn *api.Function, c *sandbox.Call) sandbox.Usage
}

// Runtime makes fake sandboxes.
type Runtime struct {
	cfg Config

	mu       sync.Mutex
	prepared map[string]bool // by digest; Forget removes it
	stats    Stats
}

// Stats counts the steps of a runtime, and its open sandboxes.
type Stats struct {
	Prepares, Starts, Calls, Open int
}

var _ sandbox.Runtime = (*Runtime)(nil)

// New returns a runtime.
func New(cfg Config) (*Runtime, error) {
	if cfg.Sleep == nil {
		return nil, fmt.Errorf("fake new: %w: no sleep", api.ErrInvalid)
	}
	if cfg.Times == nil {
		cfg.Times = func(*api.Function, *sandbox.Call) Times { return Times{} }
	}
	if cfg.Act == nil {
		cfg.Act = func(*api.Function, *sandbox.Call) Act { return Return }
	}
	if cfg.Result == nil {
		cfg.Result = func(_ *api.Function, c *sandbox.Call) (*sandbox.Result, error) {
			return &sandbox.Result{Payload: c.Payload}, nil
		}
	}
	if cfg.Usage == nil {
		cfg.Usage = func(*api.Function, *sandbox.Call) sandbox.Usage { return sandbox.Usage{} }
	}
	return &Runtime{cfg: cfg, prepared: make(map[string]bool)}, nil
}

// Stats returns the current counts.
func (r *Runtime) Stats() Stats {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.stats
}

// Prepare takes the function's prepare time, once for each digest. If artifact is not empty, that file must exist.
func (r *Runtime) Prepare(ctx context.Context, fn *api.Function, artifact string) error {
	if err := r.prepare(ctx, fn, artifact); err != nil {
		return fmt.Errorf("fake prepare %s: %w", fn.Key(), err)
	}
	return nil
}

func (r *Runtime) prepare(ctx context.Context, fn *api.Function, artifact string) error {
	if err := stage.CheckDigest(fn.Artifact); err != nil {
		return err
	}
	r.mu.Lock()
	done := r.prepared[fn.Artifact]
	r.mu.Unlock()
	if done {
		return nil
	}
	if _, err := os.Stat(artifact); artifact != "" && err != nil {
		return err
	}
	if err := r.sleep(ctx, r.cfg.Times(fn, nil).Prepare); err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.prepared[fn.Artifact] = true
	r.stats.Prepares++
	return nil
}

func (r *Runtime) sleep(ctx context.Context, d time.Duration) error {
	if err := r.cfg.Sleep(ctx, d); err != nil {
		return errors.Join(sandbox.StopError(ctx), err)
	}
	return sandbox.StopError(ctx)
}

// Start takes the function's start time. If the function is not prepared, it takes its prepare time first.
func (r *Runtime) Start(ctx context.Context, fn *api.Function, artifact string,
	_ sandbox.Output) (sandbox.Sandbox, error) {
	if err := r.Prepare(ctx, fn, artifact); err != nil {
		return nil, err
	}
	if err := r.sleep(ctx, r.cfg.Times(fn, nil).Start); err != nil {
		return nil, fmt.Errorf("fake start %s: %w", fn.Key(), err)
	}
	b := &box{rt: r, fn: fn}
	b.ctx, b.cancel = context.WithCancel(context.Background())
	b.count(nil)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stats.Starts++
	r.stats.Open++
	return b, nil
}

// Forget makes the next Prepare of digest take its time again.
func (r *Runtime) Forget(digest string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.prepared, digest)
}

// Isolation returns "fake".
func (r *Runtime) Isolation() string { return "fake" }

// Close forgets everything.
func (r *Runtime) Close() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	clear(r.prepared)
	return nil
}

// box is one fake sandbox.
type box struct {
	rt     *Runtime
	fn     *api.Function
	ctx    context.Context // canceled by Close, or after the first error
	cancel context.CancelFunc
	once   sync.Once

	mu  sync.Mutex
	use sandbox.Usage // guarded by mu
}

var (
	_ sandbox.Sandbox = (*box)(nil)
	_ sandbox.Metered = (*box)(nil)
)

// count adds what the start or a call uses.
func (b *box) count(c *sandbox.Call) {
	u := b.rt.cfg.Usage(b.fn, c)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.use = sandbox.Usage{
		Memory: u.Memory, Peak: max(b.use.Peak, u.Peak, u.Memory), CPUTime: b.use.CPUTime + u.CPUTime,
	}
}

// Usage returns what Config.Usage has returned so far.
func (b *box) Usage() (sandbox.Usage, error) {
	if b.ctx.Err() != nil {
		return sandbox.Usage{}, sandbox.ErrBroken
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.use, nil
}

// Invoke takes the call's run time, and then does what Config.Act returns.
func (b *box) Invoke(ctx context.Context, c *sandbox.Call) (*sandbox.Result, error) {
	res, err := b.invoke(ctx, c)
	if err != nil {
		b.cancel()
		return nil, fmt.Errorf("fake invoke %s: %w", b.fn.Key(), err)
	}
	return res, nil
}

func (b *box) invoke(ctx context.Context, c *sandbox.Call) (*sandbox.Result, error) {
	if err := stage.CheckPayload(c); err != nil {
		return nil, err
	}
	if b.ctx.Err() != nil {
		return nil, sandbox.ErrBroken
	}
	for _, in := range c.Inputs {
		if err := stage.CheckInput(in.Name); err != nil {
			return nil, err
		}
	}
	b.rt.mu.Lock()
	b.rt.stats.Calls++
	b.rt.mu.Unlock()
	if err := b.rt.sleep(ctx, b.rt.cfg.Times(b.fn, c).Run); err != nil {
		return nil, err
	}
	b.count(c)
	switch b.rt.cfg.Act(b.fn, c) {
	case Crash:
		return nil, sandbox.ErrCrashed
	case Hang:
		select {
		case <-ctx.Done():
			return nil, sandbox.StopError(ctx)
		case <-b.ctx.Done():
			return nil, sandbox.ErrClosed
		}
	}
	return b.result(c)
}

func (b *box) result(c *sandbox.Call) (*sandbox.Result, error) {
	res, err := b.rt.cfg.Result(b.fn, c)
	if err != nil {
		return nil, err
	}
	if len(res.Payload) > api.MaxPayloadBytes {
		return nil, stage.ResultTooLarge(api.MaxPayloadBytes)
	}
	return new(*res), nil
}

// Close interrupts a call that hangs.
func (b *box) Close() error {
	b.once.Do(func() {
		b.cancel()
		b.rt.mu.Lock()
		defer b.rt.mu.Unlock()
		b.rt.stats.Open--
	})
	return nil
}
