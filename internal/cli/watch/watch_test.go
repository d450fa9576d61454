package watch

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/internal/base/tasks"
)

func write(files ...string) (err error) {
	for _, file := range files {
		err = errors.Join(err, os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, []byte(file), 0o644))
	}
	return err
}

// changes waits in virtual time.
func changes(t *testing.T, w *Watcher) []string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	return w.Wait(ctx)
}

func TestWaitReportsChangesOfPackedFiles(t *testing.T) {
	t.Chdir(t.TempDir())
	synctest.Test(t, func(t *testing.T) {
		var w Watcher
		other := w.Version("other")
		for _, step := range []struct {
			name string
			do   func() error
			want []string
		}{
			{"the directory appears", func() error { return write("f/app.py") }, []string{"f"}},
			{"nothing", func() error { return nil }, nil},
			{"a write", func() error { return os.WriteFile("f/app.py", []byte("longer than before"), 0o644) },
				[]string{"f/app.py"}},
			{"a rename with the same size and time", func() error {
				old, err := os.Stat("f/app.py")
				if err != nil {
					return err
				}
				return errors.Join(os.WriteFile("new", make([]byte, old.Size()), 0o644),
					os.Chtimes("new", old.ModTime(), old.ModTime()), os.Rename("new", "f/app.py"))
			}, []string{"f/app.py"}},
			{"a mode", func() error { return os.Chmod("f/app.py", 0o755) }, []string{"f/app.py"}},
			{"new directories", func() error { return write("f/a/b/c.py", "f/d.txt") }, []string{"f/a/b/c.py", "f/d.txt"}},
			{"a pattern", func() error { return os.WriteFile("f/.rubatoignore", []byte("*.txt"), 0o644) },
				[]string{"f/d.txt"}},
			{"ignored files", func() error { return write("f/e.txt", "f/.git/index", "f/__pycache__/app.pyc") }, nil},
			{"scratch files", func() error { return write("f/.app.py.swp", "f/app.py~", "f/#app.py#", "f/dev.log") }, nil},
			{"a removal", func() error { return os.RemoveAll("f/a") }, []string{"f/a/b/c.py"}},
			{"the directory disappears", func() error { return os.RemoveAll("f") }, []string{"f"}},
			{"it stays away", func() error { return nil }, nil},
		} {
			before := w.Version("f")
			if err := step.do(); err != nil {
				t.Fatal(err)
			}
			if got := changes(t, &w); !slices.Equal(got, step.want) || (w.Version("f") == before) != (got == nil) {
				t.Errorf("%s: changed %q, want %q; version %d -> %d", step.name, got, step.want, before, w.Version("f"))
			}
		}
		if w.Version("other") != other {
			t.Error("the version of another path has changed")
		}
	})
}

func TestWaitReportsABurstOnce(t *testing.T) {
	t.Chdir(t.TempDir())
	synctest.Test(t, func(t *testing.T) {
		var w Watcher
		if err := write("f/app.py"); err != nil {
			t.Fatal(err)
		}
		w.Version("f")
		want := []string{"f/1", "f/2", "f/3", "f/4", "f/5", "f/6", "f/7", "f/8"}
		go func() {
			for _, file := range want {
				tasks.Sleep(t.Context(), settleInterval-time.Millisecond)
				if err := write(file); err != nil {
					t.Error(err)
				}
			}
		}()
		if got := changes(t, &w); !slices.Equal(got, want) {
			t.Errorf("changed %q, want %q", got, want)
		}
	})
}

func TestPruneStopsWatchingUnusedPaths(t *testing.T) {
	t.Chdir(t.TempDir())
	synctest.Test(t, func(t *testing.T) {
		var w Watcher
		w.Version("old")
		w.Prune()
		w.Version("new")
		w.Prune()
		if err := write("old", "new"); err != nil {
			t.Fatal(err)
		}
		if got := changes(t, &w); !slices.Equal(got, []string{"new"}) {
			t.Errorf("changed %q, want only new", got)
		}
	})
}
