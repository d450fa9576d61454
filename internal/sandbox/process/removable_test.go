package process_test

import (
	"io/fs"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox/process"
)

// lockedDirs returns the directories below dir that only root can empty.
func lockedDirs(dir string) (locked []string) {
	_ = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() {
			if st, err := d.Info(); err == nil && st.Mode()&0o700 != 0o700 {
				locked = append(locked, path)
			}
		}
		return nil // files come and go while sandboxes run
	})
	return locked
}

// A crash leaves the files as they are while a sandbox runs.
func TestFilesOfRunningSandboxesAreRemovableWithNamespaces(t *testing.T) {
	t.Parallel()
	needs(t, api.RunsImage)
	dir := t.TempDir()
	r := newRuntime(t, func(c *process.Config) { c.Dir = dir })
	check := func(fn *api.Function, file string) {
		t.Helper()
		printed := make(chan []string, 1)
		_, err := r.Start(t.Context(), fn, file, func([]byte) {
			select {
			case printed <- lockedDirs(dir):
			default:
			}
		})
		if len(printed) == 0 {
			t.Fatal("the function did not run: ", err)
		}
		if locked := <-printed; locked != nil {
			t.Errorf("package %s: %v", fn.Package, locked)
		}
	}
	fn, file := packed(t, entry{name: "bootstrap", body: "#!/bin/sh\necho runs"}, entry{name: "lib/x"})
	for _, fn.Tenant = range []string{"first", "second"} { // they get different copies
		check(fn, file)
	}
	check(container(t, "echo runs", shell(t), []layerFile{{"tmp/x", "x", 0o644}}))
}

func TestCodeIsReadOnlyUnderLandlockAndRemovableAfterClose(t *testing.T) {
	t.Parallel()
	dir := t.TempDir() // below /tmp, where Landlock allows writes
	r := newRuntime(t, func(c *process.Config) { c.Dir = dir })
	landlockOnly(t, r)
	fn, file := packed(t, entry{name: "bootstrap", body: "#!/bin/sh\ntouch lib/y || echo denied"}, entry{name: "lib/x"})
	if out := output(t, r, fn, file); !strings.HasSuffix(out, "denied\n") {
		t.Errorf("it can write to its package: %s", out)
	}
	if err := r.Close(); err != nil || lockedDirs(dir) != nil {
		t.Errorf("%v; left: %v", err, lockedDirs(dir))
	}
}
