package process

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/sandbox"
	"github.com/rubato-faas/rubato/sandbox/process/runtimes"
)

// spares are interpreters that have started before a function needs them: one for each language that the node runs.
// They wait, isolated already, for the function's code. Starting an interpreter takes longer than most handlers take to
// load.
type spares struct {
	mu       sync.Mutex
	waiting  map[string]*box // by interpreter
	starting map[string]bool
	closed   bool
	starts   sync.WaitGroup
	ctx      context.Context // ends starts when the node stops
	end      context.CancelFunc
}

const (
	// spareFiles is how many files a package may have to start in a spare. Each is linked, which takes some 10 us.
	spareFiles = 500
	// spareWithin limits the start of a spare.
	spareWithin = time.Minute
)

// early are the beginnings of variables that count only when an interpreter starts.
var early = []string{"LD_", "MALLOC_", "NODE_EXTRA_", "NODE_OPTIONS", "NODE_PATH", "PYTHON", "UV_"}

// suits reports whether fn can start in a spare.
func (r *Runtime) suits(fn *api.Function) bool {
	if fn.Needs.Accelerator != "" { // a spare's mounts are fixed, and have no GPUs
		return false
	}
	for name := range fn.Env {
		if slices.ContainsFunc(early, func(e string) bool { return strings.HasPrefix(name, e) }) {
			return false
		}
	}
	own := r.isolation.network(fn) == r.isolation.network(spareFor(fn.Interpreter, fn.MemoryMB))
	return fn.Interpreter != "" && fn.Web == nil && len(fn.Layers) == 0 && own && r.isolation.isolates(fn) &&
		r.isolation.allows(fn) == nil
}

// Prestart starts an interpreter that waits for functions, before there is one. Others follow when a function has used the
// language.
func (r *Runtime) Prestart(interpreter string) { r.prepareSpare(spareFor(interpreter, 128)) }

// spareFor stands for the function that a spare does not have yet.
func spareFor(interpreter string, memoryMB int) *api.Function {
	return &api.Function{
		Name: "spare", Runtime: api.RuntimeProcess, MemoryMB: memoryMB, Env: map[string]string{"RUBATO_SPARE": "1"},
		Extras: api.Extras{Package: api.PackageZip, Interpreter: interpreter, Isolated: true},
	}
}

// prepareSpare starts a spare in the background, for a function like fn, if there is none.
func (r *Runtime) prepareSpare(fn *api.Function) {
	s, name := &r.spares, fn.Interpreter
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || s.starting[name] || s.waiting[name] != nil || !r.suits(fn) {
		return
	}
	if s.waiting == nil {
		s.waiting, s.starting = map[string]*box{}, map[string]bool{}
	}
	s.starting[name] = true
	s.starts.Go(func() {
		b, err := r.startSpare(name, fn.MemoryMB)
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.starting[name] = false; err != nil {
			r.cfg.Log.Debug("no interpreter waits for functions", "interpreter", name, "err", err)
			return
		}
		s.waiting[name] = b
	})
}

// isSpare reports whether the sandbox has no function yet.
func (b *box) isSpare() bool { return b.fn.Artifact == "" }

func (r *Runtime) startSpare(interpreter string, memoryMB int) (*box, error) {
	command, ok := runtimes.Command(interpreter, r.runtimesDir(), memoryMB, false)
	if !ok {
		return nil, errors.New("there is no such interpreter")
	}
	b, err := newBox(r, spareFor(interpreter, memoryMB), &program{path: command[0], args: command})
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.spares.ctx, spareWithin)
	defer cancel()
	env, err := b.environment()
	if err == nil {
		err = b.run(ctx, env, nil)
	}
	if err != nil {
		return nil, errors.Join(err, b.Close())
	}
	select {
	case <-b.lambda.asked:
		return b, nil
	case <-b.group.exited:
		err = b.crashError()
	case <-ctx.Done():
		err = ctx.Err()
	}
	return nil, errors.Join(err, b.Close())
}

// takeSpare returns the spare with the code of fn, or nil if there is none or fn cannot use it.
func (r *Runtime) takeSpare(fn *api.Function, p *program) *box {
	if !r.suits(fn) || !small(p.root) {
		return nil
	}
	s := &r.spares
	s.mu.Lock()
	b := s.waiting[fn.Interpreter]
	delete(s.waiting, fn.Interpreter)
	s.mu.Unlock()
	if b == nil {
		return nil
	}
	err := errors.New("it has ended, or has another limit of memory")
	if !b.group.ended() && (fn.Interpreter != "nodejs" || fn.MemoryMB == b.fn.MemoryMB) { // Node.js gets it at its start
		err = b.adopt(fn, p)
	}
	if err != nil {
		r.cfg.Log.Debug("the interpreter that waited for a function cannot run it", "err", errors.Join(err, b.Close()))
		return nil
	}
	return b
}

// adopt gives a spare the function's code and limits.
func (b *box) adopt(fn *api.Function, p *program) error {
	task, own := b.prog.root, b.cache()
	err := link(p.root, task)
	if b.quota.fn = fn; err == nil && b.quota.group != nil {
		err = b.quota.group.Limit(b.quota.limits())
	}
	if err != nil {
		return err
	}
	b.fn, b.lambda.fn = fn, fn
	if _, err = os.Stat(b.cache()); err == nil {
		err = link(b.cache(), own)
	} else if err = os.MkdirAll(filepath.Dir(b.cache()), 0o755); err == nil {
		err = os.Rename(own, b.cache()) // so the next sandboxes find what this one compiles
	}
	b.prog = &program{path: b.prog.path, args: b.prog.args, root: task, held: p.held}
	return err
}

// become lets a spare load its function, and waits until that asks for its first call.
func (b *box) become(ctx context.Context, out sandbox.Output) error {
	b.out.listen(out)
	b.rt.watcher.add(b)
	list, err := b.environment()
	if err != nil {
		return err
	}
	env := make(map[string]string, len(list))
	for _, kv := range list {
		name, value, _ := strings.Cut(kv, "=")
		env[name] = value
	}
	doc, err := json.Marshal(env)
	if err != nil {
		return err
	}
	select {
	case b.lambda.role <- doc:
		return b.ready(ctx)
	case <-b.group.exited:
		return fmt.Errorf("%w: %w", api.ErrUnavailable, b.crashError())
	case <-ctx.Done():
		return sandbox.StopError(ctx)
	}
}

// closeSpares ends the spare, and starts no other.
func (r *Runtime) closeSpares() error {
	s := &r.spares
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	s.end()
	s.starts.Wait()
	var errs []error
	for _, b := range s.waiting {
		errs = append(errs, b.Close())
	}
	return errors.Join(errs...)
}

// function answers a spare when it has a function.
func (l *lambda) function(w http.ResponseWriter, r *http.Request) {
	select {
	case l.asked <- struct{}{}:
	default: // a function asks, which has one
	}
	select {
	case env := <-l.role:
		w.Header().Set("Content-Length", strconv.Itoa(len(env))) // the runtimes need it
		_, _ = w.Write(env)                                      // an error means that the process has ended
	case <-l.stop:
		refuse(w, http.StatusServiceUnavailable, "Runtime.Stopping", "sandbox is closed")
	case <-r.Context().Done():
	}
}

// small reports whether dir has few files.
func small(dir string) bool {
	n := 0
	err := filepath.WalkDir(dir, func(_ string, _ fs.DirEntry, err error) error {
		if n++; n > spareFiles {
			return fs.ErrInvalid
		}
		return err
	})
	return err == nil
}

// link makes the folder to show the content of from.
func link(from, to string) error {
	return filepath.WalkDir(from, func(path string, d fs.DirEntry, err error) error {
		if err != nil || path == from {
			return err
		}
		name := filepath.Join(to, strings.TrimPrefix(path, from))
		switch d.Type() {
		case fs.ModeDir:
			return os.Mkdir(name, 0o755)
		case fs.ModeSymlink:
			target, err := os.Readlink(path)
			if err != nil {
				return err
			}
			return os.Symlink(target, name)
		}
		return os.Link(path, name)
	})
}
