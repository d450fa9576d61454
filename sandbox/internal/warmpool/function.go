package warmpool

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
)

// maxFiles limits the package of a function in a pre-started interpreter. Linking each file takes some 10 µs.
const maxFiles = 500

// startupVariables are the prefixes of variables that an interpreter reads only when it starts.
var startupVariables = []string{"LD_", "MALLOC_", "NODE_EXTRA_", "NODE_OPTIONS", "NODE_PATH", "PYTHON", "UV_"}

// Placeholder stands for the function that a pre-started interpreter does not have yet. It has no artifact.
func Placeholder(interpreter string, memoryMB int) *api.Function {
	return &api.Function{
		Name: "spare", Runtime: api.RuntimeProcess, MemoryMB: memoryMB, Env: map[string]string{"RUBATO_SPARE": "1"},
		Extras: api.Extras{Package: api.PackageZip, Interpreter: interpreter, Isolated: true},
	}
}

// Eligible reports whether fn's settings allow a pre-started interpreter, whose mounts have no layers and no GPUs.
func Eligible(fn *api.Function) bool {
	for name := range fn.Env {
		if slices.ContainsFunc(startupVariables, func(prefix string) bool { return strings.HasPrefix(name, prefix) }) {
			return false
		}
	}
	return fn.Interpreter != "" && fn.Web == nil && len(fn.Layers) == 0 && fn.Needs.Accelerator == ""
}

// Small reports whether dir has few enough files for Link.
func Small(dir string) bool {
	n := 0
	err := filepath.WalkDir(dir, func(_ string, _ fs.DirEntry, err error) error {
		if n++; n > maxFiles {
			return fs.ErrInvalid
		}
		return err
	})
	return err == nil
}

// Link fills the directory to, which an interpreter has mounted already, with hard links to the content of from.
func Link(from, to string) error {
	return filepath.WalkDir(from, func(path string, d fs.DirEntry, err error) error {
		if err != nil || path == from {
			return err
		}
		name := filepath.Join(to, strings.TrimPrefix(path, from))
		switch d.Type() {
		case fs.ModeDir:
			return os.Mkdir(name, 0o755)
		case fs.ModeSymlink:
			target, err := os.Readlink(path)
			if err != nil {
				return err
			}
			return os.Symlink(target, name)
		}
		return os.Link(path, name)
	})
}
