// Package compile builds a project for "rubato deploy --build": with its build script, with esbuild, Wrangler or Go,
// or with the user's command. It works on a copy of the sources in a cache directory, never writes to the project, and
// does not contact a cluster. It runs the project's code. Any number of goroutines and processes can share a cache.
package compile

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"time"

	"github.com/rubato-faas/rubato/internal/artifact/pack"
	"github.com/rubato-faas/rubato/internal/cli/install"
)

// timeout limits a build. Its programs are then terminated.
const timeout = 30 * time.Minute

// Values of Request.Format.
const (
	FormatESM      = "esm"
	FormatCommonJS = "cjs"
)

// Request says what to build.
type Request struct {
	// Dir is the project's directory.
	Dir string
	// Command replaces the build that is detected. Output is what to pack afterwards, relative to Dir.
	Command, Output string
	// Handler is the one that the user has named, if any.
	Handler string
	// Arch returns the architecture of the nodes. Only a Go build calls it.
	Arch func() (string, error)
	// Legacy reports whether to make the legacy bundle: servers are bundled too, and classes can get other names. Only
	// builds with esbuild call it. It may be nil.
	Legacy func() (bool, error)
	// External are packages that stay out of a bundle. Format is the bundle's, if package.json is not to decide.
	External []string
	Format   string
	// Workerd builds a Wrangler project for Cloudflare's runtime.
	Workerd bool
	// Env has variables for the build's programs, like NAME=value. They override the user's.
	Env []string
	// Scripts lets dependencies run code while they are installed.
	Scripts bool
	// Omit are files that the build does not get.
	Omit []fs.FileInfo
	// Cache is the directory for the copies of all projects.
	Cache string
	// Progress gets a line for each step.
	Progress io.Writer
}

// Result is the output of a build. It stays valid until Close.
type Result struct {
	// Path is the directory or file to pack, without Omit.
	Path string
	Omit []fs.FileInfo
	// Project is the built copy of the project if the output needs its production dependencies, and otherwise empty.
	Project string
	// Handler is the name that Request.Handler has in the output, if that is another one.
	Handler string
	// Start is how the output starts, unless the user says so. If it is zero, the output has to tell.
	Start Start
	// Workerd is the runtime that the output needs in a layer. It is nil unless Request.Workerd is set.
	Workerd *install.Workerd
	// Warnings say what may not work as the project's author expects.
	Warnings []string

	unlock func()
}

// Start is a start command of a web server, or a handler. Web makes that an application.
type Start struct {
	Command, Handler string
	Web              bool
}

// Close lets other builds of the project run.
func (r *Result) Close() { r.unlock() }

// method is one way to build.
type method interface {
	// String completes "building DIR with".
	String() string
	// inputs returns the files and directories outside the project that the build reads.
	inputs() []string
	// build makes the output in w, unless it has that already, and describes it in out.
	build(ctx context.Context, w *workspace, out *Result) error
}

// ErrNothing means that a project has no build that is known.
var ErrNothing = errors.New(`nothing to build: want a "build" script in package.json, a TypeScript handler or ` +
	"Worker, or a Go main package. For other projects, use --build-command and --build-output")

// choose returns the method for a project, or nil.
func choose(r *Request) method {
	node := readPackage(r.Dir)
	if r.Workerd {
		return &worker{script{node: node, command: r.Command}}
	}
	if r.Command != "" {
		return &script{node: node, command: r.Command}
	}
	if g := findGo(r.Dir); g != nil {
		return g
	}
	if b := namedBundle(r.Dir, node, r.Handler); b != nil {
		return b
	}
	if node.Scripts["build"] != "" {
		return &script{node: node}
	}
	if b := guessBundle(r.Dir, node); b != nil {
		return b
	}
	file, export := splitHandler(r.Handler)
	if entry := findFile(r.Dir, file, javaScript); entry != "" {
		return &bundle{node: node, entry: entry, export: export, named: true}
	}
	return nil
}

// Unbuilt says what a directory is if Run can build it, such as "a Go program". Otherwise it returns "".
func Unbuilt(dir, handler string) string {
	switch m := choose(&Request{Dir: dir, Handler: handler}).(type) {
	case *golang:
		return "a Go program"
	case *script:
		return "a project with a build script"
	case *bundle:
		if isTypeScript(m.entry) {
			return "a TypeScript project"
		}
	}
	return ""
}

// Inputs returns the files and directories that Run reads, without what Generated matches.
func Inputs(r Request) []string {
	if m := choose(&r); m != nil {
		return append([]string{r.Dir}, m.inputs()...)
	}
	return []string{r.Dir}
}

// Run builds a project, unless its last build had the same sources.
func Run(ctx context.Context, r Request) (_ *Result, err error) {
	if info, err := os.Stat(r.Dir); err != nil {
		return nil, err
	} else if !info.IsDir() {
		return nil, fmt.Errorf("%s: want the project's directory, not a file", r.Dir)
	}
	if r.Output != "" && !filepath.IsLocal(r.Output) {
		return nil, fmt.Errorf("output %s: want a relative path in the project", r.Output)
	}
	m := choose(&r)
	if m == nil {
		return nil, fmt.Errorf("%s: %w", r.Dir, ErrNothing)
	}
	if _, isScript := m.(*script); r.Output != "" && !isScript {
		return nil, fmt.Errorf("%s is built with %v, whose output is known: remove --build-output, or add "+
			"--build-command", r.Dir, m)
	}
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("timeout after %v", timeout))
	defer cancel()
	w, err := openWorkspace(ctx, &r, m)
	if err != nil {
		return nil, err
	}
	out := &Result{unlock: w.unlock}
	if err := m.build(ctx, w, out); err != nil {
		out.Close()
		return nil, explainOutside(w.Dir, w.explain(err))
	}
	return out, nil
}

var (
	// parentPathRE matches a JSON string with a path that begins in the parent directory.
	parentPathRE = regexp.MustCompile(`"(?:\./)?\.\.(?:/[^"\n]{0,200})?"`)
	// unresolvedRE matches what esbuild, tsc, webpack and Vite say about a missing file.
	unresolvedRE = regexp.MustCompile(`(?i)resolve|cannot (?:find|read)|not found`)
)

// explainOutside adds the likely cause to the error of a build that has missed a file.
func explainOutside(dir string, err error) error {
	for _, name := range []string{"tsconfig.json", "jsconfig.json"} {
		text, _ := pack.ReadFile(filepath.Join(dir, name), maxTextBytes) // most projects lack one
		if found := parentPathRE.Find(text); found != nil && unresolvedRE.MatchString(err.Error()) {
			return fmt.Errorf("%w\n%s names %s, which is outside the project. The build runs in a copy that has only the "+
				"project and its workspace packages: make that directory such a package, or build first and deploy the output",
				err, name, found)
		}
	}
	return err
}

func exists(parts ...string) bool {
	_, err := os.Stat(filepath.Join(parts...))
	return err == nil
}
