package pack

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// packAs writes files with one mode, and packs dir as the system h does. It describes each member by its mode, or by
// the target of its link.
func packAs(t *testing.T, h host, dir string, mode fs.FileMode, files map[string]string) (*Artifact, map[string]string) {
	t.Helper()
	for name, text := range files {
		file := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, []byte(text), mode)); err != nil {
			t.Fatal(err)
		}
	}
	a, l := &Artifact{}, newListing(nil)
	l.host = h
	if err := a.zipTrees(l, tree{dir: dir}); err != nil {
		t.Fatal(err)
	}
	z, err := openZip(a.Content)
	if err != nil {
		t.Fatal(err)
	}
	members := map[string]string{}
	for _, f := range z.File {
		members[f.Name] = f.Mode().String()
		if to, _ := contentOf(f); f.Mode().Type() == fs.ModeSymlink {
			members[f.Name] = string(to)
		}
	}
	return a, members
}

func TestWindowsFindsExecutablesByContent(t *testing.T) {
	const plain, executable = "-rw-r--r--", "-rwxr-xr-x"
	want := map[string]string{"elf": executable, "a/script": executable, "a.exe": plain, "empty": plain, "text": plain}
	for _, mode := range []fs.FileMode{0o666, 0o777} {
		_, got := packAs(t, windows, t.TempDir(), mode, map[string]string{
			"elf": "\x7fELF", "a/script": "#!/bin/sh", "a.exe": "MZ", "empty": "", "text": "# !",
		})
		if !maps.Equal(got, want) {
			t.Errorf("%v: got %v, want %v", mode, got, want)
		}
	}
}

func TestLinksOfWindowsAreRelativeWithSlashes(t *testing.T) {
	dir := t.TempDir()
	link := filepath.Join(dir, "junction")
	if err := errors.Join(os.Symlink(`lib\a`, filepath.Join(dir, "link")),
		os.Symlink(filepath.Join(dir, "lib", "a"), link)); err != nil {
		t.Fatal(err)
	}
	_, got := packAs(t, windows, dir, 0o666, map[string]string{"lib/a": ""})
	if got["link"] != "lib/a" || got["junction"] != "lib/a" {
		t.Errorf("packed %v", got)
	}
	for file, want := range map[string]fs.FileMode{link: fs.ModeSymlink, filepath.Join(dir, "lib", "a"): 0} {
		if got := windows.fileType(file, fs.ModeIrregular); got != want {
			t.Errorf("%s as a reparse point: got %v, want %v", file, got, want)
		}
	}
	if err := os.Symlink(t.TempDir(), filepath.Join(dir, "out")); err != nil {
		t.Fatal(err)
	}
	l := newListing(nil)
	l.host = windows
	if err := new(Artifact).zipTrees(l, tree{dir: dir}); err == nil || !strings.Contains(err.Error(), "outside") {
		t.Errorf("a link to another directory: %v", err)
	}
}

func TestScriptsWithCRLFGetAWarning(t *testing.T) {
	const crlf = "#!/bin/sh\r\n"
	a, _ := packAs(t, windows, t.TempDir(), 0o666, map[string]string{
		"bootstrap": crlf, "app.py": crlf, "node_modules/a/run": crlf, "good": "#!/bin/sh\necho \r\n", "text": "a\r\n",
	})
	if len(a.Warnings) != 1 || !strings.Contains(a.Warnings[0], "CRLF line endings: bootstrap. ") {
		t.Errorf("warnings: %q", a.Warnings)
	}
}
