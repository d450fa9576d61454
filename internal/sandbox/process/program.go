package process

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/artifact/pack"
	"github.com/rubato-faas/rubato/internal/sandbox/internal/imagestore"
	"github.com/rubato-faas/rubato/internal/sandbox/process/runtimes"
)

// program is what a sandbox starts, and the files that it needs.
type program struct {
	imagestore.Files
	path string
	args []string // with the program's name
}

// file returns where the node finds the program, or "" if it is in an image.
func (p *program) file() string {
	if p.Image != nil {
		return ""
	}
	return p.path
}

// stopSignal returns the signal that asks the program to exit: SIGTERM, unless its image has a valid STOPSIGNAL.
func (p *program) stopSignal() syscall.Signal {
	if p.Image == nil {
		return syscall.SIGTERM
	}
	const lastSignal = 64
	if n, err := strconv.Atoi(p.Image.StopSignal); err == nil && n > 0 && n <= lastSignal {
		return syscall.Signal(n)
	}
	return cmp.Or(unix.SignalNum("SIG"+strings.TrimPrefix(strings.ToUpper(p.Image.StopSignal), "SIG")), syscall.SIGTERM)
}

// imageHandler returns the handler of an image for AWS Lambda, which is the only argument of its entrypoint, or "".
func (p *program) imageHandler() string {
	if p.Image == nil || len(p.Image.Entrypoint) == 0 || len(p.Image.Cmd) != 1 {
		return ""
	}
	return p.Image.Cmd[0]
}

// open unpacks what fn needs, and returns what to start. Release its files when it has exited.
func (r *Runtime) open(ctx context.Context, fn *api.Function, artifact string) (*program, error) {
	// Only namespaces have read-only mounts. Landlock does not prevent changes of modes and times.
	access := imagestore.Access{ImageUser: r.isolation.imageUser(), ReadOnly: r.isolation.isolates(fn)}
	if access.ReadOnly {
		access.OptMount = optDir
	}
	files, err := r.store.Open(ctx, fn, artifact, access)
	if err != nil {
		return nil, err
	}
	p := &program{Files: files, path: r.executable(fn.Artifact), args: []string{fn.Name}}
	switch {
	case p.Image != nil:
		err = p.useImage(fn)
	case p.Root == "":
		err = r.prepare(ctx, fn, artifact)
	case fn.Web != nil && fn.Web.Command != "":
		p.path, p.args = "/bin/sh", []string{"sh", "-c", fn.Web.Command}
	case fn.Interpreter == "":
		p.path, err = findBootstrap(p.Root, p.Opt)
	default:
		err = p.useInterpreter(fn, r.runtimesDir())
	}
	if err != nil {
		r.store.Release(&p.Files)
		return nil, err
	}
	return p, nil
}

// useImage starts the function's command, or else that of its image.
func (p *program) useImage(fn *api.Function) error {
	p.args = slices.Concat(p.Image.Entrypoint, p.Image.Cmd)
	if fn.Web != nil && fn.Web.Command != "" {
		p.args = []string{"/bin/sh", "-c", fn.Web.Command}
	}
	if len(p.args) == 0 {
		return fmt.Errorf("%w: the image does not say what it starts: use --command", api.ErrInvalid)
	}
	p.path = p.args[0]
	return nil
}

// useInterpreter starts the function's interpreter with a script of package runtimes, which is in dir.
func (p *program) useInterpreter(fn *api.Function, dir string) error {
	command, ok := runtimes.Command(fn.Interpreter, dir, fn.MemoryMB, fn.Web != nil)
	if !ok {
		return fmt.Errorf("%w: %s is not on this node", api.ErrUnavailable, fn.Interpreter)
	}
	p.path, p.args = command[0], command
	return nil
}

// findBootstrap returns the program of a package, or else that of its layers.
func findBootstrap(root, opt string) (string, error) {
	for _, dir := range []string{root, opt} {
		file := filepath.Join(dir, pack.Bootstrap)
		if st, err := os.Stat(file); dir != "" && err == nil && st.Mode().IsRegular() {
			return file, nil
		}
	}
	why := "deploy source code with its interpreter and handler, like python3 and app.lambda_handler"
	if deep, err := filepath.Glob(filepath.Join(root, "*", pack.Bootstrap)); err == nil && len(deep) > 0 {
		why = fmt.Sprintf("it is in the directory %s: zip the directory's content, not the directory",
			filepath.Base(filepath.Dir(deep[0])))
	}
	return "", fmt.Errorf("%w: the zip has no file %s at its root: %s", api.ErrInvalid, pack.Bootstrap, why)
}
