package process_test

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"debug/elf"
	"encoding/hex"
	"encoding/json"
	"errors"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox/process"
	"github.com/rubato-faas/rubato/internal/testkit/needtest"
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
	return configured(t, script, nil, layers...)
}

// configured is container with settings that replace those of the image's configuration.
func configured(t *testing.T, script string, settings map[string]any, layers ...[]layerFile) (*api.Function, string) {
	t.Helper()
	dir := t.TempDir()
	fn := &api.Function{
		Tenant: "t", Name: "f", Version: 1, Runtime: api.RuntimeProcess, MemoryMB: 128, Timeout: time.Minute,
		Package: api.PackageImage,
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
	all := map[string]any{
		"Entrypoint": []string{"sh", "-c"}, "Cmd": []string{script}, "WorkingDir": "/work",
		"Env": []string{"PATH=/bin", "LD_LIBRARY_PATH=/lib", "COLOUR=blue"},
	}
	maps.Copy(all, settings)
	config, err := json.Marshal(map[string]any{"config": all})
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

func TestImagesRunWhereverTheNodeIsInstalled(t *testing.T) {
	t.Parallel()
	if os.Getenv(unbuilt) == t.Name() {
		if err := process.Lacks(api.RunsImage); err != nil {
			t.Error(err)
		}
		return
	}
	needs(t, api.RunsImage)
	const script = `mkdir -p "$1/bin/x" "$1/probe/x" && cp "$0" "$1/node" && exec "$1/node" -test.run "$2"`
	moved := exec.CommandContext(t.Context(), "sh", "-c", script, os.Args[0], t.TempDir(), t.Name())
	moved.Env = append(os.Environ(), unbuilt+"="+t.Name())
	if out, err := moved.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}

func TestImagesBehaveAsUnderRunc(t *testing.T) {
	t.Parallel()
	needs(t, api.RunsImage)
	r, base := newRuntime(t, nil), shell(t)
	file := func(name, content string) layerFile { return layerFile{name, content, 0o644} }
	env := func(more ...string) []string { return append(more, "PATH=/bin", "LD_LIBRARY_PATH=/lib") }
	users := [][]layerFile{{
		{"etc/passwd", "/etc/users", 0}, file("etc/users", "root:x:0:0::/root:/bin/sh\napp:x:1000:1000::/home/app:\n"+
			"null:x:1:1::/dev/null:\nproc:x:2:2::/proc:\nfile:x:3:3::/bin/sh:\n"),
	}}
	const useHome = "echo >$HOME/.cache && echo $HOME"
	repeated := []layerFile{file("d/a", "first\n"), file("d/.wh.b", "")}
	var many [][]layerFile
	for i := range api.MaxImageLayers - 1 {
		many = append(many, []layerFile{file("n/"+strconv.Itoa(i), "")})
	}
	type settings = map[string]any
	for name, c := range map[string]struct {
		settings     settings
		layers       [][]layerFile
		script, want string
	}{
		"repeated layers": {
			nil, [][]layerFile{repeated, nil, {file("d/a", "second\n"), file("d/b", ""), file("d/c", "")}, nil, repeated},
			"read x </d/a; echo $x /d/*", "first /d/a /d/c",
		},
		"most layers": {nil, many, "set /n/*; echo $#", strconv.Itoa(len(many))},
		"whiteouts spare their own layer": {
			nil, [][]layerFile{{file("a/old", ""), file("b/old", ""), file("c/f", "")}, {
				file(".wh.a", ""), file("a/new", ""), file("b/new", ""), file(".wh.b", ""),
				file("c/f", ""), file("c/.wh.f", ""),
			}},
			"echo /a/* /b/* /c/*", "/a/new /b/new /c/f",
		},
		"whiteouts of nothing are invisible": {
			nil, [][]layerFile{{file("a/old", "")}, {file("a/.wh..wh..opq", ""), file("a/.wh.old", ""), file("b/.wh.x", "")}},
			"echo /a/* /b/*", "/a/* /b/*",
		},
		"opaque root": {
			nil, [][]layerFile{{file("old", "")}, append(shell(t), file(".wh..wh..opq", ""))}, "echo /ol*", "/ol*",
		},
		"home of root":       {nil, users, useHome, "/root"},
		"home by name":       {settings{"User": "app:staff"}, users, useHome, "/home/app"},
		"home by number":     {settings{"User": "1000"}, users, useHome, "/home/app"},
		"home of a stranger": {settings{"User": "7"}, users, useHome, "/"},
		"home is a device":   {settings{"User": "null"}, users, useHome, "/tmp"},
		"home is a mount":    {settings{"User": "proc"}, users, useHome, "/tmp"},
		"home is a file":     {settings{"User": "file"}, users, useHome, "/tmp"},
		"variables": {
			settings{"Env": env("HOME=/h", "AWS_DEFAULT_REGION=eu-west-1", "LAMBDA_TASK_ROOT=/code", "_HANDLER=a.b")}, users,
			"echo $HOME $AWS_REGION $AWS_DEFAULT_REGION $LAMBDA_TASK_ROOT $_HANDLER $AWS_LAMBDA_LOG_GROUP_NAME",
			"/h eu-west-1 eu-west-1 /code a.b /aws/lambda/f",
		},
		"absolute links": {
			settings{"WorkingDir": "/app/new"}, [][]layerFile{{{"app", "/srv/app", 0}, {"var", "/../data", 0}}},
			"echo >x && pwd -P && echo /data/in*", "/srv/app/new\n/data/inputs",
		},
		"volumes and implied directories are writable": {
			settings{"Volumes": settings{"/data/db": settings{}}}, [][]layerFile{{file("a/b/c", "")}},
			"echo >/data/db/x && echo >/a/b/x && echo written", "written",
		},
		"files in /tmp": {
			settings{"WorkingDir": "/tmp/app"}, [][]layerFile{{file("tmp/app/old", "")}},
			"echo >new && echo >/tmp/x && echo *", "new old",
		},
	} {
		t.Run(name, func(t *testing.T) {
			fn, file := configured(t, c.script, c.settings, append([][]layerFile{base}, c.layers...)...)
			if got := output(t, r, fn, file); got != c.want+"\n" {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func TestImagesGetTheirStopSignal(t *testing.T) {
	t.Parallel()
	needs(t, api.RunsImage)
	r := newRuntime(t, func(c *process.Config) { c.StopGrace = time.Minute })
	for _, signal := range []string{"SIGUSR1", "usr1", strconv.Itoa(int(syscall.SIGUSR1))} {
		fn, file := configured(t, "trap 'echo graceful; exit' USR1; echo ready; while :; do :; done",
			map[string]any{"StopSignal": signal}, shell(t))
		ctx, cancel := context.WithCancel(t.Context())
		var graceful atomic.Bool
		_, err := r.Start(ctx, fn, file, func(text []byte) {
			cancel()
			graceful.CompareAndSwap(false, bytes.Contains(text, []byte("graceful")))
		})
		if cancel(); !graceful.Load() {
			t.Errorf("STOPSIGNAL %s did not arrive: %v", signal, err)
		}
	}
}
