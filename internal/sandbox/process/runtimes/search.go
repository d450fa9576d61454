package runtimes

import (
	"context"
	"debug/elf"
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

const (
	// searchTimeout is how long a node's start waits for the interpreters. The search continues afterwards.
	searchTimeout = 30 * time.Second
	// shimTimeout limits the first run of a shim. It doubles with each retry.
	shimTimeout = time.Minute
)

// Found returns the paths of this machine's interpreters by name: those that a shell would find. The first call waits
// for the search, searchTimeout at most. An interpreter that takes longer appears in later calls.
func Found() map[string]string { return machine().found() }

// Versions returns the versions of the interpreters in Found, as in api.Platform. One that did not print it is missing.
func Versions() map[string]string { return machine().foundVersions() }

// Problem returns why interpreters that are installed are not in Found, or nil.
func Problem() error { return machine().problem() }

// machine searches once, because nodes that share a process have the same interpreters.
var machine = sync.OnceValue(func() *search {
	s := startSearch(shimTimeout)
	select {
	case <-s.done:
	case <-time.After(searchTimeout):
	}
	return s
})

// search looks for all interpreters concurrently.
type search struct {
	done chan struct{}

	mu       sync.Mutex
	paths    map[string]string
	versions map[string]string
	problems map[string]error
}

func startSearch(timeout time.Duration) *search {
	s := &search{
		done: make(chan struct{}), paths: map[string]string{}, versions: map[string]string{}, problems: map[string]error{},
	}
	var all sync.WaitGroup
	for name, k := range kinds {
		file, err := exec.LookPath(k.command)
		if err != nil {
			continue
		}
		s.set(name, "", "", fmt.Errorf("%s is slow to start; it will be used when it has responded", file))
		all.Go(func() {
			path, err := resolve(file, k.ask, timeout)
			s.set(name, path, versionOf(path), err)
		})
	}
	go func() {
		all.Wait()
		close(s.done)
	}()
	return s
}

func (s *search) set(name, path, version string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.problems[name] = err; err == nil {
		s.paths[name] = path
	}
	if version != "" {
		s.versions[name] = version
	}
}

func (s *search) foundVersions() map[string]string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.versions)
}

// versionRE matches the part of a version that native code depends on, in the output of Python or Node.js.
var versionRE = regexp.MustCompile(`^(?:Python (\d{1,3}\.\d{1,3})|v(\d{1,3}))\.`)

// versionOf returns the version of the interpreter at path, or "".
func versionOf(path string) string {
	ctx, cancel := context.WithTimeout(context.Background(), shimTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, path, "--version")
	cmd.WaitDelay = time.Second
	out, _ := cmd.Output() // it is usable without a version
	if found := versionRE.FindStringSubmatch(string(out)); found != nil {
		return found[1] + found[2]
	}
	return ""
}

func (s *search) found() map[string]string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.paths)
}

func (s *search) problem() (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(s.problems)) {
		err = errors.Join(err, s.problems[name])
	}
	return err
}

// resolve returns the absolute path of the interpreter that file starts. Version managers put a shim in its place: a
// script that would cost each cold start up to half a second. A shim is asked for the interpreter's path, and again
// after each timeout, since the machine may only be busy.
func resolve(file string, ask []string, timeout time.Duration) (string, error) {
	if f, err := elf.Open(file); err == nil {
		_ = f.Close() // opened only for reading
		return filepath.Abs(file)
	}
	for ; ; timeout *= 2 {
		if path, err := askShim(file, ask, timeout); !errors.Is(err, context.DeadlineExceeded) {
			return path, err
		}
	}
}

func askShim(file string, ask []string, timeout time.Duration) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, file, ask...)
	cmd.Stderr, cmd.SysProcAttr = &stderr, &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = time.Second
	out, err := cmd.Output()
	if errors.Is(err, exec.ErrWaitDelay) { // it has succeeded, and left a background process
		err = nil
	}
	switch path := strings.TrimSpace(string(out)); {
	case err != nil && ctx.Err() != nil:
		return "", ctx.Err()
	case err != nil:
		return "", fmt.Errorf("%s: %w: %.200s", file, err, strings.TrimSpace(stderr.String()))
	case !filepath.IsAbs(path):
		return "", fmt.Errorf("%s printed %.200q instead of the interpreter's path", file, path)
	default:
		return path, nil
	}
}
