// Package progtest builds the programs of this module that tests run as processes. All test packages share one build of
// each program, in bin/test. If the test binary has the race detector, the programs have it too. It is safe for
// concurrent use, also by several test binaries.
package progtest

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
)

// Main runs the tests of a package and returns the exit code. It fails them if a process that they started has reported
// a data race, which is otherwise lost when the process is killed.
func Main(m *testing.M) int {
	// The directory of the reports must exist in a sandbox, too. Otherwise a node's probe fails, and it isolates less.
	reports := "/dev/shm/rubato-race-" + rand.Text()
	// By default, a program with the race detector sleeps for a second before it exits.
	if err := os.Setenv("GORACE", "atexit_sleep_ms=0 log_path="+reports); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	code := m.Run()
	if err := races(reports); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return code
}

// races removes the race reports with this prefix, and returns them as an error.
func races(prefix string) error {
	files, err := filepath.Glob(prefix + ".*")
	errs := []error{err}
	for _, file := range files {
		text, err := os.ReadFile(file)
		errs = append(errs, fmt.Errorf("a process of these tests has a data race:\n%s", text), err, os.Remove(file))
	}
	return errors.Join(errs...)
}

// Rubato returns the path of the program rubato.
func Rubato(t testing.TB) string {
	t.Helper()
	return Program(t, "cmd/rubato")
}

// Program returns the path of the program in dir, which is relative to the module's root. Call it from a test, not from
// TestMain: only then does "go test" see that its cached result depends on the program's source files.
func Program(t testing.TB, dir string) string {
	t.Helper()
	if raceEnabled() {
		return build(t, dir, filepath.Join("race", filepath.Base(dir)), "go", "build", "-race")
	}
	return WithoutRace(t, dir)
}

// WithoutRace is like Program, for a program that would be too slow with the race detector.
func WithoutRace(t testing.TB, dir string) string {
	t.Helper()
	return build(t, dir, filepath.Base(dir), "go", "build")
}

// Function is like Program for a process function. It is static and never has the race detector, like those of
// examples/functions/build.sh, with which it shares the build cache.
func Function(t testing.TB, dir string) string {
	t.Helper()
	name := filepath.Join("functions", filepath.Base(dir))
	return build(t, dir, name, "env", "CGO_ENABLED=0", "go", "build", "-trimpath")
}

// build builds dir into the file name below bin/test.
func build(t testing.TB, dir, name string, command ...string) string {
	t.Helper()
	return once(t, name, func(root string) (string, error) {
		if err := watchSources(root, dir); err != nil {
			return "", err
		}
		out := filepath.Join(root, "bin", "test", name)
		return out, locked(out, func() error {
			// This does nothing if out is up to date.
			_, err := run(root, command[0], append(command[1:], "-ldflags=-s -w", "-o", out, "./"+dir)...)
			return err
		})
	})
}

// Release returns the path of the program rubato of an earlier commit. It needs a clone with the whole history.
func Release(t testing.TB, commit string) string {
	t.Helper()
	return once(t, commit, func(root string) (string, error) {
		out := filepath.Join(root, "bin", "test", "rubato-"+commit)
		return out, locked(out, func() error {
			if _, err := os.Stat(out); err == nil {
				return nil
			}
			source := t.TempDir()
			_, err := run(root, "sh", "deploy/package/earlier.sh", commit, source)
			if err != nil {
				return fmt.Errorf("release %s (a shallow clone needs \"git fetch --unshallow\"): %w", commit, err)
			}
			if _, err := run(source, "go", "build", "-ldflags=-s -w", "-o", out+".part", "./cmd/rubato"); err != nil {
				return err
			}
			return os.Rename(out+".part", out)
		})
	})
}

// Generated returns the directory .cache/compat/NAME, with the outside software that a shell script has installed
// there. The script runs again only if it has changed.
func Generated(t testing.TB, name, script string) string {
	t.Helper()
	return once(t, "compat/"+name, func(root string) (string, error) {
		dir := filepath.Join(root, ".cache", "compat", name)
		return dir, locked(dir, func() error {
			if last, err := os.ReadFile(filepath.Join(dir, "script")); err == nil && string(last) == script {
				return nil
			}
			const enter = `exec >&2; rm -rf "$0"; mkdir "$0"; cd "$0"` + "\n"
			if _, err := run(root, "sh", "-ec", enter+script, dir); err != nil {
				return err
			}
			return os.WriteFile(filepath.Join(dir, "script"), []byte(script), 0o644)
		})
	})
}

// builds has a func() (string, error) for each program that a test has asked for.
var builds sync.Map

func once(t testing.TB, name string, build func(root string) (string, error)) string {
	t.Helper()
	first, _ := builds.LoadOrStore(name, sync.OnceValues(func() (string, error) {
		mod, err := run(".", "go", "env", "GOMOD")
		if err != nil {
			return "", err
		}
		return build(filepath.Dir(mod))
	}))
	path, err := first.(func() (string, error))()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// watchSources reads the directories of the program's packages. "go test" records that, and runs the test again when a
// file in them changes.
func watchSources(root, dir string) error {
	const format = `{{if and .Module .Module.Main}}{{$d := .Dir}}{{println $d}}` +
		`{{range .EmbedFiles}}{{$d}}/{{println .}}{{end}}{{end}}`
	paths, err := run(root, "go", "list", "-deps", "-f", format, "./"+dir)
	if err != nil {
		return err
	}
	for path := range strings.Lines(paths + "\n" + filepath.Join(root, "go.mod")) {
		if path = strings.TrimSpace(path); path == "" {
			continue
		}
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		_ = f.Close()
	}
	return nil
}

func raceEnabled() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}

// locked runs f while no other process builds the file out.
func locked(out string, f func() error) error {
	if err := os.MkdirAll(filepath.Dir(out), 0o755); err != nil {
		return err
	}
	lock, err := os.Create(out + ".lock")
	if err != nil {
		return err
	}
	defer func() { _ = lock.Close() }()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return err
	}
	return f()
}

// run runs a command in dir and returns its standard output.
func run(dir, name string, args ...string) (string, error) {
	var stderr bytes.Buffer
	cmd := exec.Command(name, args...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%v: %w\n%s", cmd, err, &stderr)
	}
	return strings.TrimSpace(string(out)), nil
}
