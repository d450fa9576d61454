package process_test

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"debug/elf"
	"encoding/hex"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/needtest"
)

// layerFile is a file of a layer. Without a mode, it is a link to its content.
type layerFile struct {
	name, content string
	mode          int64
}

// shell returns the machine's shell, with what it needs.
func shell(t *testing.T) (files []layerFile) {
	t.Helper()
	program, err := filepath.EvalSymlinks("/bin/sh")
	if err != nil {
		t.Fatal(err)
	}
	f, err := elf.Open(program)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	needs := map[string]string{"bin/sh": program}
	for _, p := range f.Progs {
		if p.Type == elf.PT_INTERP {
			b := make([]byte, p.Filesz)
			if _, err := p.ReadAt(b, 0); err != nil {
				t.Fatal(err)
			}
			name := strings.TrimRight(string(b), "\x00")
			needs[name[1:]] = name
		}
	}
	libraries, err := f.ImportedLibraries()
	if err != nil {
		t.Fatal(err)
	}
	for _, l := range libraries {
		found, err := filepath.Glob("/lib/*/" + l)
		if err != nil || len(found) == 0 {
			needtest.Lacks(t, "cannot find ", l)
		}
		needs["lib/"+l] = found[0]
	}
	for name, file := range needs {
		content, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, layerFile{name, string(content), 0o755})
	}
	return files
}

// container returns a function that is an image with these layers, and its artifact.
func container(t *testing.T, script string, layers ...[]layerFile) (*api.Function, string) {
	t.Helper()
	dir := t.TempDir()
	fn := &api.Function{
		Tenant: "t", Name: "f", Version: 1, Runtime: api.RuntimeProcess, MemoryMB: 128, Timeout: time.Minute,
		Extras: api.Extras{Package: api.PackageImage},
	}
	put := func(folder string, content []byte) (digest string) {
		sum := sha256.Sum256(content)
		digest = hex.EncodeToString(sum[:])
		file := filepath.Join(dir, folder, digest)
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, content, 0o644)); err != nil {
			t.Fatal(err)
		}
		return digest
	}
	for _, files := range layers {
		var b bytes.Buffer
		z, _ := gzip.NewWriterLevel(&b, gzip.NoCompression) // the level is valid
		w := tar.NewWriter(z)
		for _, f := range files {
			h := &tar.Header{
				Name: f.name, Mode: f.mode, Size: int64(len(f.content)), Typeflag: tar.TypeReg, ModTime: time.Unix(1, 0),
			}
			if f.mode == 0 {
				h.Size, h.Typeflag, h.Linkname = 0, tar.TypeSymlink, f.content
			}
			if err := w.WriteHeader(h); err != nil {
				t.Fatal(err)
			}
			if f.mode != 0 {
				if _, err := w.Write([]byte(f.content)); err != nil {
					t.Fatal(err)
				}
			}
		}
		if err := errors.Join(w.Close(), z.Close()); err != nil {
			t.Fatal(err)
		}
		fn.Layers = append(fn.Layers, api.Layer{Artifact: put("layers", b.Bytes()), Bytes: int64(b.Len())})
	}
	config, err := json.Marshal(map[string]any{"config": map[string]any{
		"Entrypoint": []string{"sh", "-c"}, "Cmd": []string{script}, "WorkingDir": "/work",
		"Env": []string{"PATH=/bin", "LD_LIBRARY_PATH=/lib", "COLOUR=blue"},
	}})
	if err != nil {
		t.Fatal(err)
	}
	fn.Artifact, fn.ArtifactBytes = put("", config), int64(len(config))
	if err := fn.Validate(); err != nil {
		t.Fatal(err)
	}
	return fn, filepath.Join(dir, fn.Artifact)
}

func TestIsolatedFunctionsCanBeImages(t *testing.T) {
	t.Parallel()
	needs(t, api.RunsImage)
	r := newRuntime(t, nil)
	outside := filepath.Join(t.TempDir(), "outside")
	fn, file := container(t, `echo $COLOUR $PWD
		read x </etc/motd; echo $x
		[ -e /etc/gone ] && echo a removed file; [ -e /all/old ] && echo a removed folder; [ -e /all/new ] && echo new
		echo changed >/etc/motd && read x </etc/motd; echo $x
		echo >/tmp/x && echo >/dev/null && [ -e /proc/self ] && echo usual
		[ -L /etc/resolv.conf ] && echo a link; [ -u /bin/su ] && echo setuid; [ -e /usr/bin ] && echo the machine`,
		append(shell(t), layerFile{"etc/motd", "old", 0o644}, layerFile{"etc/gone", "", 0o644},
			layerFile{"all/old", "", 0o644}, layerFile{"bin/su", "", 0o4755}),
		[]layerFile{
			{"etc/.wh.gone", "", 0o644}, {"all/.wh..wh..opq", "", 0o644}, {"all/new", "", 0o644},
			{"etc/motd", "new\n", 0o644}, {"etc/resolv.conf", outside, 0}, {"dev/fifo", "", 0o644},
		})
	t.Cleanup(func() { r.Forget(fn.Artifact) })
	for range 2 { // the second sandbox sees no changes of the first
		if got := output(t, r, fn, file); got != "blue /work\nnew\nnew\nchanged\nusual\n" {
			t.Errorf("got %s", got)
		}
	}
	if exists(outside) {
		t.Error("the image's link led to the machine's files")
	}
}
