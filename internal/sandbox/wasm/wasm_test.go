package wasm_test

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox"
	"github.com/rubato-faas/rubato/internal/sandbox/sandboxtest"
	"github.com/rubato-faas/rubato/internal/sandbox/wasm"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// newRuntime makes a runtime over dir.
func newRuntime(t testing.TB, dir string) *wasm.Runtime {
	t.Helper()
	cfg := wasm.DefaultConfig()
	cfg.Dir, cfg.Log = dir, slog.New(slog.DiscardHandler)
	r, err := wasm.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestConformanceReactor(t *testing.T) { conformance(t, built.reactor) }

func TestConformanceCommand(t *testing.T) { conformance(t, built.command) }

// keptOpen is a runtime that outlives a test.
type keptOpen struct{ sandbox.Runtime }

func (keptOpen) Close() error { return nil }

// conformance omits Forget, which TestForgetSparesSandboxes covers with a small module.
func conformance(t *testing.T, artifact string) {
	t.Parallel()
	fn := sandboxtest.Function(t, api.RuntimeWasm, artifact)
	sandboxtest.Run(t, func(*testing.T) sandboxtest.Env {
		return sandboxtest.Env{Runtime: keptOpen{shared}, Function: fn, Artifact: artifact}
	}, sandboxtest.Forget, sandboxtest.CPUTime)
}

// closeRuntime closes r now; nothing may be left running.
func closeRuntime(t testing.TB, r *wasm.Runtime) {
	t.Helper()
	if err := r.Close(); err != nil {
		t.Error(err)
	}
}

func prepare(t testing.TB, r *wasm.Runtime, fn *api.Function, artifact string) {
	t.Helper()
	if err := r.Prepare(t.Context(), fn, artifact); err != nil {
		t.Fatal(err)
	}
}

func TestNothingIsCompiledTwice(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	artifact := writeModule(t, fibReactor(1))
	fn := sandboxtest.Function(t, api.RuntimeWasm, artifact)
	r := newRuntime(t, dir)
	errs := make(chan error)
	for i := range 8 {
		other := *fn
		other.MemoryMB += i % 2 // another limit needs no other code
		go func() { errs <- r.Prepare(t.Context(), &other, artifact) }()
	}
	for range 8 {
		if err := <-errs; err != nil {
			t.Error(err)
		}
	}
	if n := r.Compiles(); n != 1 {
		t.Errorf("8 at once: compiled %d times", n)
	}
	closeRuntime(t, r)
	if err := r.Prepare(t.Context(), fn, artifact); !errors.Is(err, api.ErrUnavailable) {
		t.Errorf("prepare after close: %v", err)
	}

	r = newRuntime(t, dir)
	defer closeRuntime(t, r)
	prepare(t, r, fn, artifact)
	if n := r.Compiles(); n != 0 {
		t.Errorf("after a restart: compiled %d times", n)
	}
	r.Forget(fn.Artifact)
	if _, err := os.Stat(filepath.Join(dir, "code", fn.Artifact)); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("forgotten code on disk: %v", err)
	}
	prepare(t, r, fn, artifact)
	if n := r.Compiles(); n != 1 {
		t.Errorf("after forgetting: compiled %d times", n)
	}
}

func TestForgetSparesSandboxes(t *testing.T) {
	t.Parallel()
	artifact := writeModule(t, fibReactor(1))
	r := newRuntime(t, t.TempDir())
	defer closeRuntime(t, r)
	old := start(t, r, artifact)
	r.Forget(sandboxtest.Function(t, api.RuntimeWasm, artifact).Artifact)
	for _, s := range []sandbox.Sandbox{old, start(t, r, artifact), old} {
		if res, err := s.Invoke(t.Context(), &sandbox.Call{}); err != nil || res.FunctionError != nil {
			t.Errorf("invoke: %+v, %v", res, err)
		}
	}
	if n := r.Compiles(); n != 2 {
		t.Errorf("compiled %d times, want 2", n)
	}
}

func TestIdleCodeLeavesMemoryNotDisk(t *testing.T) {
	t.Parallel()
	cfg := wasm.DefaultConfig()
	cfg.Dir, cfg.Log, cfg.MaxIdle = t.TempDir(), slog.New(slog.DiscardHandler), 0
	r, err := wasm.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer closeRuntime(t, r)
	artifact := writeModule(t, fibReactor(1))
	fn := sandboxtest.Function(t, api.RuntimeWasm, artifact)
	for range 3 {
		prepare(t, r, fn, artifact)
	}
	if n := r.Compiles(); n != 1 {
		t.Errorf("compiled %d times", n)
	}
}

// A new version compiles again, and must not leave the old code on the disk.
func TestOldCodeGoes(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	artifact := writeModule(t, fibReactor(1))
	fn := sandboxtest.Function(t, api.RuntimeWasm, artifact)
	old := filepath.Join(dir, "code", fn.Artifact, "wazero-old", "code")
	if err := errors.Join(os.MkdirAll(filepath.Dir(old), 0o700), os.WriteFile(old, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	r := newRuntime(t, dir)
	defer closeRuntime(t, r)
	prepare(t, r, fn, artifact)
	if _, err := os.Stat(old); !errors.Is(err, os.ErrNotExist) || r.Compiles() != 1 {
		t.Errorf("old code: %v; compiled %d times", err, r.Compiles())
	}
}

func TestDamagedCodeIsCompiledAgain(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	artifact := writeModule(t, fibReactor(1))
	fn := sandboxtest.Function(t, api.RuntimeWasm, artifact)
	r := newRuntime(t, dir)
	prepare(t, r, fn, artifact)
	closeRuntime(t, r)
	files, err := filepath.Glob(filepath.Join(dir, "code", fn.Artifact, "*", "*"))
	if err != nil || len(files) != 1 {
		t.Fatalf("compiled code: %v, %v", files, err)
	}
	if err := os.Truncate(files[0], 20); err != nil {
		t.Fatal(err)
	}
	r = newRuntime(t, dir)
	defer closeRuntime(t, r)
	prepare(t, r, fn, artifact)
	if n := r.Compiles(); n != 1 {
		t.Errorf("compiled %d times", n)
	}
}

// A garbage collection stops all goroutines for a moment. If it had to wait for a module, so would the whole node.
// It is not parallel, since it keeps the garbage collector running.
func TestEndlessModulesStop(t *testing.T) {
	for name, module := range map[string][]byte{
		"loop": reactor(forever(), same), "loop that fills memory": reactor(forever(fill...), same),
		"recursion": reactor(fib(46, call)), "recursion by a table": reactor(fib(46, callRow)), // for ten seconds and more
		"loop before the start": endlessStart(),
	} {
		t.Run(name, func(t *testing.T) {
			r := newRuntime(t, t.TempDir())
			defer closeRuntime(t, r)
			artifact := writeModule(t, module)
			fn := sandboxtest.Function(t, api.RuntimeWasm, artifact)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			ended := make(chan error, 1)
			go func() {
				s, err := r.Start(ctx, fn, artifact, nil)
				if err == nil {
					_, err = s.Invoke(ctx, &sandbox.Call{})
					err = errors.Join(err, s.Close())
				}
				ended <- err
			}()
			for end := time.Now().Add(200 * time.Millisecond); time.Now().Before(end); {
				runtime.GC()
			}
			select {
			case err := <-ended:
				t.Errorf("it ended before it was told to: %v", err)
			default:
				cancel()
				if err := <-ended; !errors.Is(err, api.ErrCanceled) {
					t.Error(err)
				}
			}
			polltest.Until(t, "no abandoned guest runs", func() bool { return r.Abandoned() == 0 })
		})
	}
}

func TestEndlessRecursionIsNamed(t *testing.T) {
	t.Parallel()
	r := newRuntime(t, t.TempDir())
	defer closeRuntime(t, r)
	deeper := slices.Concat(same, call, []byte{0x41, 1, 0x6a}) // helper(n) + 1
	s := start(t, r, writeModule(t, reactor(slices.Concat([]byte{0x41, 0}, call, []byte{0x1a}), deeper)))
	_, err := s.Invoke(t.Context(), &sandbox.Call{})
	if !errors.Is(err, sandbox.ErrCrashed) || !strings.Contains(err.Error(), "stack overflow") {
		t.Error(err)
	}
}

// A module that waits for the node's disk cannot be stopped. The caller must not wait for it, and what the guest uses
// must not be freed before it ends. A pipe without a writer stands for such a disk. It is not parallel, because
// its runtime has the same directory as shared.
func TestGuestThatCannotStopIsLeftBehind(t *testing.T) {
	pipe := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	r := newRuntime(t, built.codeDir)
	s := start(t, r, built.reactor)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := make(chan error, 1)
	go func() {
		_, err := s.Invoke(ctx, &sandbox.Call{Payload: []byte(`"read"`), Inputs: []sandbox.Input{{Name: "a", Path: pipe}}})
		ended <- err
	}()
	disk, err := os.OpenFile(pipe, os.O_WRONLY, 0) // when the guest has opened it, too
	if err != nil {
		t.Fatal(err)
	}
	cancel()
	if err := <-ended; !errors.Is(err, api.ErrCanceled) {
		t.Errorf("invoke: %v", err)
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
	closeRuntime(t, r)
	if n := r.Abandoned(); n != 1 {
		t.Errorf("%d abandoned, want 1: invoke and close waited for the guest", n)
	}
	if err := disk.Close(); err != nil {
		t.Error(err)
	}
	polltest.Until(t, "no abandoned guest runs", func() bool { return r.Abandoned() == 0 })
}

// Each call of a command has an environment of its own, so the trace of the call can be there.
func TestCommandGetsTrace(t *testing.T) {
	t.Parallel()
	s := start(t, shared, built.command)
	for _, trace := range []string{"00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01", ""} {
		res, err := s.Invoke(t.Context(), &sandbox.Call{Payload: []byte(`"env:TRACEPARENT"`), Trace: trace})
		if err != nil || string(res.Payload) != `"`+trace+`"` {
			t.Errorf("trace %q: the function has %+v, %v", trace, res, err)
		}
	}
}

func TestInputsAreReadOnly(t *testing.T) {
	t.Parallel()
	s := start(t, shared, built.reactor)
	for _, name := range []string{"new", "a", "../up"} {
		in := sandbox.Input{Name: "a", Path: writeModule(t, lonely())}
		res, err := s.Invoke(t.Context(), &sandbox.Call{Payload: []byte(`"write:` + name + `"`), Inputs: []sandbox.Input{in}})
		if err != nil || res.FunctionError == nil {
			t.Errorf("writing %s: %+v, %v", name, res, err)
		}
	}
}

func TestOutputOfTheStartIsHeard(t *testing.T) {
	t.Parallel()
	r, fn := shared, sandboxtest.Function(t, api.RuntimeWasm, built.reactor)
	prepare(t, r, fn, built.reactor)
	const said = "to stderr\nto stdout\n"
	for end, want := range map[string]error{"well": nil, "fail": sandbox.ErrCrashed, "hang": api.ErrDeadline} {
		fn.Env = map[string]string{"GUEST_INIT": end}
		budget := time.Minute
		if end == "hang" {
			budget = 100 * time.Millisecond
		}
		var heard string
		var s sandbox.Sandbox
		var err error
		for ; heard != said && budget <= time.Minute; budget *= 2 { // until it is enough to begin
			heard = ""
			ctx, cancel := context.WithTimeout(t.Context(), budget)
			s, err = r.Start(ctx, fn, built.reactor, func(b []byte) { heard += string(b) })
			cancel()
		}
		if !errors.Is(err, want) || heard != said {
			t.Errorf("%s: %v, heard %q", end, err, heard)
		}
		if err != nil {
			continue
		}
		var log strings.Builder
		res, err := s.Invoke(t.Context(), &sandbox.Call{Payload: []byte(`"echo:1"`), Log: &log})
		if err != nil || string(res.Payload) != `"echo:1"` || log.Len() != 0 {
			t.Errorf("a call after it: %+v, %v", res, err)
		}
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	}
}

// A node that starts knows of no artifacts, so code of former functions would stay for ever.
func TestCodeOfFormerFunctionsGoes(t *testing.T) {
	t.Parallel()
	cfg := wasm.DefaultConfig()
	cfg.Dir, cfg.Log, cfg.MaxKept = t.TempDir(), slog.New(slog.DiscardHandler), 2
	now := time.Now()
	for i, name := range []string{"c", "a", "d", "b"} {
		dir := filepath.Join(cfg.Dir, "code", name)
		if err := errors.Join(
			os.MkdirAll(dir, 0o700), os.Chtimes(dir, now, now.Add(time.Duration(i)*time.Hour)),
		); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := wasm.New(cfg); err != nil {
		t.Fatal(err)
	}
	left, err := os.ReadDir(filepath.Join(cfg.Dir, "code"))
	if err != nil || len(left) != 2 || left[0].Name() != "b" || left[1].Name() != "d" {
		t.Errorf("%v, %v; want what was loaded last", left, err)
	}
}

func TestConfigNamesEveryFault(t *testing.T) {
	t.Parallel()
	err := wasm.Config{}.Validate()
	for _, want := range []string{"directory", "logger", "compile workers"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("no word of %q in: %v", want, err)
		}
	}
}

// start brings up a sandbox that ends with the test.
func start(t testing.TB, r *wasm.Runtime, artifact string) sandbox.Sandbox {
	t.Helper()
	s, err := r.Start(t.Context(), sandboxtest.Function(t, api.RuntimeWasm, artifact), artifact, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

// buildNoop builds the example that does nothing; only benchmarks need it.
func buildNoop(b *testing.B) string {
	b.Helper()
	file, err := sandboxtest.Build(
		b.TempDir(), "github.com/rubato-faas/rubato/examples/functions/cmd/noop", sandboxtest.Reactor,
	)
	if err != nil {
		b.Fatal(err)
	}
	return file
}

// BenchmarkCall is a warm call of a reactor that does nothing: budget 10 us.
func BenchmarkCall(b *testing.B) {
	r := newRuntime(b, built.codeDir)
	b.Cleanup(func() { closeRuntime(b, r) })
	s := start(b, r, buildNoop(b))
	ctx, cancel := context.WithCancel(b.Context())
	defer cancel()
	c := &sandbox.Call{ID: "1", Payload: []byte("{}")}
	b.ReportAllocs()
	for b.Loop() {
		if _, err := s.Invoke(ctx, c); err != nil {
			b.Fatal(err)
		}
	}
}

// BenchmarkStart is a start of a prepared reactor, by where its code is.
func BenchmarkStart(b *testing.B) {
	noop := buildNoop(b)
	for _, where := range []struct {
		name string
		idle int
	}{{"memory", 1}, {"disk", 0}} {
		b.Run(where.name, func(b *testing.B) {
			cfg := wasm.DefaultConfig()
			cfg.Dir, cfg.Log, cfg.MaxIdle = built.codeDir, slog.New(slog.DiscardHandler), where.idle
			r, err := wasm.New(cfg)
			if err != nil {
				b.Fatal(err)
			}
			defer closeRuntime(b, r)
			fn := sandboxtest.Function(b, api.RuntimeWasm, noop)
			prepare(b, r, fn, noop)
			for b.Loop() {
				s, err := r.Start(b.Context(), fn, noop, nil)
				if err != nil {
					b.Fatal(err)
				}
				if err := s.Close(); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
