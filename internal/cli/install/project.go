// Package install installs the dependencies of a Python or Node.js project for "rubato deploy --install". It runs the
// user's pip, uv, npm, pnpm or Yarn in a cache directory, and returns the result as a layer. Only InstallForBuild
// writes to the project, and nothing contacts a cluster. Any number of goroutines and processes can share a cache.
package install

import (
	"bytes"
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/rubato-faas/rubato/internal/artifact/pack"
	"github.com/rubato-faas/rubato/internal/base/bom"
)

// The files that declare dependencies.
const (
	uvLock       = "uv.lock"
	requirements = "requirements.txt"
	pyproject    = "pyproject.toml"
	packageJSON  = "package.json"
)

// Project is a directory that declares dependencies.
type Project struct {
	dir   string            // absolute
	files map[string]string // by interpreter: the file that counts
	host  string            // this machine's operating system, as in runtime.GOOS
}

// Find returns the project at path, or nil if that is no directory with one of the files above.
func Find(path string) *Project {
	dir, err := filepath.Abs(path)
	if err == nil {
		dir, err = filepath.EvalSymlinks(dir)
	}
	if err != nil {
		return nil // packing reports it
	}
	p := &Project{dir: dir, host: runtime.GOOS, files: map[string]string{}}
	if file := p.first(uvLock, requirements, pyproject); file != "" {
		p.files[pack.Python] = file
	}
	if p.first(packageJSON) != "" {
		p.files[pack.Node] = packageJSON
	}
	if len(p.files) == 0 {
		return nil
	}
	return p
}

// first returns the first of these files that the project has, or "".
func (p *Project) first(names ...string) string {
	for _, name := range names {
		if _, err := os.Stat(p.path(name)); err == nil {
			return name
		}
	}
	return ""
}

// path resolves a path that is relative to the project.
func (p *Project) path(name string) string { return resolvePath(p.dir, name) }

// Interpreter returns the interpreter whose dependencies to install. detected is that of the function, if it is known.
func (p *Project) Interpreter(detected string) (string, error) {
	python, node := p.files[pack.Python], p.files[pack.Node]
	switch {
	case p.files[detected] != "":
		return detected, nil
	case detected != "":
		return "", fmt.Errorf("the function runs on %s, but its directory has only %s", detected, cmp.Or(python, node))
	case node == "":
		return pack.Python, nil
	case python == "":
		return pack.Node, nil
	}
	return "", fmt.Errorf("found both %s and %s: select one with --runtime python3 or nodejs", python, node)
}

// toolSettings are files in which package managers keep credentials.
var toolSettings = []string{npmrc, yarnrc, yarnrcYAML, "pip.conf", "pip.ini", "uv.toml", ".pypirc", ".netrc"}

// Omit returns what must not be packed: packages that were installed for this machine, and the settings of package
// managers.
func (p *Project) Omit() (omit []fs.FileInfo) {
	members := p.workspace(nodeMember).members
	_ = filepath.WalkDir(p.dir, func(file string, d fs.DirEntry, err error) error { // packing reports errors
		if err != nil || file == p.dir {
			return nil //nolint:nilerr // see above
		}
		replaced := file == p.path(".venv") || d.Name() == nodeModules && members[filepath.Dir(file)].dir != ""
		if replaced || slices.Contains(toolSettings, d.Name()) {
			if info, err := d.Info(); err == nil {
				omit = append(omit, info)
			}
		}
		if d.IsDir() && (replaced || d.Name() == ".git") {
			return fs.SkipDir
		}
		return nil
	})
	return omit
}

// Missing returns the file that declares dependencies for an interpreter, if none are installed in the project.
func (p *Project) Missing(detected string) string {
	interpreter, err := p.Interpreter(detected)
	if err != nil || p.installed(interpreter) {
		return ""
	}
	if j, err := p.job(interpreter); err == nil && j.empty {
		return ""
	}
	return p.files[interpreter]
}

// installed reports whether "npm install" or "pip install -t ." has run in the project.
func (p *Project) installed(interpreter string) bool {
	if interpreter == pack.Node {
		return p.first("node_modules") != ""
	}
	found, _ := fs.Glob(os.DirFS(p.dir), "*.dist-info") // the pattern is valid
	return len(found) > 0
}

// maxTextBytes limits a lock file, or another file that declares dependencies. A larger one is an error.
const maxTextBytes = 64 << 20

// readText returns a file as UTF-8 with LF line endings. PowerShell writes the output of "pip freeze" as UTF-16.
func readText(file string) (string, error) {
	text, err := pack.ReadFile(file, maxTextBytes)
	if err != nil {
		return "", err
	}
	text = bom.Decode(text)
	if !utf8.Valid(text) || bytes.IndexByte(text, 0) >= 0 {
		return "", fmt.Errorf("%s is neither UTF-8 nor UTF-16 with a byte order mark: save it as UTF-8", file)
	}
	return strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(text)), nil
}
