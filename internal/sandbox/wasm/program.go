package wasm

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/tetratelabs/wazero"
	"github.com/tetratelabs/wazero/experimental"
	"github.com/tetratelabs/wazero/imports/wasi_snapshot_preview1"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox"
	"github.com/rubato-faas/rubato/internal/sandbox/internal/stage"
)

// A WASM page has 64 KiB. No module can address more than maxMemoryMB, whatever its function asks for.
const pagesPerMB, maxMemoryMB = 16, 4096

// The entry points of modules.
const (
	commandExport = "_start"
	initExport    = "_initialize"
	handleExport  = "handle" // of a reactor, runs a call
)

// code is the state of one digest.
type code struct {
	// loading holds a token while the program is loaded, so that it is compiled once.
	// It is a channel, so that a wait for it can end with a context.
	loading chan struct{}
	// invalid is why the module cannot be compiled, which is not retried. Guarded by loading.
	invalid error
	// program is nil unless it is in memory. Guarded by Runtime.mu.
	program *program
	// forgotten: drop the program when no sandbox uses it any more. Guarded by Runtime.mu.
	forgotten bool
}

// program is compiled code in memory. Only refs changes.
type program struct {
	code    *code
	pages   uint64 // of its memory at the start
	runtime wazero.Runtime
	cache   wazero.CompilationCache
	module  wazero.CompiledModule
	reactor bool
	refs    int // number of users: sandboxes, abandoned guests and calls of acquire; guarded by Runtime.mu
}

// acquire returns the program of fn, and counts one more user. The caller must release it.
func (r *Runtime) acquire(ctx context.Context, fn *api.Function, artifact string) (*program, error) {
	if err := stage.CheckDigest(fn.Artifact); err != nil {
		return nil, err
	}
	p, err := r.findOrLoad(ctx, fn.Artifact, artifact)
	if err != nil {
		return nil, err
	}
	if err := checkMemory(p.pages, fn.MemoryMB); err != nil {
		r.release(p)
		return nil, err
	}
	return p, nil
}

func (r *Runtime) findOrLoad(ctx context.Context, digest, artifact string) (*program, error) {
	c, p, err := r.lookup(digest)
	if p != nil || err != nil {
		return p, err
	}
	select {
	case c.loading <- struct{}{}:
		defer func() { <-c.loading }()
	case <-ctx.Done():
		return nil, sandbox.StopError(ctx)
	}
	// Another caller may have loaded it meanwhile.
	if p := r.use(c); p != nil || c.invalid != nil {
		return p, c.invalid
	}
	// The compilation continues if the first caller gives up, since others wait for it.
	if p, err = r.load(context.WithoutCancel(ctx), digest, artifact); err != nil {
		if errors.Is(err, api.ErrInvalid) {
			c.invalid = err
		}
		return nil, err
	}
	p.code, p.refs = c, 1
	r.mu.Lock()
	c.program = p
	r.mu.Unlock()
	return p, nil
}

// lookup returns the code of a digest. If its program is in memory, it returns that too, with one more user.
func (r *Runtime) lookup(digest string) (*code, *program, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return nil, nil, fmt.Errorf("%w: runtime is closed", api.ErrUnavailable)
	}
	c := r.codes[digest]
	if c == nil {
		c = &code{loading: make(chan struct{}, 1)}
		r.codes[digest] = c
	}
	return c, r.useLocked(c), nil
}

func (r *Runtime) use(c *code) *program {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.useLocked(c)
}

func (r *Runtime) useLocked(c *code) *program {
	p := c.program
	if p != nil {
		p.refs++
		r.idle = slices.DeleteFunc(r.idle, func(q *program) bool { return q == p })
	}
	return p
}

// release ends the use of a program. Without users, it stays in memory for the next one, up to MaxIdle programs.
func (r *Runtime) release(p *program) {
	r.mu.Lock()
	p.refs--
	var drop []*program
	switch {
	case p.refs > 0:
	case p.code.forgotten || r.closed:
		drop = append(drop, p)
	default:
		r.idle = append(r.idle, p)
		for len(r.idle) > r.cfg.MaxIdle {
			r.idle[0].code.program = nil
			drop = append(drop, r.idle[0])
			r.idle = slices.Delete(r.idle, 0, 1)
		}
	}
	r.mu.Unlock()
	r.drop(drop)
}

// forgetLocked removes the code of a digest, and returns its unused programs. The caller must drop them after it has
// released the lock.
func (r *Runtime) forgetLocked(digest string) (unused []*program) {
	c := r.codes[digest]
	if c == nil {
		return nil
	}
	r.idle = slices.DeleteFunc(r.idle, func(p *program) bool {
		if p.code == c {
			unused = append(unused, p)
		}
		return p.code == c
	})
	c.forgotten = true
	delete(r.codes, digest)
	return unused
}

func (r *Runtime) drop(programs []*program) {
	for _, p := range programs {
		if err := p.close(); err != nil {
			r.cfg.Log.Warn("cannot free a wasm program", "err", err)
		}
	}
}

func (p *program) close() error {
	ctx := context.Background()
	return errors.Join(p.runtime.Close(ctx), p.cache.Close(ctx))
}

// load reads and checks the artifact, and compiles it or finds it compiled.
func (r *Runtime) load(ctx context.Context, digest, artifact string) (*program, error) {
	bin, err := os.ReadFile(artifact)
	if err != nil {
		return nil, err
	}
	m, err := parse(bin)
	if err != nil {
		return nil, err
	}
	if bin, err = m.addChecks(); err != nil {
		return nil, err
	}
	dir := r.codeDir(digest)
	before := codeFiles(dir)
	p, err := r.compile(ctx, dir, bin)
	if err != nil && len(before) > 0 {
		// wazero rejects corrupt code, and does not compile it again.
		r.cfg.Log.Warn("cannot use compiled wasm code; compiling again", "digest", digest, "err", err)
		if err := os.RemoveAll(dir); err != nil {
			return nil, err
		}
		before = nil
		p, err = r.compile(ctx, dir, bin)
	}
	if errors.As(err, new(syscall.Errno)) { // the disk is full, for example: the module is not the cause
		return nil, err
	}
	if err != nil {
		return nil, invalidCode(err)
	}
	if len(codeFiles(dir)) > len(before) {
		r.compiles.Add(1)
		for _, old := range before { // of another version of wazero or of addChecks
			if err := os.Remove(old); err != nil {
				r.cfg.Log.Warn("cannot remove old wasm code", "digest", digest, "err", err)
			}
		}
	}
	now := time.Now()
	if err := os.Chtimes(dir, now, now); err != nil { // New keeps the code that was loaded last
		r.cfg.Log.Warn("cannot mark wasm code as used", "digest", digest, "err", err)
	}
	p.reactor, p.pages = m.reactor, m.pages
	return p, nil
}

// initWazero must precede each creation of a cache or a compiling runtime. The first one stores wazero's version in a
// global variable without a lock, and later ones only read it.
var initWazero = sync.OnceFunc(func() {
	ctx := context.Background()
	_ = wazero.NewRuntime(ctx).Close(ctx) // it has no module that could fail to close
})

func (r *Runtime) compile(ctx context.Context, dir string, bin []byte) (*program, error) {
	initWazero()
	cache, err := wazero.NewCompilationCacheWithDir(dir)
	if err != nil {
		return nil, err
	}
	rt := wazero.NewRuntimeWithConfig(ctx, wazero.NewRuntimeConfig().WithCompilationCache(cache))
	p := &program{runtime: rt, cache: cache}
	if _, err := wasi_snapshot_preview1.Instantiate(ctx, rt); err != nil {
		return nil, errors.Join(err, p.close())
	}
	p.module, err = rt.CompileModule(experimental.WithCompilationWorkers(ctx, r.cfg.CompileWorkers), bin)
	if err != nil {
		return nil, errors.Join(err, p.close())
	}
	return p, nil
}

// codeFiles returns the files with machine code in dir. wazero writes one file for each module, in a directory for its
// version. It does not tell whether it compiled a module or read the file, but a new file shows it.
func codeFiles(dir string) []string {
	files, _ := filepath.Glob(filepath.Join(dir, "*", "*")) // fails only for a malformed pattern
	return slices.DeleteFunc(files, func(f string) bool { return filepath.Ext(f) == ".tmp" })
}
