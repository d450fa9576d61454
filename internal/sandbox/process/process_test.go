package process_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/examples/inputs"
	"github.com/rubato-faas/rubato/internal/sandbox"
	"github.com/rubato-faas/rubato/internal/sandbox/process"
	"github.com/rubato-faas/rubato/internal/sandbox/sandboxtest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// newRuntime makes a runtime whose configuration change may alter.
func newRuntime(t testing.TB, change func(*process.Config)) *process.Runtime {
	t.Helper()
	cfg := process.DefaultConfig()
	cfg.Dir, cfg.Log = t.TempDir(), slog.New(slog.DiscardHandler)
	if change != nil {
		change(&cfg)
	}
	r, err := process.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := r.Close(); err != nil {
			t.Error(err)
		}
	})
	return r
}

func TestConformance(t *testing.T) { conform(t, false, "") }

func TestConformanceWhenIsolated(t *testing.T) {
	t.Parallel()
	needs(t, api.IsolationNamespaces)
	t.Run("with a network", func(t *testing.T) { conform(t, true, "") })
	t.Run("without", func(t *testing.T) { conform(t, true, api.NetworkNone) })
}

func conform(t *testing.T, isolated bool, network string) {
	t.Parallel()
	sandboxtest.Run(t, func(t *testing.T) sandboxtest.Env {
		fn := sandboxtest.Function(t, api.RuntimeProcess, built.guest)
		fn.Isolated, fn.Network = isolated, network
		return sandboxtest.Env{Runtime: newRuntime(t, nil), Function: fn, Artifact: built.guest}
	})
}

// script is a runtime and a function whose artifact is a shell script.
func script(t *testing.T, body string, change func(*process.Config)) (*process.Runtime, *api.Function, string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "script")
	if err := os.WriteFile(file, []byte("#!/bin/sh\n"+body+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	r, fn := newRuntime(t, change), sandboxtest.Function(t, api.RuntimeProcess, file)
	if err := r.Prepare(t.Context(), fn, file); err != nil { // so that a short deadline cannot expire before the start
		t.Fatal(err)
	}
	return r, fn, file
}

func TestStartThatDiesNamesTheReason(t *testing.T) {
	t.Parallel()
	r, fn, file := script(t, "echo no such library >&2; exit 7", nil)
	_, err := r.Start(t.Context(), fn, file, nil)
	if !errors.Is(err, sandbox.ErrCrashed) || !strings.Contains(err.Error(), "exit status 7") ||
		!strings.Contains(err.Error(), "no such library") {
		t.Fatalf("start: %v", err)
	}
}

func TestStartThatReportsAnErrorNamesIt(t *testing.T) {
	t.Parallel()
	r := newRuntime(t, nil)
	fn := sandboxtest.Function(t, api.RuntimeProcess, built.guest)
	fn.Env = map[string]string{"GUEST_INIT": "fail"}
	_, err := r.Start(t.Context(), fn, built.guest, nil)
	if !errors.Is(err, sandbox.ErrCrashed) || !strings.Contains(err.Error(), "no database") {
		t.Fatalf("start: %v", err)
	}
}

func TestStartThatHangsIsBounded(t *testing.T) {
	t.Parallel()
	r, fn, file := script(t, "sleep 1000", nil)
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if _, err := r.Start(ctx, fn, file, nil); !errors.Is(err, api.ErrDeadline) {
		t.Fatalf("start: %v", err)
	}
}

// TestChildrenDieWithTheSandbox: what a function leaves running would go on at the cost of the next. Nor does it
// stay in the table of processes, where orphans come to this program, as they do in a container. That is a
// setting of the whole process, so this test is not parallel.
func TestChildrenDieWithTheSandbox(t *testing.T) {
	if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil {
		t.Fatal(err)
	}
	// nolint:errcheck // it ends with the program, too
	t.Cleanup(func() { unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 0, 0, 0, 0) })
	pidFile := filepath.Join(t.TempDir(), "pid")
	r, fn, file := script(t, "sleep 1000 & echo $! >"+pidFile+"; exit 1", nil)
	if _, err := r.Start(t.Context(), fn, file, nil); !errors.Is(err, sandbox.ErrCrashed) {
		t.Fatalf("start: %v", err)
	}
	b, err := os.ReadFile(pidFile)
	if err != nil {
		t.Fatal(err)
	}
	polltest.Until(t, "the child is gone", func() bool {
		_, err := os.Stat("/proc/" + strings.TrimSpace(string(b)))
		return errors.Is(err, os.ErrNotExist)
	})
}

// A process that died while it was idle has not seen the next call: another sandbox can take it.
func TestDeadSandboxTakesNoCall(t *testing.T) {
	t.Parallel()
	s := start(t, built.guest, map[string]string{"MARK": t.Name()})
	files, err := filepath.Glob("/proc/[0-9]*/environ")
	if err != nil {
		t.Fatal(err)
	}
	killed := 0
	for _, f := range files {
		if env, err := os.ReadFile(f); err != nil || !bytes.Contains(env, []byte("MARK="+t.Name())) {
			continue
		}
		pid, err := strconv.Atoi(filepath.Base(filepath.Dir(f)))
		if err != nil {
			t.Fatal(err)
		}
		if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
		killed++
		polltest.Until(t, "the directory is removed", func() bool {
			_, err := os.Stat(filepath.Dir(f))
			return errors.Is(err, os.ErrNotExist)
		})
	}
	_, err = s.Invoke(t.Context(), &sandbox.Call{ID: "1", Payload: []byte(`"echo:1"`), Deadline: time.Now().Add(time.Minute)})
	if killed != 1 || !errors.Is(err, sandbox.ErrNotDelivered) || !errors.Is(err, sandbox.ErrCrashed) {
		t.Errorf("%d processes killed; %v", killed, err)
	}
}

// What a killed node's functions have left running ends when the next node begins, also if they gave it another HOME.
func TestLeftoversEnd(t *testing.T) {
	t.Parallel()
	cfg := process.DefaultConfig()
	cfg.Dir, cfg.Log = t.TempDir(), slog.New(slog.DiscardHandler)
	r := newRuntime(t, func(c *process.Config) { c.Dir = cfg.Dir })
	fn := sandboxtest.Function(t, api.RuntimeProcess, built.guest)
	fn.Isolation = api.IsolationProcess
	s := started(t, r, fn, built.guest)
	res, err := do(t, s, `"env:RUBATO_INPUTS"`)
	if err = errors.Join(err, s.Close()); err != nil {
		t.Fatal(err)
	}
	left := exec.CommandContext(t.Context(), "sleep", "1000")
	left.Env = []string{"HOME=/", "RUBATO_INPUTS=" + strings.Trim(string(res.Payload), `"`)}
	if err := left.Start(); err != nil {
		t.Fatal(err)
	}
	if _, err := process.New(cfg); err != nil {
		t.Error(err)
	}
	if err := left.Wait(); err == nil || !strings.Contains(err.Error(), "killed") || t.Context().Err() != nil {
		t.Errorf("it ended by itself: %v", err)
	}
}

func TestEnvironmentIsTheFunctionsOwn(t *testing.T) {
	t.Setenv("SECRET_OF_THE_NODE", "x")
	s := start(t, built.guest, map[string]string{
		"COLOUR": "blue", "AWS_LAMBDA_FUNCTION_NAME": "another", "PATH": "/opt/bin:/bin", "PYTHONUNBUFFERED": "",
	})
	for name, want := range map[string]string{
		"COLOUR": "blue", "SECRET_OF_THE_NODE": "", "AWS_LAMBDA_FUNCTION_NAME": "guest",
		"AWS_LAMBDA_FUNCTION_VERSION": "1", "AWS_LAMBDA_FUNCTION_MEMORY_SIZE": "128",
		"PATH": "/opt/bin:/bin", "LANG": "C.UTF-8", "PYTHONUNBUFFERED": "", "AWS_LAMBDA_INITIALIZATION_TYPE": "on-demand",
	} {
		res, err := s.Invoke(t.Context(), &sandbox.Call{ID: name, Payload: []byte(`"env:` + name + `"`)})
		if err != nil || string(res.Payload) != `"`+want+`"` {
			t.Errorf("%s: %+v, %v; want %q", name, res, err, want)
		}
	}
}

// Clients of AWS fail without a region. One variable gives it to those that read the other, too.
func TestEveryFunctionHasARegion(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		env                 map[string]string
		region, otherRegion string
	}{
		{nil, "us-east-1", "us-east-1"},
		{map[string]string{"AWS_DEFAULT_REGION": "eu-west-1"}, "eu-west-1", "eu-west-1"},
		{map[string]string{"AWS_REGION": "eu-west-1"}, "eu-west-1", "eu-west-1"},
		{map[string]string{"AWS_REGION": "a", "AWS_DEFAULT_REGION": "b"}, "a", "b"},
	} {
		s := start(t, built.guest, c.env)
		for name, want := range map[string]string{"AWS_REGION": c.region, "AWS_DEFAULT_REGION": c.otherRegion} {
			if res, err := do(t, s, `"env:`+name+`"`); err != nil || string(res.Payload) != `"`+want+`"` {
				t.Errorf("with %v, %s is %s, %v; want %s", c.env, name, res.Payload, err, want)
			}
		}
	}
}

// What a function can set in vain is refused when it is deployed, and nothing else is.
func TestReservedEnvironmentIsRefused(t *testing.T) {
	t.Parallel()
	names := []string{
		"PATH", "LANG", "PYTHONUNBUFFERED", "LD_LIBRARY_PATH", "HOME", "TMPDIR", "LAMBDA_TASK_ROOT", "_HANDLER",
		"AWS_LAMBDA_RUNTIME_API", "AWS_LAMBDA_FUNCTION_NAME", "AWS_LAMBDA_FUNCTION_VERSION",
		"AWS_LAMBDA_FUNCTION_MEMORY_SIZE", "RUBATO_INPUTS",
	}
	env := map[string]string{}
	for _, n := range names {
		env[n] = "mine"
	}
	s := start(t, built.guest, env)
	for _, n := range names {
		res, err := s.Invoke(t.Context(), &sandbox.Call{ID: n, Payload: []byte(`"env:` + n + `"`)})
		if err != nil {
			t.Fatal(err)
		}
		rejected := api.CheckReservedEnv(api.RuntimeProcess, map[string]string{n: "mine"}) != nil
		if kept := string(res.Payload) == `"mine"`; kept == rejected {
			t.Errorf("%s: the function sees %s, rejected at deployment: %v", n, res.Payload, rejected)
		}
	}
}

// start brings up a sandbox that ends with the test.
func start(t testing.TB, artifact string, env map[string]string) sandbox.Sandbox {
	t.Helper()
	fn := sandboxtest.Function(t, api.RuntimeProcess, artifact)
	fn.Env = env
	s, err := newRuntime(t, nil).Start(t.Context(), fn, artifact, nil)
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

func textFile(t testing.TB, size int) string {
	t.Helper()
	b, err := io.ReadAll(inputs.Text(1, size))
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "text")
	if err := os.WriteFile(file, b, 0o444); err != nil {
		t.Fatal(err)
	}
	return file
}

// TestLambdaProgramRunsUnmodified runs an example that knows nothing of Rubato but two names in its client context.
func TestLambdaProgramRunsUnmodified(t *testing.T) {
	t.Parallel()
	file := textFile(t, 100_000)
	b, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	s := start(t, built.wordcount, nil)
	for range 2 {
		res, err := s.Invoke(t.Context(), &sandbox.Call{
			ID: "1", Payload: []byte("{}"), Inputs: []sandbox.Input{{Name: "a", Path: file}, {Name: "b", Path: file}},
		})
		if err != nil || res.FunctionError != nil {
			t.Fatalf("invoke: %+v, %v", res, err)
		}
		var got struct{ Total, Distinct int }
		if err := json.Unmarshal(res.Payload, &got); err != nil {
			t.Fatal(err)
		}
		if want := 2 * len(strings.Fields(string(b))); got.Total != want || got.Distinct < 1000 {
			t.Fatalf("got %+v, want a total of %d", got, want)
		}
	}
	res, err := s.Invoke(t.Context(), &sandbox.Call{ID: "2", Payload: []byte("{}")})
	if err != nil || !strings.Contains(string(res.FunctionError), "no input objects") {
		t.Fatalf("without inputs: %+v, %v", res, err)
	}
}

func BenchmarkCall(b *testing.B) {
	s := start(b, built.guest, nil)
	c := &sandbox.Call{ID: "1", Payload: []byte(`"echo:1"`)}
	b.ReportAllocs()
	for b.Loop() {
		if res, err := s.Invoke(b.Context(), c); err != nil || string(res.Payload) != `"echo:1"` {
			b.Fatal(res, err)
		}
	}
}

func BenchmarkStart(b *testing.B) {
	r := newRuntime(b, nil)
	fn := sandboxtest.Function(b, api.RuntimeProcess, built.guest)
	for _, fn.Isolated = range []bool{false, true} {
		b.Run(fmt.Sprintf("isolated=%v", fn.Isolated), func(b *testing.B) {
			for b.Loop() {
				s, err := r.Start(b.Context(), fn, built.guest, nil)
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

// BenchmarkWordcount is the warm run time per MB of input.
func BenchmarkWordcount(b *testing.B) {
	const size = 4 << 20
	file := textFile(b, size)
	s := start(b, built.wordcount, nil)
	c := &sandbox.Call{ID: "1", Payload: []byte("{}"), Inputs: []sandbox.Input{{Name: "a", Path: file}}}
	b.SetBytes(size)
	for b.Loop() {
		if res, err := s.Invoke(b.Context(), c); err != nil || res.FunctionError != nil {
			b.Fatal(res, err)
		}
	}
}
