package process_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox/process"
)

// gpuNode returns a runtime that has the second of two fake GPUs, and the directory that stands for /dev.
func gpuNode(t *testing.T) (r *process.Runtime, dev string) {
	t.Helper()
	dev = privateDir(t)
	if err := os.Mkdir(filepath.Join(dev, "dri"), 0o755); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"gpu0", "gpu1", "gpuctl", "dri/card1"} {
		file := filepath.Join(dev, name)
		if err := os.WriteFile(file, nil, 0o666); err != nil {
			t.Fatal(err)
		}
		if err := os.Chmod(file, 0o666); err != nil { // despite the umask
			t.Fatal(err)
		}
	}
	return newRuntime(t, func(c *process.Config) {
		c.AcceleratorDevices = []string{dev + "/gpu1", dev + "/gpu[a-z]*", dev + "/dri", dev + "/missing"}
	}), dev
}

// privateDir returns a directory outside /tmp, which sandboxes either share or replace.
func privateDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("/var/tmp", "rubato-test-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	return dir
}

// usesGPUs is a script that prints the devices to which it can write.
func usesGPUs(dev string) string {
	return `for d in gpu0 gpu1 gpuctl dri/card1; do
		([ -e ` + dev + `/$d ] && echo >` + dev + `/$d) 2>/dev/null && echo $d; done`
}

// gpusFor is what usesGPUs prints on a gpuNode, by the accelerator that the function asks for.
var gpusFor = map[string]string{"": "", "gpu": "gpu1\ngpuctl\ndri/card1\n"}

func TestIsolatedFunctionsGetGPUsOnRequest(t *testing.T) {
	t.Parallel()
	needs(t, api.IsolationNamespaces)
	r, dev := gpuNode(t)
	for accelerator, want := range gpusFor {
		if got := prints(t, r, usesGPUs(dev), func(fn *api.Function) { fn.Needs.Accelerator = accelerator }); got != want {
			t.Errorf("accelerator %q: got %q, want %q", accelerator, got, want)
		}
	}
}

func TestImagesGetGPUsOnRequest(t *testing.T) {
	t.Parallel()
	needs(t, api.RunsImage)
	r, dev := gpuNode(t)
	fn, file := container(t, usesGPUs(dev), shell(t))
	t.Cleanup(func() { r.Forget(fn.Artifact) })
	for accelerator, want := range gpusFor {
		fn.Needs.Accelerator = accelerator
		if got := output(t, r, fn, file); got != want {
			t.Errorf("accelerator %q: got %q, want %q", accelerator, got, want)
		}
	}
}

// A driver's library is a link to a file that has the version in its name.
func TestImagesReadTheDriversFilesOnRequest(t *testing.T) {
	t.Parallel()
	needs(t, api.RunsImage)
	dir := privateDir(t)
	library := dir + "/libgpu.so.570"
	err := errors.Join(os.WriteFile(library, []byte("driver\n"), 0o666), os.Chmod(library, 0o666),
		os.Symlink(library, dir+"/libgpu.so.1"), os.WriteFile(dir+"/shared", []byte("shared\n"), 0o644))
	if err != nil {
		t.Fatal(err)
	}
	r := newRuntime(t, func(c *process.Config) {
		c.AcceleratorFiles = []string{dir + "/*.so.1", dir + "/missing"}
		c.SharedPaths = []string{dir + "/shared"}
	})
	fn, file := container(t, `for f in `+dir+`/*; do
		(read line <$f && echo $line && echo >>$f && echo writable) 2>/dev/null; done`, shell(t))
	t.Cleanup(func() { r.Forget(fn.Artifact) })
	for accelerator, want := range map[string]string{"": "", "gpu": "driver\n"} {
		fn.Needs.Accelerator = accelerator
		if got := output(t, r, fn, file); got != want {
			t.Errorf("accelerator %q: got %q, want %q", accelerator, got, want)
		}
	}
}

func TestLandlockAllowsGPUsOnRequest(t *testing.T) {
	t.Parallel()
	r, dev := gpuNode(t)
	landlockOnly(t, r)
	for accelerator, want := range gpusFor {
		if got := prints(t, r, usesGPUs(dev), func(fn *api.Function) { fn.Needs.Accelerator = accelerator }); got != want {
			t.Errorf("accelerator %q: got %q, want %q", accelerator, got, want)
		}
	}
	// A rule for all of /dev would cover real GPUs, too.
	got := prints(t, r, `ls /dev >/dev/null 2>&1 && echo all devices
		f=$(mktemp -p /dev/shm) && rm $f && head -c 1 /dev/urandom >/dev/null && echo usual >/dev/stdout`)
	if got != "usual\n" {
		t.Errorf("got %q", got)
	}
}

// A pre-started interpreter has its mounts before it has a function.
func TestPrestartedInterpretersHaveNoGPUs(t *testing.T) {
	t.Parallel()
	needs(t, api.IsolationNamespaces)
	r, dev := gpuNode(t)
	r.Prestart("python3")
	fn, file := source(t, "python3", "app.handler", map[string]string{
		"app.py": "import os\ndef handler(event, context): return os.access(event, os.W_OK)\n",
	})
	for _, c := range []struct{ accelerator, want string }{{"gpu", "true"}, {"", "false"}} {
		r.AwaitPrestart()
		fn := fn.Clone()
		fn.Needs.Accelerator = c.accelerator
		res, err := do(t, started(t, r, &fn, file), `"`+dev+`/gpu1"`)
		if err != nil || string(res.Payload) != c.want {
			t.Errorf("accelerator %q: %+v, %v; want %s", c.accelerator, res, err, c.want)
		}
	}
}
