package process

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox"
	"github.com/rubato-faas/rubato/internal/sandbox/internal/runtimeapi"
	"github.com/rubato-faas/rubato/internal/sandbox/internal/warmpool"
	"github.com/rubato-faas/rubato/internal/sandbox/process/runtimes"
)

// prestarted is an interpreter that waits for a function.
type prestarted struct {
	*box
	nodeFiles warmpool.Snapshot // of the node's files that it has mounted
}

// Prestart starts an interpreter before any function needs it. Others follow when a function has used their language.
func (r *Runtime) Prestart(interpreter string) {
	r.prestart(&api.Function{
		Runtime: api.RuntimeProcess, MemoryMB: 128,
		Interpreter: interpreter, Isolated: true, HoldMemory: true,
	})
}

// canPrestart reports whether fn can run in a pre-started interpreter, with the isolation that it would get otherwise.
func (r *Runtime) canPrestart(fn *api.Function) bool {
	network := r.isolation.network(fn)
	if network == api.NetworkHost && len(fn.Env)+len(fn.Calls) > 0 { // another sandbox could ask for the variables
		return false
	}
	if network == api.NetworkHost && fn.Web != nil { // its port could be taken while it waits
		return false
	}
	return warmpool.Eligible(fn) && r.isolation.isolates(fn) && r.isolation.allows(fn) == nil &&
		network == r.isolation.network(warmpool.Placeholder(fn))
}

// prestart starts an interpreter in the background, for a function like fn, if there is none.
func (r *Runtime) prestart(fn *api.Function) {
	if !r.canPrestart(fn) {
		return
	}
	r.pool.Fill(warmpool.Kind(fn), func(ctx context.Context) (prestarted, error) {
		paths := []string{runtimes.Found()[fn.Interpreter]}
		for _, m := range systemMounts(r.cfg.SharedPaths) {
			if !m.Link {
				paths = append(paths, m.From)
			}
		}
		files := warmpool.NewSnapshot(paths)
		b, err := r.startInterpreter(ctx, warmpool.Placeholder(fn))
		return prestarted{b, files}, err
	})
}

// startInterpreter starts an interpreter, and waits until it asks for its function.
func (r *Runtime) startInterpreter(ctx context.Context, placeholder *api.Function) (*box, error) {
	p := new(program)
	if err := p.useInterpreter(placeholder, r.runtimesDir()); err != nil {
		return nil, err
	}
	b, err := newBox(r, placeholder, p, storeAccess{})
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

// takePrestarted returns a pre-started interpreter with the code of fn, or nil if there is none that fn can use. The
// sandbox takes over the files of p.
func (r *Runtime) takePrestarted(fn *api.Function, p *program) *box {
	if !r.canPrestart(fn) || !warmpool.Portable(p.Root) {
		return nil
	}
	b, ok := r.pool.Take(warmpool.Kind(fn))
	if !ok {
		return nil
	}
	err := errors.New("it has exited, or has another memory limit or outdated files")
	if !b.group.hasExited() && warmpool.Fits(b.fn, fn) && b.nodeFiles.Current() {
		err = b.adopt(fn, p)
	}
	if err != nil {
		r.cfg.Log.Debug("a pre-started interpreter cannot run the function", "err", errors.Join(err, b.Close()))
		return nil
	}
	return b.box
}

// adopt gives a pre-started interpreter the function's code and limits. If it fails, the files of p stay the caller's.
func (b *box) adopt(fn *api.Function, p *program) error {
	task, own, limits := b.prog.Root, b.cache(), b.quota.limits()
	b.fn, b.quota.fn = fn, fn
	err := warmpool.Link(p.Root, task)
	if err == nil && b.quota.group != nil && b.quota.limits() != limits {
		err = b.quota.group.Limit(b.quota.limits())
	}
	if err != nil {
		return err
	}
	b.prog.Files = p.Files
	b.prog.Root = task
	if _, err = os.Stat(b.cache()); err == nil {
		err = warmpool.Link(b.cache(), own)
	} else if err = os.MkdirAll(filepath.Dir(b.cache()), 0o755); err == nil {
		err = os.Rename(own, b.cache()) // so the next sandboxes find what this one compiles
	}
	if err != nil { // other sandboxes can be writing there
		b.rt.cfg.Log.Debug("a pre-started interpreter must compile some modules again", "function", fn.Key(), "err", err)
	}
	return nil
}

// assign tells a pre-started interpreter to load the function that it has adopted. It sends only the variables that
// differ from those of its start, so that the interpreter's changes to the others survive.
func (b *box) assign(ctx context.Context, out sandbox.Output) error {
	b.out.listen(out, len(b.fn.Secrets) > 0)
	list, err := b.environment()
	if err != nil {
		return err
	}
	env := variables(list)
	for name, was := range variables(b.env) {
		if env[name] == was {
			delete(env, name)
		}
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

// variables returns the last value of each name in a list of NAME=VALUE.
func variables(list []string) map[string]string {
	env := make(map[string]string, len(list))
	for _, kv := range list {
		name, value, _ := strings.Cut(kv, "=")
		env[name] = value
	}
	return env
}
