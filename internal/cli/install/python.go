package install

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"
)

// glibcMinor is the oldest glibc 2.x that nodes are assumed to have: that of Debian 10 and RHEL 8.
const glibcMinor = 28

// pyprojectFile is what matters of pyproject.toml.
type pyprojectFile struct {
	Project struct {
		Name, Version         string
		Dependencies, Dynamic []string
		Extras                map[string][]string `toml:"optional-dependencies"`
		Scripts               map[string]string
	}
	BuildSystem struct {
		Backend string `toml:"build-backend"`
	} `toml:"build-system"`
	Tool struct {
		UV *struct {
			Sources   map[string]any
			Workspace struct{ Members, Exclude []string }
			Backend   struct {
				ModuleRoot *string `toml:"module-root"`
			} `toml:"build-backend"`
		}
		Poetry struct{ Dependencies map[string]any }
	}
}

func (j *job) readTOML(file string, into any) error {
	text, err := j.read(file)
	if err != nil {
		return err
	}
	if _, err := toml.Decode(text, into); err != nil {
		return fmt.Errorf("%s: %w", filepath.Base(file), err)
	}
	return nil
}

func (p *Project) planPython(j *job) error {
	w := p.workspace(pythonMember)
	if j.from == uvLock && w.root != p.dir { // a lock file of its own
		w = p.alone(pythonMember)
	} else if p.usesRootLock(j, w) {
		j.from = uvLock
	}
	var doc pyprojectFile
	if p.first(pyproject) != "" || j.from == uvLock {
		if err := j.readTOML(p.path(pyproject), &doc); err != nil {
			return err
		}
	}
	j.empty = true
	tool := pythonTool{dir: p.dir, host: p.host, uv: j.from == uvLock || doc.Tool.UV != nil || p.first("uv.toml") != ""}
	list := func(context.Context, Target, string) (string, error) { return requirements, nil }
	var err error
	switch s := (scanner{j, p}); j.from {
	case uvLock:
		list, err = tool.export, p.scanLock(j, w)
	case requirements:
		err = s.file(p.path(requirements), 0)
		err = cmp.Or(p.checkSiblings(j, w, buildWheel), err)
	case pyproject:
		text := strings.Join(doc.Project.Dependencies, "\n")
		err = errors.Join(p.checkUnlocked(&doc), s.text(pyproject, text, 0))
		err = cmp.Or(p.checkSiblings(j, w, `run "uv lock" there`), err)
		list = func(_ context.Context, _ Target, work string) (string, error) {
			file := filepath.Join(work, requirements)
			return file, os.WriteFile(file, []byte(text), 0o600)
		}
	}
	if j.own = p.srcLayout(); j.own != nil {
		fmt.Fprintf(j.inputs, "%#v\n", *j.own)
	}
	j.run = func(ctx context.Context, t Target, work, layer string) (warnings []string, err error) {
		if !j.empty {
			file, err := list(ctx, t, work)
			if err != nil {
				return nil, err
			}
			if warnings, err = tool.install(ctx, t, work, filepath.Join(layer, "python"), "-r", file); err != nil {
				return nil, err
			}
		}
		more, err := tool.complete(ctx, t, j, work, layer)
		return append(warnings, more...), err
	}
	return err
}

// complete adds what the installer has not put into the layer, and makes that independent of this machine.
func (p pythonTool) complete(ctx context.Context, t Target, j *job, work, layer string) ([]string, error) {
	dir := filepath.Join(layer, "python")
	warnings, err := p.addServer(ctx, t, j.protocol, work, dir)
	if err == nil && p.host == windows {
		err = replacePythonLaunchers(dir)
	}
	if err != nil {
		return nil, err
	}
	return warnings, errors.Join(removeLocalPaths(dir), j.addSiblings(dir), customizeSite(dir, j.own),
		j.linkPrograms(layer, "python/bin"))
}

// checkUnlocked rejects a project whose list of dependencies in pyproject.toml is not the whole truth.
func (p *Project) checkUnlocked(doc *pyprojectFile) error {
	switch {
	case doc.Tool.UV != nil && len(doc.Tool.UV.Sources) > 0:
		return errors.New(`pyproject.toml has tool.uv.sources, but there is no uv.lock: run "uv lock"`)
	case len(doc.Tool.Poetry.Dependencies) > 0 || p.first("poetry.lock", "pdm.lock") != "":
		return errors.New("--install does not read the files of Poetry or PDM: export them to requirements.txt")
	case slices.Contains(doc.Project.Dynamic, "dependencies"):
		return errors.New("pyproject.toml has dynamic dependencies: list them in requirements.txt")
	}
	return nil
}

// pythonTool runs pip or uv. It does so in the project, for the relative paths and settings there.
type pythonTool struct {
	dir, host string
	uv        bool // the project uses uv. Others get pip if it is installed, because uv ignores the indexes in pip.conf
}

// export converts uv.lock to a file that "uv pip" can install for any platform.
func (p pythonTool) export(ctx context.Context, t Target, work string) (string, error) {
	file := filepath.Join(work, "pylock.toml")
	args := []string{"uv", "export", "--quiet", "--locked", "--no-default-groups", "--no-emit-workspace", "-o", file}
	if !t.Scripts {
		args = append(args, "--no-build")
	}
	_, err := run(ctx, p.dir, nil, args...)
	return file, err
}

// install installs into dir. files are the arguments that name the requirements.
func (p pythonTool) install(ctx context.Context, t Target, work, dir string, files ...string) ([]string, error) {
	var warnings []string
	var err error
	var pip []string
	var version string
	if !p.uv {
		pip, version = p.findPip(ctx, t.Version)
	}
	args := uvArgs(t)
	if pip != nil {
		if args, err = p.pipArgs(ctx, pip, t, work); err != nil {
			return nil, err
		}
	} else if _, err := exec.LookPath("uv"); err != nil && !p.uv {
		return nil, errors.Join(ctx.Err(), errors.New("--install needs pip or uv, but neither is in PATH"))
	} else {
		version = t.Version // uv finds that interpreter
	}
	if t.Scripts {
		if err := t.checkLocal(version); err != nil {
			return nil, err
		}
	} else if version != t.Version {
		warnings = append(warnings, fmt.Sprintf("pip evaluates markers such as python_version for its own Python %s, "+
			"so dependencies that only %s needs may be missing: install pip%[2]s, or use uv", version, t.Version))
	}
	_, err = run(ctx, p.dir, pipEnv, slices.Concat(args, []string{"--quiet", "--target", dir}, files)...)
	if err != nil && !t.Scripts && ctx.Err() == nil {
		err = fmt.Errorf("%w\nonly wheels for %v are installed; --install-scripts also builds from source", err, t)
	}
	return warnings, err
}

// pipEnv overrides the user's settings that conflict with --target.
var pipEnv = []string{"PIP_REQUIRE_VIRTUALENV=0", "PIP_USER=0"}

var pipPythonRE = regexp.MustCompile(`\(python (\d+\.\d+)\)`)

// findPip returns the command for the user's pip, and the version of its Python. It prefers the one for the version
// want.
func (p pythonTool) findPip(ctx context.Context, want string) (pip []string, version string) {
	commands := [][]string{{"pip"}, {"pip3"}, {"pip" + want}}
	if p.host == windows { // by default, Python's installer puts only this launcher into PATH
		commands = append(commands, []string{"py", "-" + want, "-m", "pip"}, []string{"py", "-m", "pip"})
	}
	for _, command := range commands {
		out, _ := run(ctx, p.dir, nil, append(command, "--version")...) // a version manager's shim can fail
		found := pipPythonRE.FindStringSubmatch(out)
		if found != nil && found[1] == want {
			return command, want
		} else if found != nil && pip == nil {
			pip, version = command, found[1]
		}
	}
	return pip, version
}

func (p pythonTool) pipArgs(ctx context.Context, pip []string, t Target, work string) ([]string, error) {
	args := []string{"install", "--no-compile", "--no-input", "--disable-pip-version-check"}
	if t.Scripts {
		return slices.Concat(pip, args), nil
	}
	arch := archNames[t.Arch].wheel
	args = append(args, "--only-binary=:all:", "--implementation=cp", "--python-version="+t.Version)
	for minor := glibcMinor; minor >= 5; minor-- { // pip does not add the older ones
		args = append(args, fmt.Sprintf("--platform=manylinux_2_%d_%s", minor, arch))
	}
	args = append(args, "--platform=manylinux2014_"+arch, "--platform=linux_"+arch)
	command, err := guardPip(ctx, pip, arch, p.dir, work)
	return append(command, args...), err
}

func uvArgs(t Target) []string {
	args := []string{"uv", "pip", "install", "--link-mode=copy"} // links would share files with uv's cache
	if t.Scripts {
		return append(args, "--python="+t.Version)
	}
	return append(args, "--no-build", "--python-version="+t.Version,
		fmt.Sprintf("--python-platform=%s-manylinux_2_%d", archNames[t.Arch].wheel, glibcMinor))
}

// localRecordRE matches the lines of a package's RECORD for files that name paths of this machine.
var localRecordRE = regexp.MustCompile(`(?m)^(?:(?:\.\./)*bin/|[^/\n]*/(?:direct_url|uv_cache)\.json,).*\n`)

// removeLocalPaths removes what installers note about this machine and the origin of packages. It can have credentials,
// and would give each machine a different layer.
func removeLocalPaths(dir string) error {
	infos, err := fs.Glob(os.DirFS(dir), "*.dist-info")
	err = errors.Join(err, os.RemoveAll(filepath.Join(dir, ".lock")))
	for _, info := range infos {
		at := func(name string) string { return filepath.Join(dir, info, name) }
		record, readErr := os.ReadFile(at("RECORD"))
		err = errors.Join(err, readErr, os.RemoveAll(at("direct_url.json")), os.RemoveAll(at("uv_cache.json")),
			os.WriteFile(at("RECORD"), localRecordRE.ReplaceAll(record, nil), 0o644))
	}
	return err
}
