package compile

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/rubato-faas/rubato/internal/artifact/pack"
	"github.com/rubato-faas/rubato/internal/base/bom"
	"github.com/rubato-faas/rubato/internal/cli/install"
)

const packageJSON = "package.json"

// nodePackage is a package.json. It is zero for a directory without one.
type nodePackage struct {
	dir                                string
	Type, Main                         string
	Scripts                            map[string]string
	Dependencies, OptionalDependencies map[string]string
	DevDependencies                    map[string]string
	Exports                            any
	Gypfile                            bool
}

// readPackage leaves an invalid file to the package manager, which says what is wrong with it.
func readPackage(dir string) (p nodePackage) {
	if text, err := pack.ReadFile(filepath.Join(dir, packageJSON), maxTextBytes); err == nil {
		_ = json.Unmarshal(bom.Decode(text), &p)
		p.dir = dir
	}
	return p
}

func (p *nodePackage) uses(name string) bool {
	return p.Dependencies[name]+p.DevDependencies[name] != ""
}

// needs reports whether a production dependency has a name, which can end with * as in Request.External.
func (p *nodePackage) needs(name string) bool {
	prefix, isPattern := strings.CutSuffix(name, "*")
	for _, all := range []map[string]string{p.Dependencies, p.OptionalDependencies} {
		for other := range all {
			if other == name || isPattern && strings.HasPrefix(other, prefix) {
				return true
			}
		}
	}
	return false
}

// sharedRE matches the settings that the members of a workspace extend.
var sharedRE = regexp.MustCompile(`^(?:tsconfig.*\.json|\.browserslistrc|babel\.config\..*)$`)

// inputs returns what an installation reads, and the settings at the root of the workspace.
func (p *nodePackage) inputs() []string {
	if p.dir == "" {
		return nil
	}
	project := install.Find(p.dir)
	if project == nil {
		return nil
	}
	paths := append(project.Inputs(), project.Declarations()...)
	entries, _ := os.ReadDir(project.Root()) // the build reports what it lacks
	for _, e := range entries {
		if sharedRE.MatchString(e.Name()) {
			paths = append(paths, filepath.Join(project.Root(), e.Name()))
		}
	}
	return paths
}

// prepareNode installs all dependencies of the copy, and runs the scripts that "npm install" would. It builds the other
// members of the workspace that the project depends on.
func (w *workspace) prepareNode(ctx context.Context, out *Result) error {
	project := install.Find(w.project)
	if project == nil || !exists(w.project, packageJSON) || exists(w.path("out", "prepared")) {
		return nil
	}
	if err := w.installAll(ctx, project); err != nil {
		return err
	}
	for _, dir := range append(project.Siblings(), w.project) {
		for _, name := range []string{"postinstall", "prepare", "build"} {
			if readPackage(dir).Scripts[name] == "" || name == "build" && dir == w.project {
				continue
			}
			err := w.runScript(ctx, dir, name)
			if err != nil && name == "prepare" && ctx.Err() == nil { // most install hooks of Git, and find no repository
				out.Warnings = append(out.Warnings, w.explain(err).Error())
			} else if err != nil {
				return err
			}
		}
	}
	return os.WriteFile(w.path("out", "prepared"), nil, 0o600)
}

// installAll keeps the node_modules of the last build, if the same files declare them.
func (w *workspace) installAll(ctx context.Context, project *install.Project) error {
	digest, err := w.sources.digest("", install.Declares)
	if installed, _ := os.ReadFile(w.path("installed")); err != nil || string(installed) == digest {
		return err
	}
	err = os.RemoveAll(w.path("installed"))
	for _, dir := range append(project.Siblings(), project.Root(), w.project) {
		err = errors.Join(err, os.RemoveAll(filepath.Join(dir, nodeModules)))
	}
	if err != nil {
		return err
	}
	if err := project.InstallForBuild(ctx, w.Scripts, w.Progress); err != nil {
		return err
	}
	return os.WriteFile(w.path("installed"), []byte(digest), 0o600)
}

// runScript uses npm also for pnpm's and Yarn's projects, since it runs none of their hooks.
func (w *workspace) runScript(ctx context.Context, dir, name string) error {
	what := "npm run " + name
	if dir != w.project {
		what += " in " + dir
	}
	// Without standalone output, Next.js needs most of node_modules and a writable directory.
	env := []string{"HUSKY=0", "NEXT_PRIVATE_STANDALONE=true", "npm_config_update_notifier=false"}
	return w.run(ctx, what, dir, env, "npm", "run", name)
}

// leftovers returns the intermediate directories below dir, and the settings of package managers.
func leftovers(dir string) (omit []fs.FileInfo) {
	generated := Generated(Request{Dir: dir})
	_ = filepath.WalkDir(dir, func(file string, d fs.DirEntry, err error) error { // packing reports errors
		if err != nil || file == dir || isOutput(d.Name()) || !generated(file, d.IsDir()) {
			return nil //nolint:nilerr // see above
		}
		if info, err := d.Info(); err == nil {
			omit = append(omit, info)
		}
		if d.IsDir() {
			return fs.SkipDir
		}
		return nil
	})
	if project := install.Find(dir); project != nil {
		omit = append(omit, project.Omit()...)
	}
	return omit
}

// markModule keeps the .js files in dir ES modules, although the project's package.json is not there.
func markModule(dir string) error {
	if info, err := os.Stat(dir); err != nil || !info.IsDir() || exists(dir, packageJSON) {
		return err
	}
	return os.WriteFile(filepath.Join(dir, packageJSON), fmt.Appendln(nil, `{"type": "module"}`), 0o600)
}
