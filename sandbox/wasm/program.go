package wasm

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/tetratelabs/wazero"
	wasmapi "github.com/tetratelabs/wazero/api"
	"github.com/tetratelabs/wazero/experimental"
	"github.com/tetratelabs/wazero/imports/wasi_snapshot_preview1"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/sandbox"
	"github.com/rubato-faas/rubato/sandbox/internal/stage"
)

// A WASM page has 64 KiB. No module can address more than maxMemoryMB, whatever its function asks for.
const pagesPerMB, maxMemoryMB = 16, 4096

// handleExport is the function of a reactor that answers calls.
const handleExport = "handle"

// code has all programs of one digest.
type code struct {
	// loading holds a token while a program of this digest is loaded, so that no two compile at the same time.
	// It is a channel, so that a wait for it can end with a context.
	loading chan struct{}
	// programs has the programs by their memory limit in pages; nearly always there is one. Guarded by Runtime.mu.
	programs map[uint32]*program
	// forgotten: drop a program when no sandbox uses it any more. Guarded by Runtime.mu.
	forgotten bool
}

// program is compiled code in memory, with the wazero runtime that enforces its memory limit. Only refs changes.
type program struct {
	code    *code
	pages   uint32
	runtime wazero.Runtime
	cache   wazero.CompilationCache
	module  wazero.CompiledModule
	reactor bool
	refs    int // number of users: sandboxes, abandoned guests and calls of acquire; guarded by Runtime.mu
}

// acquire finds or loads the program of fn, and counts one more user. The caller must release it.
func (r *Runtime) acquire(ctx context.Context, fn *api.Function, artifact string) (*program, error) {
	if err := stage.CheckDigest(fn.Artifact); err != nil {
		return nil, err
	}
	pages := uint32(min(fn.MemoryMB, maxMemoryMB)) * pagesPerMB
	c, p, err := r.lookup(fn.Artifact, pages)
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
	if p := r.use(c, pages); p != nil {
		return p, nil
	}
	// The compilation continues if the first caller gives up, since others wait for it.
	p, err = r.load(context.WithoutCancel(ctx), fn.Artifact, pages, artifact)
	if err != nil {
		return nil, err
	}
	p.code, p.refs = c, 1
	r.mu.Lock()
	c.programs[pages] = p
	r.mu.Unlock()
	return p, nil
}

// lookup returns the code of a digest. If its program is in memory, it returns that too, with one more user.
func (r *Runtime) lookup(digest string, pages uint32) (*code, *program, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return nil, nil, fmt.Errorf("%w: runtime is closed", api.ErrUnavailable)
	}
	c := r.codes[digest]
	if c == nil {
		c = &code{loading: make(chan struct{}, 1), programs: make(map[uint32]*program)}
		r.codes[digest] = c
	}
	return c, r.useLocked(c, pages), nil
}

func (r *Runtime) use(c *code, pages uint32) *program {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.useLocked(c, pages)
}

func (r *Runtime) useLocked(c *code, pages uint32) *program {
	p := c.programs[pages]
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
			delete(r.idle[0].code.programs, r.idle[0].pages)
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

// load reads, compiles (or finds compiled) and checks the artifact.
func (r *Runtime) load(ctx context.Context, digest string, pages uint32, artifact string) (*program, error) {
	bin, err := os.ReadFile(artifact)
	if err != nil {
		return nil, err
	}
	if bin, err = addChecks(bin); err != nil {
		return nil, err
	}
	dir := r.codeDir(digest)
	before := codeFiles(dir)
	p, err := r.compile(ctx, dir, pages, bin)
	if err != nil && len(before) > 0 {
		// wazero refuses damaged code, and does not compile it again.
		r.cfg.Log.Warn("cannot use compiled wasm code; compiling again", "digest", digest, "err", err)
		if err := os.RemoveAll(dir); err != nil {
			return nil, err
		}
		before = nil
		p, err = r.compile(ctx, dir, pages, bin)
	}
	if errors.As(err, new(syscall.Errno)) { // the disk is full, for example: not the module's fault
		return nil, err
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", api.ErrInvalid, err)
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
	if p.reactor, err = isReactor(p.module); err != nil {
		return nil, errors.Join(err, p.close())
	}
	return p, nil
}

func (r *Runtime) compile(ctx context.Context, dir string, pages uint32, bin []byte) (*program, error) {
	cache, err := wazero.NewCompilationCacheWithDir(dir)
	if err != nil {
		return nil, err
	}
	rt := wazero.NewRuntimeWithConfig(ctx, wazero.NewRuntimeConfig().
		WithCompilationCache(cache).WithMemoryLimitPages(pages))
	p := &program{pages: pages, runtime: rt, cache: cache}
	if _, err := wasi_snapshot_preview1.Instantiate(ctx, rt); err != nil {
		return nil, errors.Join(err, p.close())
	}
	p.module, err = rt.CompileModule(experimental.WithCompilationWorkers(ctx, r.cfg.CompileWorkers), bin)
	if err != nil {
		return nil, errors.Join(err, p.close())
	}
	return p, nil
}

// codeFiles returns the files with machine code in dir. wazero writes one file for each module,
// in a folder for its version. It does not tell whether it compiled a module or read the file, but a new file shows
// it.
func codeFiles(dir string) []string {
	files, _ := filepath.Glob(filepath.Join(dir, "*", "*")) // fails only for a malformed pattern
	return slices.DeleteFunc(files, func(f string) bool { return filepath.Ext(f) == ".tmp" })
}

// isReactor tells the kind of a module by its exports.
func isReactor(m wazero.CompiledModule) (bool, error) {
	exports := m.ExportedFunctions()
	if h, ok := exports[handleExport]; ok && exports["_initialize"] != nil {
		if len(h.ParamTypes()) != 0 || !slices.Equal(h.ResultTypes(), []wasmapi.ValueType{wasmapi.ValueTypeI32}) {
			return false, fmt.Errorf("%w: %s is not () -> i32", api.ErrInvalid, handleExport)
		}
		return true, nil
	}
	if exports["_start"] != nil {
		return false, nil
	}
	return false, fmt.Errorf("%w: module exports neither _start nor _initialize and %s", api.ErrInvalid, handleExport)
}
