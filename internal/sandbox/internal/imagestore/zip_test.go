package imagestore

import (
	"context"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// contents returns the text of each file below dir, and "-> TARGET" for each symbolic link.
func contents(t *testing.T, dir string) map[string]string {
	t.Helper()
	found := map[string]string{}
	err := fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		if target, err := os.Readlink(filepath.Join(dir, name)); err == nil {
			found[name] = "-> " + target
			return nil
		}
		text, err := os.ReadFile(filepath.Join(dir, name))
		found[name] = string(text)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}

func TestFilesGetToTheirDirectoriesInAnyOrder(t *testing.T) {
	t.Parallel()
	names := []string{"a/b/c/1", "a/2", "a/bc/3", "a/b/4", "5", "a/b/c/6", "ab/7"}
	for depth := range 2 * maxOpenDirs {
		names = append(names, strings.Repeat("d/", depth)+"down")
	}
	names = append(names, strings.Repeat("d/", maxOpenDirs+1)+"up")
	files, want := []zipFile{{"a/2", "replaced", 0o644}, {"5/", "", fs.ModeDir}}, map[string]string{}
	for _, name := range names {
		files, want[name] = append(files, zipFile{name, name, 0o644}), name
	}
	fn, file := zipped(t, files...)
	f, err := newStore(t).Open(t.Context(), fn, file, Access{})
	if err != nil {
		t.Fatal(err)
	}
	if got := contents(t, f.Root); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// A later layer follows an earlier one's links to directories, and replaces its links to files.
func TestLayersWithLinks(t *testing.T) {
	t.Parallel()
	_, first := zipped(t, zipFile{"lib/x", "x", 0o644},
		zipFile{"python/lib", "../lib", fs.ModeSymlink}, zipFile{"python/x", "../lib/x", fs.ModeSymlink})
	_, second := zipped(t, zipFile{"python/x", "new", 0o644}, zipFile{"python/lib/y", "y", 0o644})
	dir, err := newStore(t).acquire(t.Context(), new(Files), "layers", "digest",
		func(ctx context.Context, root *os.Root) error {
			return unzip(ctx, root, []string{first, second}, 0o755, nil)
		})
	if err != nil {
		t.Fatal(err)
	}
	want := map[string]string{"lib/x": "x", "lib/y": "y", "python/x": "new", "python/lib": "-> ../lib"}
	if got := contents(t, dir); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
