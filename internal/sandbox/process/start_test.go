package process_test

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox"
	"github.com/rubato-faas/rubato/internal/sandbox/process"
	"github.com/rubato-faas/rubato/internal/sandbox/sandboxtest"
)

// What cannot be run is the function's fault, and its author can tell why.
func TestUnfitFiles(t *testing.T) {
	t.Parallel()
	guest, err := os.ReadFile(built.guest)
	if err != nil {
		t.Fatal(err)
	}
	foreign := bytes.Clone(guest)
	const machine, arm64, amd64 = 18, 0xb7, 0x3e // where a binary says it, and what
	foreign[machine] = arm64
	if runtime.GOARCH == "arm64" {
		foreign[machine] = amd64
	}
	for _, tt := range []struct {
		name    string
		content []byte
		want    string
	}{
		{"lines of Windows", []byte("#!/bin/sh\r\necho x\r\n"), "CR LF"},
		{"lines of Windows and env", []byte("#!/usr/bin/env sh\r\necho x\r\n"), "CR LF"},
		{"no such interpreter", []byte("#!/opt/none/python9\n"), "/opt/none/python9 is not on this node"},
		{"interpreter without its path", []byte("#!python3\n"), "full path"},
		{"interpreter that is a folder", []byte("#!/usr\n"), "/usr is not executable"},
		{"no interpreter named", []byte("#!\n"), "names no interpreter"},
		{"no first line", []byte("echo hi\n"), "without a #! line"},
		{"another machine's", foreign, "built for"},
		{"headers cut off", guest[:100], "truncated"},
		{"half a binary", guest[:len(guest)/2], "truncated"},
		{"a zip archive", []byte("PK\x03\x04\x14\x00"), "zip archive"},
		{"a WASM module", []byte("\x00asm\x01\x00\x00\x00"), "runtime wasm"},
		{"anything", []byte{1, 2, 3, 0}, "neither"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "f")
			if err := os.WriteFile(file, tt.content, 0o644); err != nil {
				t.Fatal(err)
			}
			_, err := newRuntime(t, nil).Start(t.Context(), sandboxtest.Function(t, api.RuntimeProcess, file), file, nil)
			if !errors.Is(err, sandbox.ErrCrashed) || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("%v; want a crash that says %q", err, tt.want)
			}
		})
	}
}

// Programs that were not written as functions run, and never ask for work.
func TestProgramThatNeverPolls(t *testing.T) {
	t.Parallel()
	r, fn, file := script(t, "echo hello", nil)
	_, err := r.Start(t.Context(), fn, file, nil)
	if !errors.Is(err, sandbox.ErrCrashed) || !strings.Contains(err.Error(), "AWS_LAMBDA_RUNTIME_API") {
		t.Errorf("one that ends: %v", err)
	}
	r, fn, file = script(t, "sleep 1000", nil)
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	_, err = r.Start(ctx, fn, file, nil)
	if !errors.Is(err, api.ErrDeadline) || !strings.Contains(err.Error(), "AWS_LAMBDA_RUNTIME_API") {
		t.Errorf("one that does not end: %v", err)
	}
}

// heard collects what a function prints outside of calls.
type heard struct{ text chan string }

func listen() heard { return heard{make(chan string, 100)} }

func (h heard) out(b []byte) { h.text <- string(b) }

// until waits for text that ends like this, and returns all since the last time.
func (h heard) until(t *testing.T, end string) string {
	t.Helper()
	var all string
	for !strings.HasSuffix(all, end) {
		select {
		case s := <-h.text:
			all += s
		case <-time.After(30 * time.Second):
			t.Fatalf("heard %q and nothing more; want it to end in %q", all, end)
		}
	}
	return all
}

// longGrace gives a function time to handle SIGTERM, even on a busy machine.
func longGrace(c *process.Config) { c.StopGrace = time.Minute }

// withSteps is a start of the function that does what it is told, with steps before its first poll.
func withSteps(
	t *testing.T, h heard, steps string, change func(*process.Config),
) func(context.Context) (sandbox.Sandbox, error) {
	t.Helper()
	r, fn := newRuntime(t, change), sandboxtest.Function(t, api.RuntimeProcess, built.steps)
	fn.Env = map[string]string{"START": steps}
	return func(ctx context.Context) (sandbox.Sandbox, error) { return r.Start(ctx, fn, built.steps, h.out) }
}

func TestOutputOutsideOfCallsIsHeard(t *testing.T) {
	t.Parallel()
	h := listen()
	s, err := withSteps(t, h, "term:bye print:loading print:loaded", longGrace)(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if got := h.until(t, "loaded\n"); got != "loading\nloaded\n" {
		t.Errorf("of the start: %q", got)
	}
	for range 2 {
		res, logs, err := doLogged(t, s, "print:during answer:1 print:after")
		if err != nil || !strings.HasPrefix(logs, "during\n") {
			t.Fatalf("call: %+v, %v", res, err)
		}
		<-s.(sandbox.ReadyNotifier).Ready()
		if logs == "during\n" { // else it was quicker than its answer
			if got := h.until(t, "\n"); got != "after\n" {
				t.Errorf("after the answer: %q", got)
			}
		}
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if got := h.until(t, "bye\n"); got != "bye\n" {
		t.Errorf("at the end: %q", got)
	}
}

func TestOutputOfFailedStartsIsHeard(t *testing.T) {
	t.Parallel()
	h := listen()
	if _, err := withSteps(t, h, "print:cause exit:1", nil)(t.Context()); !errors.Is(err, sandbox.ErrCrashed) {
		t.Errorf("start: %v", err)
	}
	h.until(t, "cause\n")
	pipe := filepath.Join(t.TempDir(), "never")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancelCause(t.Context())
	defer cancel(nil)
	begin, done := withSteps(t, h, "term:bye print:waits read:"+pipe, longGrace), make(chan error, 1)
	go func() {
		_, err := begin(ctx)
		done <- err
	}()
	h.until(t, "waits\n")
	cancel(api.ErrDeadline)
	if err := <-done; !errors.Is(err, api.ErrDeadline) || !strings.Contains(err.Error(), "waits") {
		t.Errorf("a start that hangs: %v", err)
	}
	h.until(t, "bye\n")
}

// Who does not listen to SIGTERM is killed.
func TestGraceIsBounded(t *testing.T) {
	t.Parallel()
	s, err := withSteps(t, listen(), "deaf", func(c *process.Config) { c.StopGrace = 10 * time.Millisecond })(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { done <- s.Close() }()
	select {
	case err := <-done:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(30 * time.Second):
		t.Fatal("it outlives its sandbox")
	}
}

// A shell ends at once when it is told to; the program that it runs has a grace, too.
func TestChildrenHaveTheirGrace(t *testing.T) {
	t.Parallel()
	h := listen()
	ctx, cancel := context.WithCancelCause(t.Context())
	defer cancel(nil)
	const child = `trap "echo bye; exit" TERM; echo up; while :; do sleep .01; done`
	r, fn, file := script(t, "/bin/sh -c '"+child+"'; exit 0", longGrace)
	done := make(chan error, 1)
	go func() {
		_, err := r.Start(ctx, fn, file, h.out)
		done <- err
	}()
	h.until(t, "up\n")
	cancel(api.ErrCanceled)
	if err := <-done; !errors.Is(err, api.ErrCanceled) {
		t.Error(err)
	}
	h.until(t, "bye\n")
}

// Libraries register an extension to be told of the end.
func TestExtensionThatWantsToKnowOfTheEnd(t *testing.T) {
	t.Parallel()
	h := listen()
	fn := sandboxtest.Function(t, api.RuntimeProcess, built.guest)
	fn.Env = map[string]string{"GUEST_GOODBYE": "bye"}
	s, err := newRuntime(t, longGrace).Start(t.Context(), fn, built.guest, h.out)
	if err != nil {
		t.Fatal(err)
	}
	if res, logs, err := doLogged(t, s, `"log:x"`); err != nil || logs != "x\n" {
		t.Errorf("%+v, %v", res, err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if got := h.until(t, "bye\n"); got != "bye\n" {
		t.Errorf("heard %q: the extension was not accepted, or not held", got)
	}
}
