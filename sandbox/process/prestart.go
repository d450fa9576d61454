package process

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/sandbox"
	"github.com/rubato-faas/rubato/sandbox/internal/runtimeapi"
	"github.com/rubato-faas/rubato/sandbox/internal/warmpool"
)

// Prestart starts an interpreter before any function needs it. Others follow when a function has used their language.
func (r *Runtime) Prestart(interpreter string) { r.prestart(warmpool.Placeholder(interpreter, 128)) }

// canPrestart reports whether fn can run in a pre-started interpreter, with the isolation that it would get otherwise.
func (r *Runtime) canPrestart(fn *api.Function) bool {
	return warmpool.Eligible(fn) && r.isolation.isolates(fn) && r.isolation.allows(fn) == nil &&
		r.isolation.network(fn) == r.isolation.network(warmpool.Placeholder(fn.Interpreter, fn.MemoryMB))
}

// prestart starts an interpreter in the background, for a function like fn, if there is none.
func (r *Runtime) prestart(fn *api.Function) {
	if r.canPrestart(fn) {
		r.pool.Fill(fn.Interpreter, func(ctx context.Context) (*box, error) {
			return r.startInterpreter(ctx, warmpool.Placeholder(fn.Interpreter, fn.MemoryMB))
		})
	}
}

// startInterpreter starts an interpreter, and waits until it asks for its function.
func (r *Runtime) startInterpreter(ctx context.Context, placeholder *api.Function) (*box, error) {
	p := new(program)
	if err := p.useInterpreter(placeholder, r.runtimesDir()); err != nil {
		return nil, err
	}
	b, err := newBox(r, placeholder, p)
	if err != nil {
		return nil, err
	}
	if err = b.run(ctx, nil); err == nil {
		select {
		case <-b.server.Unassigned:
			return b, nil
		case <-b.group.exited:
			err = b.crashError()
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	return nil, errors.Join(err, b.Close())
}

// unassigned reports whether the sandbox is a pre-started interpreter without a function.
func (b *box) unassigned() bool { return b.fn.Artifact == "" }

// takePrestarted returns a pre-started interpreter with the code of fn, or nil if there is none that fn can use.
func (r *Runtime) takePrestarted(fn *api.Function, p *program) *box {
	if !r.canPrestart(fn) || !warmpool.Small(p.Root) {
		return nil
	}
	b, ok := r.pool.Take(fn.Interpreter)
	if !ok {
		return nil
	}
	err := errors.New("it has ended, or has another limit of memory")
	// Node.js gets its memory limit at its start.
	if !b.group.ended() && (fn.Interpreter != "nodejs" || fn.MemoryMB == b.fn.MemoryMB) {
		err = b.adopt(fn, p)
	}
	if err != nil {
		r.cfg.Log.Debug("the interpreter that waited for a function cannot run it", "err", errors.Join(err, b.Close()))
		return nil
	}
	return b
}

// adopt gives a pre-started interpreter the function's code and limits.
func (b *box) adopt(fn *api.Function, p *program) error {
	task, own := b.prog.Root, b.cache()
	err := warmpool.Link(p.Root, task)
	if b.quota.fn = fn; err == nil && b.quota.group != nil {
		err = b.quota.group.Limit(b.quota.limits())
	}
	if err != nil {
		return err
	}
	b.fn = fn
	if _, err = os.Stat(b.cache()); err == nil {
		err = warmpool.Link(b.cache(), own)
	} else if err = os.MkdirAll(filepath.Dir(b.cache()), 0o755); err == nil {
		err = os.Rename(own, b.cache()) // so the next sandboxes find what this one compiles
	}
	b.prog.Files = p.Files // the sandbox releases them
	b.prog.Root = task
	return err
}

// assign tells a pre-started interpreter to load the function that it has adopted.
func (b *box) assign(ctx context.Context, out sandbox.Output) error {
	b.out.listen(out)
	list, err := b.environment()
	if err != nil {
		return err
	}
	env := make(map[string]string, len(list))
	for _, kv := range list {
		name, value, _ := strings.Cut(kv, "=")
		env[name] = value
	}
	select {
	case b.server.Assignments <- runtimeapi.Assignment{Function: b.fn, Env: env}:
		return nil
	case <-b.group.exited:
		return fmt.Errorf("%w: %w", api.ErrUnavailable, b.crashError())
	case <-ctx.Done():
		return sandbox.StopError(ctx)
	}
}
