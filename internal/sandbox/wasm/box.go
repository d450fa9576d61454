package wasm

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/tetratelabs/wazero"
	wasmapi "github.com/tetratelabs/wazero/api"
	"github.com/tetratelabs/wazero/experimental"
	"github.com/tetratelabs/wazero/sys"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox"
	"github.com/rubato-faas/rubato/internal/sandbox/internal/stage"
)

// box is one sandbox. Its guest (the module's code) runs on a dedicated goroutine, since a guest that waits for a disk
// cannot be stopped. The caller then abandons it, and the goroutine frees its resources when the guest returns. Passing
// a call to it takes about a microsecond.
type box struct {
	rt     *Runtime
	prog   *program
	fn     *api.Function
	dir    string
	inputs *stage.InputDir
	logs   *stage.Tail

	// ctx is canceled when the guest must stop. It does so at its next check, see addChecks.
	ctx    context.Context
	cancel context.CancelFunc
	// A message on calls passes in, out, trace and their ownership to the guest's goroutine. One on replies passes them
	// back.
	calls    chan struct{}
	replies  chan reply
	in       bytes.Reader
	out      stdout
	trace    string        // of the call, or empty
	finished chan struct{} // closed when the guest's goroutine has freed everything
	state    atomic.Int32  // running, abandoned or exited
	memory   allocator

	// Used only by the guest's goroutine:
	module wasmapi.Module
	handle wasmapi.Function
	stack  [1]uint64
}

// Values of state.
const (
	running int32 = iota
	abandoned
	exited
)

var (
	_ sandbox.Sandbox = (*box)(nil)
	_ sandbox.Metered = (*box)(nil)
)

// reply describes how a call ended inside the guest.
type reply struct {
	status uint32 // not 0: the function returned an error
	err    error  // the guest has exited
}

// newBox returns a sandbox for a program that the caller has acquired. After start, the sandbox releases the program
// when it exits.
func newBox(r *Runtime, p *program, fn *api.Function) (*box, error) {
	dir := filepath.Join(r.runDir(), strconv.FormatUint(r.serial.Add(1), 10))
	inputs, err := stage.NewInputDir(filepath.Join(dir, "inputs"))
	if err != nil {
		return nil, err
	}
	b := &box{
		rt: r, prog: p, fn: fn, dir: dir, inputs: inputs, logs: stage.NewTail(api.MaxLogBytes),
		calls: make(chan struct{}, 1), replies: make(chan reply, 1), finished: make(chan struct{}),
	}
	b.logs.Private = len(fn.Secrets) > 0
	b.memory.limit = uint64(fn.MemoryMB) << 20
	b.ctx, b.cancel = context.WithCancel(experimental.WithMemoryAllocator(context.Background(), &b.memory))
	return b, nil
}

// start starts the guest's goroutine and waits until it is ready for calls. A guest prints only while its code runs,
// so out receives nothing later.
func (b *box) start(ctx context.Context, out sandbox.Output) error {
	ready := make(chan error, 1)
	go b.guest(ready)
	var err error
	select {
	case err = <-ready:
	case <-ctx.Done():
		b.stop()
		err = sandbox.StopError(ctx)
	}
	if text := b.logs.Bytes(); len(text) > 0 && out != nil {
		out(text)
	}
	if err != nil {
		return fmt.Errorf("%w%s", err, b.logs.Excerpt())
	}
	return nil
}

// guest owns the module. It creates it, runs one call after another, and frees everything when it is told to stop.
func (b *box) guest(ready chan<- error) {
	defer close(b.finished)
	defer b.free()
	if b.prog.reactor {
		if err := b.initialize(); err != nil {
			ready <- err
			return
		}
	}
	ready <- nil
	for {
		select {
		case <-b.ctx.Done():
			return
		case <-b.calls:
			r := b.serve()
			b.replies <- r
			if r.err != nil {
				return
			}
		}
	}
}

func (b *box) initialize() error {
	b.out.log = b.logs
	defer func() { b.out.log = nil }()
	m, err := b.instantiate(initExport)
	b.module = m
	if err != nil {
		_, oom := b.outOfMemory()
		return fmt.Errorf("%s: %w", initExport, cmp.Or(oom, crashed(err, "")))
	}
	b.handle = m.ExportedFunction(handleExport)
	return nil
}

// instantiate makes an instance of the module, and runs its function entry. The instance can exist despite an error.
func (b *box) instantiate(entry string) (wasmapi.Module, error) {
	m, err := b.prog.runtime.InstantiateModule(b.ctx, b.prog.module, b.moduleConfig().WithStartFunctions())
	if err != nil {
		return nil, err
	}
	stop := m.ExportedGlobal(stopExport).(wasmapi.MutableGlobal)
	release := context.AfterFunc(b.ctx, func() { stop.Set(1) })
	if !b.prog.reactor {
		defer release() // its code runs only here
	}
	for _, name := range []string{startExport, entry} {
		if f := m.ExportedFunction(name); f != nil {
			if _, err := f.Call(b.ctx); err != nil {
				return m, err
			}
		}
	}
	return m, nil
}

// Usage returns the size of the linear memory. It never shrinks, so it is the peak, too. That of a command also counts
// between calls, since Go frees it later. CPU time is not measured: the guest runs on threads of the node.
func (b *box) Usage() (sandbox.Usage, error) {
	if b.ctx.Err() != nil {
		return sandbox.Usage{}, sandbox.ErrBroken
	}
	n := int64(b.memory.peak.Load())
	return sandbox.Usage{Memory: n, Peak: n}, nil
}

// free frees all resources. It runs on the guest's goroutine, since code and memory must exist as long as the guest
// runs.
func (b *box) free() {
	var errs []error
	if b.module != nil {
		errs = append(errs, b.module.Close(context.Background()))
	}
	b.rt.release(b.prog)
	errs = append(errs, os.RemoveAll(b.dir))
	if err := errors.Join(errs...); err != nil {
		b.rt.cfg.Log.Warn("cannot free a wasm sandbox", "function", b.fn.Key(), "err", err)
	}
	if b.state.Swap(exited) == abandoned {
		b.rt.abandoned.Add(-1)
	}
}

func (b *box) serve() reply {
	if !b.prog.reactor {
		return b.runCommand()
	}
	if err := b.handle.CallWithStack(b.ctx, b.stack[:]); err != nil {
		return reply{err: err}
	}
	return reply{status: uint32(b.stack[0])}
}

// runCommand instantiates the module, which runs _start, and returns its exit code.
func (b *box) runCommand() reply {
	m, err := b.instantiate(commandExport)
	if m != nil {
		err = errors.Join(err, m.Close(context.Background()))
	}
	var exit *sys.ExitError
	switch {
	case err == nil:
		return reply{}
	case errors.As(err, &exit) && b.ctx.Err() == nil:
		return reply{status: exit.ExitCode()}
	default:
		return reply{err: err}
	}
}

func (b *box) moduleConfig() wazero.ModuleConfig {
	c := wazero.NewModuleConfig().WithName("").WithArgs(b.fn.Name).
		WithStdin(&b.in).WithStdout(&b.out).WithStderr(b.logs).
		WithFSConfig(wazero.NewFSConfig().WithReadOnlyDirMount(b.inputs.Dir(), "/inputs")).
		WithSysWalltime().WithSysNanotime().WithNanosleep(b.sleep).WithRandSource(rand.Reader)
	for _, variable := range b.rt.cfg.Env {
		name, value, _ := strings.Cut(variable, "=")
		c = c.WithEnv(name, value)
	}
	for _, k := range slices.Sorted(maps.Keys(b.fn.Env)) {
		c = c.WithEnv(k, b.fn.Env[k])
	}
	if b.trace != "" { // never in a reactor, whose environment is that of its start
		c = c.WithEnv("TRACEPARENT", b.trace)
	}
	return c.WithEnv("RUBATO_INPUTS", "/inputs").
		WithEnv("AWS_LAMBDA_FUNCTION_NAME", b.fn.Name).
		WithEnv("AWS_LAMBDA_FUNCTION_VERSION", strconv.FormatUint(b.fn.Version, 10)).
		WithEnv("AWS_LAMBDA_FUNCTION_MEMORY_SIZE", strconv.Itoa(b.fn.MemoryMB))
}

// sleep is the guest's sleep. That of wazero cannot be interrupted.
func (b *box) sleep(ns int64) {
	select {
	case <-time.After(time.Duration(ns)):
	case <-b.ctx.Done():
	}
}

// Invoke passes the call to the guest's goroutine, and waits for its reply or ctx's cancellation.
func (b *box) Invoke(ctx context.Context, c *sandbox.Call) (*sandbox.Result, error) {
	r, err := b.invoke(ctx, c)
	if err != nil {
		b.cancel() // a broken sandbox runs nothing more
	}
	return r, err
}

func (b *box) invoke(ctx context.Context, c *sandbox.Call) (*sandbox.Result, error) {
	if err := stage.CheckPayload(c); err != nil {
		return nil, err
	}
	if b.ctx.Err() != nil {
		return nil, sandbox.ErrBroken
	}
	if err := b.inputs.Place(c.Inputs); err != nil {
		return nil, err
	}
	b.trace = c.Trace
	b.in.Reset(c.Payload)
	b.out.reset()
	b.logs.Reset()
	b.logs.Tee(c.Log)
	defer b.logs.Tee(nil) // an abandoned guest can still write
	b.memory.denied.Store(0)
	b.calls <- struct{}{}
	select {
	case r := <-b.replies:
		return b.result(r)
	case <-ctx.Done():
		b.stop()
		return nil, sandbox.StopError(ctx)
	case <-b.ctx.Done():
		return nil, sandbox.ErrClosed
	}
}

// result converts the reply of a completed call.
func (b *box) result(r reply) (*sandbox.Result, error) {
	b.in.Reset(nil)
	res := &sandbox.Result{}
	switch {
	case r.err != nil && b.ctx.Err() != nil:
		return res, sandbox.ErrClosed
	case r.err != nil:
		var oom error
		res.FunctionError, oom = b.outOfMemory()
		return res, cmp.Or(oom, crashed(r.err, b.outputTail(crashTextBytes)))
	case b.out.over:
		return res, stage.ResultTooLarge(api.MaxPayloadBytes)
	case r.status != 0:
		if err := b.failure(res, r.status); err != nil {
			return res, err
		}
	default:
		res.Payload = b.out.take()
	}
	return res, b.inputs.Clear()
}

// stopGrace is how long a stopped guest may take to exit; package sandbox allows 200 ms.
const stopGrace = 100 * time.Millisecond

// stop tells the guest to stop and waits for stopGrace. If the guest still runs then, it is abandoned and counted.
func (b *box) stop() {
	b.cancel()
	select {
	case <-b.finished:
	case <-time.After(stopGrace):
		if b.state.CompareAndSwap(running, abandoned) {
			n := b.rt.abandoned.Add(1)
			b.rt.cfg.Log.Warn("a wasm guest does not stop and was abandoned", "function", b.fn.Key(), "abandoned", n)
		}
	}
}

// Close stops the guest. It waits at most for stopGrace.
func (b *box) Close() error {
	if b.state.Load() != abandoned {
		b.stop()
	}
	return nil
}
