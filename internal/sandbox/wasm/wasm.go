// Package wasm runs functions that are WASI (preview 1) modules, in wazero. noded uses this package through the
// interfaces of package sandbox. There are two kinds of modules:
//   - A command exports _start. Every call gets a new instance. It fails if its exit code is not 0.
//   - A reactor exports _initialize and "handle" () -> i32. Each sandbox has one instance. A call fails if handle does
//     not return 0.
//
// Both read the payload from standard input until its end, and write the result to standard output. After a failure,
// this output is the error document, or its message. Standard error is the log. Inputs are read-only files in
// /inputs. Gateways call Validate, so that a module that cannot run is not deployed.
//
// To prepare a module means to compile it. The machine code is kept in a directory under Config.Dir for each digest,
// also after this process exits. So one version of wazero compiles each artifact only once.
//
// Modules run in this process. addChecks gives each the code that lets it be stopped, in loops and in recursion, and
// that lets garbage collections proceed. Only what the node does for a module cannot be stopped, like reading from a
// disk that hangs. Such a module is abandoned (see Abandoned).
//
// Sizes are in bytes unless a name says otherwise. A Runtime is safe for concurrent use. For a sandbox see package
// sandbox.
package wasm

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox"
	"github.com/rubato-faas/rubato/internal/sandbox/internal/stage"
)

// Config sets where compiled code is kept, and how much of it.
type Config struct {
	// Dir is the node's directory for this runtime. Compiled code is in code/ and is kept. The inputs of sandboxes are
	// in run/, which New empties.
	Dir string
	// Log receives what no caller sees: guests that could not be stopped, and errors while cleaning up.
	Log *slog.Logger
	// MaxIdle is how many compiled functions without a sandbox stay in memory (default 16).
	// A start from memory takes milliseconds. From disk it takes 50-100 ms more for a Go guest.
	// Each one needs about 10 MB.
	MaxIdle int
	// MaxKept limits the functions whose machine code stays on disk when the runtime starts (default 64).
	// The last used ones stay.
	MaxKept int
	// CompileWorkers is how many threads one compilation may use (default 2). More of them are faster,
	// but take cores from running functions.
	CompileWorkers int
	// Env has variables for all sandboxes, as NAME=VALUE. A function can replace them.
	Env []string
}

// DefaultConfig returns the values for production. Dir and Log have no default.
func DefaultConfig() Config { return Config{MaxIdle: 16, MaxKept: 64, CompileWorkers: 2} }

// Validate reports all errors.
func (c Config) Validate() error {
	var v api.Validator
	v.Require(c.Dir != "", "no directory")
	v.Require(c.Log != nil, "no logger")
	v.Require(c.MaxIdle >= 0, "%d idle functions: want at least 0", c.MaxIdle)
	v.Require(c.MaxKept >= 0, "code of %d functions kept: want at least 0", c.MaxKept)
	v.Require(c.CompileWorkers >= 1, "%d compile workers: want at least 1", c.CompileWorkers)
	return v.Err()
}

// Runtime makes WASM sandboxes.
type Runtime struct {
	cfg       Config
	compiles  atomic.Int64
	abandoned atomic.Int64
	serial    atomic.Uint64 // numbers the sandboxes' directories
	trash     stage.Trash

	mu     sync.Mutex
	closed bool
	codes  map[string]*code // by digest; Forget removes them
	idle   []*program       // in memory without a sandbox, longest idle first, at most cfg.MaxIdle
}

var _ sandbox.Runtime = (*Runtime)(nil)

// New returns a runtime that uses the directory cfg.Dir, with the code that earlier runtimes left there, up to
// cfg.MaxKept.
func New(cfg Config) (*Runtime, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("wasm new: %w", err)
	}
	abs, err := filepath.Abs(cfg.Dir)
	if err != nil {
		return nil, fmt.Errorf("wasm new: %w", err)
	}
	cfg.Dir = abs
	r := &Runtime{cfg: cfg, trash: stage.Trash{Log: cfg.Log}, codes: make(map[string]*code)}
	err = errors.Join(
		os.RemoveAll(r.runDir()), os.MkdirAll(r.runDir(), 0o755), os.MkdirAll(r.codeDir(""), 0o700), r.trimCode())
	if err != nil {
		return nil, fmt.Errorf("wasm new: %w", err)
	}
	return r, nil
}

// trimCode removes the least recently used code. A node that starts knows no artifacts, so Forget would never be
// called for it.
func (r *Runtime) trimCode() error {
	found, err := os.ReadDir(r.codeDir(""))
	if err != nil {
		return err
	}
	loaded := make(map[string]time.Time, len(found))
	for _, d := range found {
		info, err := d.Info()
		if err != nil {
			return err
		}
		loaded[d.Name()] = info.ModTime()
	}
	slices.SortFunc(found, func(a, b os.DirEntry) int { return loaded[b.Name()].Compare(loaded[a.Name()]) })
	for _, d := range found[min(r.cfg.MaxKept, len(found)):] {
		if err := os.RemoveAll(r.codeDir(d.Name())); err != nil {
			return err
		}
	}
	return nil
}

func (r *Runtime) runDir() string               { return filepath.Join(r.cfg.Dir, "run") }
func (r *Runtime) codeDir(digest string) string { return filepath.Join(r.cfg.Dir, "code", digest) }

// Prepare compiles the artifact, unless its machine code is in memory or on disk.
func (r *Runtime) Prepare(ctx context.Context, fn *api.Function, artifact string) error {
	p, err := r.acquire(ctx, fn, artifact)
	if err != nil {
		return fmt.Errorf("wasm prepare %s: %w", fn.Key(), err)
	}
	r.release(p)
	return nil
}

// Start starts a sandbox. A reactor is instantiated and initialised here. For a command, only the code is loaded, since
// each call gets its own instance.
func (r *Runtime) Start(ctx context.Context, fn *api.Function, artifact string,
	out sandbox.Output) (sandbox.Sandbox, error) {
	p, err := r.acquire(ctx, fn, artifact)
	if err != nil {
		return nil, fmt.Errorf("wasm start %s: %w", fn.Key(), err)
	}
	b, err := newBox(r, p, fn)
	if err != nil {
		r.release(p)
		return nil, fmt.Errorf("wasm start %s: %w", fn.Key(), err)
	}
	if err := b.start(ctx, out); err != nil {
		return nil, fmt.Errorf("the function did not start: %w", errors.Join(err, b.Close()))
	}
	return b, nil
}

// Forget drops the machine code of digest: from disk at once, and from memory when no sandbox runs it any more.
func (r *Runtime) Forget(digest string) {
	if stage.CheckDigest(digest) != nil {
		return
	}
	r.mu.Lock()
	drop := r.forgetLocked(digest)
	r.mu.Unlock()
	r.drop(drop)
	r.trash.Put(r.codeDir(digest))
}

// Isolation returns "wasm".
func (r *Runtime) Isolation() string { return "wasm" }

// Compiles counts compiled artifacts. Those whose code was on disk do not count.
func (r *Runtime) Compiles() int64 { return r.compiles.Load() }

// Abandoned is the number of guests that still run although their sandboxes were closed.
func (r *Runtime) Abandoned() int64 { return r.abandoned.Load() }

// Close drops all code from memory, but not from disk. Code that an abandoned guest runs is dropped when the guest
// exits.
func (r *Runtime) Close() error {
	r.mu.Lock()
	r.closed = true
	var drop []*program
	for digest := range r.codes {
		drop = append(drop, r.forgetLocked(digest)...)
	}
	r.mu.Unlock()
	r.drop(drop)
	r.trash.Wait()
	return nil
}
