package compile

import (
	"bytes"
	"cmp"
	"context"
	"debug/buildinfo"
	"fmt"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/internal/artifact/pack"
)

// golang builds a Go main package into the package's bootstrap.
type golang struct {
	module string   // the directory of go.mod
	work   string   // that of go.work, or ""
	mains  []string // packages, relative to the project
}

// findGo finds the main package in a directory, or else those in its cmd.
func findGo(dir string) *golang {
	dir = realPath(dir)
	g := &golang{module: above(dir, "go.mod"), work: above(dir, "go.work")}
	if g.module == "" {
		return nil
	}
	if isMain(dir) {
		g.mains = []string{"."}
		return g
	}
	commands, _ := os.ReadDir(filepath.Join(dir, "cmd")) // then it has none
	for _, c := range commands {
		if isMain(filepath.Join(dir, "cmd", c.Name())) {
			g.mains = append(g.mains, "./cmd/"+c.Name())
		}
	}
	if g.mains == nil && isMain(filepath.Join(dir, "cmd")) && readPackage(dir).Scripts["build"] == "" {
		g.mains = []string{"./cmd"}
	}
	if g.mains == nil {
		return nil
	}
	return g
}

// above returns the nearest directory with this file, or "".
func above(dir, name string) string {
	for ; !exists(dir, name); dir = filepath.Dir(dir) {
		if dir == filepath.Dir(dir) {
			return ""
		}
	}
	return dir
}

func isMain(dir string) bool {
	entries, _ := os.ReadDir(dir) // then it is no package
	return slices.ContainsFunc(entries, func(e os.DirEntry) bool {
		if name := e.Name(); filepath.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go") {
			return false
		}
		f, err := parser.ParseFile(token.NewFileSet(), filepath.Join(dir, e.Name()), nil,
			parser.PackageClauseOnly|parser.ParseComments)
		if err != nil || f.Name.Name != "main" {
			return false
		}
		// Generators and tools have such a constraint, beside other packages.
		return len(f.Comments) == 0 || !toolRE.MatchString(f.Comments[0].List[0].Text)
	})
}

var (
	toolRE = regexp.MustCompile(`^//go:build (?:ignore|tools|mage|generate)\b`)
	// localRE matches a directory in go.mod's replace, or in go.work's use.
	localRE = regexp.MustCompile(`(?m)(?:=>|^\s*use|^)[ \t]*"?(\.\.?(?:/[^\s"]*)?)"?\s*(?://.*)?$`)
)

func (g *golang) String() string { return "go build" }

// inputs returns the module, and the local modules that it or its workspace refers to.
func (g *golang) inputs() []string {
	paths, files := []string{g.module}, []string{filepath.Join(g.module, "go.mod")}
	if g.work != "" {
		files = append(files, filepath.Join(g.work, "go.work"))
		paths = append(paths, files[1], files[1]+".sum")
	}
	for _, file := range files {
		text, _ := pack.ReadFile(file, maxTextBytes) // go reports it
		for _, found := range localRE.FindAllSubmatch(text, -1) {
			paths = append(paths, filepath.Join(filepath.Dir(file), string(found[1])))
		}
	}
	return paths
}

// lambdaModule makes a program a client of the Runtime API. Any other is taken for a web server.
const lambdaModule = "github.com/aws/aws-lambda-go"

func (g *golang) build(ctx context.Context, w *workspace, out *Result) error {
	if len(g.mains) > 1 {
		return fmt.Errorf("%s has several programs (%s): deploy the directory of one", w.Dir, strings.Join(g.mains, ", "))
	}
	arch, err := w.Arch()
	if err != nil {
		return err
	}
	out.Path, err = w.once(arch, func(dir string) error {
		env := []string{"GOOS=linux", "GOARCH=" + arch, "CGO_ENABLED=" + cmp.Or(os.Getenv("CGO_ENABLED"), "0")}
		if g.work == "" {
			env = append(env, "GOWORK=off") // not one above the cache
		}
		if err := copyAssets(w, dir, goSourceRE); err != nil {
			return err
		}
		return w.run(ctx, g.String(), w.project, env,
			"go", "build", "-trimpath", "-buildvcs=false", "-o", filepath.Join(dir, pack.Bootstrap), g.mains[0])
	})
	if err != nil && os.Getenv("CGO_ENABLED") != "1" && g.mayNeedCgo(w, err) {
		return fmt.Errorf("%w\n%s", err, cgoAdvice)
	} else if err != nil {
		return err
	}
	out.Warnings = unbuiltFrontEnds(w, g.mains[0])
	out.Omit = leftovers(out.Path)
	info, err := buildinfo.ReadFile(filepath.Join(out.Path, pack.Bootstrap))
	if err != nil {
		return err
	}
	uses := func(module string) bool {
		return slices.ContainsFunc(info.Deps, func(m *debug.Module) bool { return m.Path == module })
	}
	if !uses(lambdaModule) {
		out.Start.Command = "./" + pack.Bootstrap
	}
	if uses(sqliteModule) && os.Getenv("CGO_ENABLED") != "1" {
		out.Warnings = append(out.Warnings, sqliteModule+" will fail: "+cgoAdvice)
	}
	return nil
}

// sqliteModule builds without cgo, and then fails when it is used.
const sqliteModule = "github.com/mattn/go-sqlite3"

const cgoAdvice = "cgo is off: on Linux with the nodes' architecture and C library, run CGO_ENABLED=1 rubato deploy " +
	"with the same arguments; elsewhere, deploy a container image (--image)"

// mayNeedCgo reports whether a build may have failed because the files that import C were left out.
func (g *golang) mayNeedCgo(w *workspace, err error) bool {
	for file := range w.sources.files {
		if filepath.Ext(file) != ".go" {
			continue
		}
		text, _ := pack.ReadFile(file, maxTextBytes) // go has reported it
		if bytes.Contains(text, []byte(`import "C"`)) {
			return true
		}
	}
	return strings.Contains(err.Error(), "build constraints exclude all Go files")
}

// unbuiltFrontEnds warns of the build scripts beside a Go program.
func unbuiltFrontEnds(w *workspace, main string) (warnings []string) {
	for _, file := range slices.Sorted(maps.Keys(w.sources.files)) {
		if filepath.Base(file) == packageJSON && readPackage(filepath.Dir(file)).Scripts["build"] != "" {
			script := "npm run build"
			if dir := relative(realPath(w.Dir), filepath.Dir(file)); dir != "." {
				script = "(cd " + dir + " && npm install && npm run build)"
			}
			warnings = append(warnings, fmt.Sprintf("the build script of %s is not run, and a dist that Git ignores "+
				`is left out. To build both, use --build-command "%s && CGO_ENABLED=0 GOOS=linux go build `+
				`-o bootstrap %s" --command ./bootstrap`,
				relative(realPath(w.Dir), file), script, main))
		}
	}
	return warnings
}

// goSourceRE matches what only a build needs, and an earlier one's program.
var goSourceRE = regexp.MustCompile(`\.go$|(?:^|/)(?:go\.(?:mod|sum|work|work\.sum)$|vendor/|testdata/)|^bootstrap$`)
