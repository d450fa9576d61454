package process_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox"
	"github.com/rubato-faas/rubato/internal/sandbox/process"
	"github.com/rubato-faas/rubato/internal/sandbox/sandboxtest"
)

// held starts a function that does what it is told, with 64 MB of memory as its limit.
func held(t *testing.T, watch bool, start string) (sandbox.Sandbox, error) {
	t.Helper()
	r := newRuntime(t, func(c *process.Config) { c.Watch = watch })
	fn := sandboxtest.Function(t, api.RuntimeProcess, built.steps)
	fn.MemoryMB, fn.HoldMemory, fn.Env = 64, true, map[string]string{"START": start}
	s, err := r.Start(t.Context(), fn, built.steps, nil)
	if err == nil {
		t.Cleanup(func() {
			if err := s.Close(); err != nil {
				t.Error(err)
			}
		})
	}
	return s, err
}

// Both ways to hold a function to its memory: control groups, where the machine has them, and the node's own eyes.
func TestMemoryIsALimit(t *testing.T) {
	t.Parallel()
	pipe := filepath.Join(t.TempDir(), "never") // functions wait here for their end
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, how := range []struct {
		name  string
		watch bool
	}{{"groups", false}, {"watch", true}} {
		t.Run(how.name, func(t *testing.T) {
			for _, tt := range []struct{ name, steps string }{
				{"alone", "take:100 read:" + pipe},
				{"by its child", "child:take:100,read:" + pipe},
				{"with its child", "take:40 child:take:40,read:" + pipe},
			} {
				t.Run(tt.name, func(t *testing.T) {
					s, err := held(t, how.watch, "")
					if err != nil {
						t.Fatal(err)
					}
					if res, err := do(t, s, "take:20 child:take:10,exit:0 answer:1"); err != nil || string(res.Payload) != "1" {
						t.Fatalf("below its limit: %+v, %v", res, err)
					}
					res, err := do(t, s, tt.steps)
					if !errors.Is(err, api.ErrFunction) || !strings.Contains(err.Error(), " of 64 MB") ||
						!strings.Contains(string(res.FunctionError), `"errorType":"Runtime.OutOfMemory"`) {
						t.Errorf("above its limit: %+v, %v", res, err)
					}
				})
			}
			t.Run("while it starts", func(t *testing.T) {
				if _, err := held(t, how.watch, "take:100 read:"+pipe); !errors.Is(err, api.ErrFunction) ||
					!strings.Contains(err.Error(), " of 64 MB") {
					t.Errorf("start: %v", err)
				}
			})
		})
	}
}

// Files that a function reads and writes are not its memory, although the kernel keeps them there.
func TestFilesAreNotMemory(t *testing.T) {
	t.Parallel()
	s, err := held(t, false, "")
	if err != nil {
		t.Fatal(err)
	}
	if res, err := do(t, s, "file:80 answer:1"); err != nil || string(res.Payload) != "1" {
		t.Errorf("%+v, %v", res, err)
	}
}

// Functions that were deployed when memory was no limit keep running, and are reported.
func TestOldFunctionsAreReported(t *testing.T) {
	t.Parallel()
	for _, watch := range []bool{false, true} {
		log := &lines{found: make(chan string, 1), want: "uses more memory than it declares"}
		r := newRuntime(t, func(c *process.Config) { c.Watch, c.Log = watch, slog.New(slog.NewTextHandler(log, nil)) })
		fn, h := sandboxtest.Function(t, api.RuntimeProcess, built.steps), listen()
		fn.MemoryMB = 64
		s, err := r.Start(t.Context(), fn, built.steps, h.out)
		if err != nil {
			t.Fatal(err)
		}
		res, logs, err := doLogged(t, s, "take:100 answer:1")
		if err != nil || string(res.Payload) != "1" {
			t.Fatalf("watch %v: %+v, %v", watch, res, err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		select {
		case line := <-log.found:
			if !strings.Contains(line, fn.Key()) || !strings.Contains(line, "memory_mb=64") {
				t.Errorf("watch %v: the log says %q", watch, line)
			}
		case <-ctx.Done():
			t.Errorf("watch %v: the log says nothing", watch)
		}
		cancel()
		if said := "declares 64 MB\n"; !strings.HasSuffix(logs, said) { // it came after the call
			h.until(t, said)
		}
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	}
}

// lines is a log that waits for a line.
type lines struct {
	found chan string
	want  string
}

func (l *lines) Write(b []byte) (int, error) {
	if bytes.Contains(b, []byte(l.want)) {
		select {
		case l.found <- string(b):
		default:
		}
	}
	return len(b), nil
}
