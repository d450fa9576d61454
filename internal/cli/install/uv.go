package install

import (
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"slices"
)

// uvLockFile is what matters of uv.lock.
type uvLockFile struct{ Package []uvPackage }

type uvPackage struct {
	Name         string
	Source       struct{ Editable, Directory string }
	Dependencies []uvDependency
	Extras       map[string][]uvDependency `toml:"optional-dependencies"`
}

type uvDependency struct {
	Name  string
	Extra []string
}

// needs returns the names of a package's dependencies, also indirect ones, on any platform.
func (l uvLockFile) needs(name string) map[string]bool {
	names, seen := map[string]bool{}, map[[2]string]bool{}
	var visit func(name, extra string)
	visit = func(name, extra string) {
		if seen[[2]string{name, extra}] {
			return
		}
		seen[[2]string{name, extra}] = true
		for _, pkg := range l.Package {
			if pkg.Name != name {
				continue
			}
			for _, d := range slices.Concat(pkg.Dependencies, pkg.Extras[extra]) {
				names[d.Name] = true
				for _, extra := range append([]string{""}, d.Extra...) {
					visit(d.Name, extra)
				}
			}
		}
	}
	visit(name, "")
	return names
}

// usesRootLock reports whether a project with only a pyproject.toml is installed from its workspace's lock file.
func (p *Project) usesRootLock(j *job, w workspace) bool {
	if j.from != pyproject || !exists(filepath.Join(w.root, uvLock)) {
		return false
	}
	if _, err := exec.LookPath("uv"); err != nil && len(w.siblings(p.dir, false)) == 0 {
		j.files = append(j.files, filepath.Join(w.root, uvLock))
		j.warnf("uv is not in PATH, so pip installed the latest matching versions, and ignored the workspace's uv.lock")
		return false
	}
	return true
}

// scanLock reads uv.lock, finds the siblings to copy, and rejects the other directories, which uv would build in place.
func (p *Project) scanLock(j *job, w workspace) error {
	var lock uvLockFile
	err := j.readTOML(filepath.Join(w.root, uvLock), &lock)
	j.empty = false // uv must check that the lock file is up to date, also for the other members
	for _, dir := range w.dirs() {
		for _, name := range []string{pyproject, "uv.toml"} {
			if file := filepath.Join(dir, name); dir != p.dir && exists(file) {
				_, readErr := j.read(file)
				err = errors.Join(err, readErr)
			}
		}
	}
	if err != nil {
		return err
	}
	needs := lock.needs(w.members[p.dir].name)
	for _, pkg := range lock.Package {
		local := pkg.Source.Editable + pkg.Source.Directory
		switch dir := resolvePath(w.root, local); {
		case local == "" || dir == p.dir || len(w.members) > 1 && !needs[pkg.Name]:
		case w.members[dir].dir == "":
			return errDirectory(uvLock, pkg.Name, addWheel)
		default:
			sibling, err := readPythonPackage(dir)
			if err != nil {
				return err
			}
			if len(sibling.entries) == 0 || sibling.native {
				return fmt.Errorf("the dependency %s in %s is not a package of plain Python files: %s", pkg.Name, dir,
					addWheel)
			}
			j.sources[dir] = &source{name: pkg.Name, only: sibling.entries, python: sibling}
		}
	}
	return nil
}

const addWheel = `build it with "uv build", and add the .whl file`

// addSiblings copies the siblings' modules into the directory of installed packages. Building them would run their
// build backends.
func (j *job) addSiblings(dir string) (err error) {
	for _, from := range slices.Sorted(maps.Keys(j.sources)) {
		s := j.sources[from]
		err = errors.Join(err, s.unpack(dir, s.python.installedName), s.python.writeMetadata(dir))
	}
	return err
}
