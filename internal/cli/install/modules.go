package install

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

const (
	nodeModules = "node_modules"
	// layerModules is where a layer has packages.
	layerModules = "nodejs/" + nodeModules
)

// module is an installed package.
type module struct {
	dir string // in the stage, without links
	at  string // in the layer
	manifest
}

// collector makes one node_modules from what a package manager has spread over a workspace. It follows the project's
// dependencies as Node.js resolves them, and places each package as high as it can. A package that is needed in a
// second place gets a link there, so that it is still loaded once.
type collector struct {
	*nodeJob
	target Target
	stage  copyStage

	modules []*module          // breadth first, beginning with the project
	byDir   map[string]*module // by module.dir
	visible map[string]*module // by path in the layer, with the links
}

// collectModules moves what the project needs from the stage to the layer. It returns the packages with install
// scripts.
func (n *nodeJob) collectModules(t Target, s copyStage, layer string) (scripted []string, err error) {
	project := &module{dir: s.path(n.project.dir), at: "nodejs", manifest: n.manifests[n.project.dir]}
	c := &collector{nodeJob: n, target: t, stage: s, modules: []*module{project}}
	c.byDir, c.visible = map[string]*module{}, map[string]*module{}
	if err := c.follow(0); err != nil {
		return nil, err
	}
	if n.manager == yarn { // its packageExtensions add dependencies that no manifest lists
		next := len(c.modules)
		for _, name := range packagesIn(s.path(n.atRoot(nodeModules))) {
			if c.visible[path.Join(layerModules, name)] == nil {
				err = errors.Join(err, c.add(project, name, true))
			}
		}
		if err := cmp.Or(err, c.follow(next)); err != nil {
			return nil, err
		}
	}
	for _, m := range c.modules[1:] {
		scripts := m.object("scripts")
		if scripts.text("preinstall")+scripts.text("install")+scripts.text("postinstall") != "" ||
			exists(filepath.Join(m.dir, "binding.gyp")) {
			scripted = append(scripted, packageName(m.at))
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(scripted))), c.move(layer)
}

// follow adds the dependencies of the modules from an index on, and theirs.
func (c *collector) follow(from int) error {
	for i := from; i < len(c.modules); i++ {
		m, optional := c.modules[i], map[string]bool{}
		if store := strings.TrimSuffix(m.dir, filepath.FromSlash(m.text("name"))); i > 0 && c.manager == pnpm &&
			filepath.Base(store) == nodeModules { // it also has what hooks and packageExtensions add
			for _, name := range packagesIn(store) {
				optional[name] = true
			}
			delete(optional, m.text("name"))
		}
		for _, key := range []string{"peerDependencies", "dependencies", "optionalDependencies"} {
			for name := range m.object(key) {
				optional[name] = key != "dependencies"
			}
		}
		for _, name := range slices.Sorted(maps.Keys(optional)) {
			if err := c.add(m, name, optional[name]); err != nil {
				return err
			}
		}
	}
	return nil
}

// add makes a dependency visible to a module.
func (c *collector) add(from *module, name string, optional bool) error {
	dir := c.resolve(from.dir, name)
	if ok, err := c.check(from, name, dir, optional); !ok {
		return err
	}
	m, at := c.byDir[dir], path.Join(layerModules, name)
	switch seen := c.lookup(from.at, name); {
	case seen != nil && seen == m:
		return nil
	case seen != nil:
		at = path.Join(from.at, nodeModules, name)
	}
	if m == nil {
		doc, _ := readManifest(dir) // Node.js loads index.js without one
		if m = (&module{dir: dir, at: at, manifest: doc}); optional && !c.fits(doc) {
			return nil
		}
		c.byDir[dir], c.modules = m, append(c.modules, m)
	}
	c.visible[at] = m
	return nil
}

// check reports whether dir, to which a dependency resolves, belongs into the layer.
func (c *collector) check(from *module, name, dir string, optional bool) (ok bool, err error) {
	var owner, member string
	for source := range c.members {
		if c.stage.path(source) == from.dir {
			owner = source
		}
		if c.stage.path(source) == dir {
			member = source
		}
	}
	wanted, declared := c.members[owner].needs[name]
	switch {
	case member == c.project.dir || member != "" && !c.installs(member) && optional:
		return false, nil
	case member != "" && !c.installs(member):
		return false, fmt.Errorf("%s needs %s, a member of the workspace: add that to the project's dependencies",
			from.text("name"), name)
	case dir == "" && declared && !optional:
		return false, fmt.Errorf("%s did not install %s: check its settings, and update the lock file", c.manager, name)
	case dir == "":
		return false, nil
	case !within(c.stage.top, dir):
		return false, errDirectory(c.from, name, packTarball)
	case declared && member == "" && !isLocated(wanted) && c.sibling(owner, name, wanted) != "":
		return false, fmt.Errorf("the dependency %s is a member of the workspace, but %s took %[1]s@%[3]s from the "+
			`registry: depend on the member's version or "workspace:*", or on "npm:%[1]s@%[3]s"`, name, c.manager, wanted)
	}
	return true, nil
}

// resolve returns the directory of the package that Node.js loads for a name in dir, or "".
func (c *collector) resolve(dir, name string) string {
	for ; within(c.stage.top, dir) && filepath.IsLocal(name) && path.Clean(name) == name; dir = filepath.Dir(dir) {
		found := filepath.Join(dir, nodeModules, name)
		if to, err := os.Readlink(found); err == nil { // EvalSymlinks does not follow the junctions of Windows
			found = resolvePath(filepath.Dir(found), to)
		}
		if found, err := filepath.EvalSymlinks(found); err == nil {
			return found
		}
	}
	return ""
}

// lookup is resolve for the layer.
func (c *collector) lookup(at, name string) *module {
	for ; at != "."; at = path.Dir(at) {
		if m := c.visible[path.Join(at, nodeModules, name)]; m != nil {
			return m
		}
	}
	return nil
}

// fits reports whether a package is for the target's platform.
func (c *collector) fits(m manifest) bool {
	for key, want := range c.target.supportedArchitectures() {
		var list []string
		_ = json.Unmarshal(m[key], &list) // without a list, it is for all
		selects := slices.ContainsFunc(list, func(e string) bool { return e != "any" && !strings.HasPrefix(e, "!") })
		if slices.Contains(list, "!"+want[0]) || selects && !slices.Contains(list, want[0]) {
			return false
		}
	}
	return true
}

// packagesIn returns the names of the packages in a node_modules.
func packagesIn(dir string) (names []string) {
	for _, pattern := range []string{"[^.@]*", "@*/*"} {
		found, _ := fs.Glob(os.DirFS(dir), pattern) // the patterns are valid
		names = append(names, found...)
	}
	return names
}

// move moves the modules to the layer.
func (c *collector) move(layer string) (err error) {
	for file := range c.texts { // the root can be a sibling, and these can have credentials
		err = errors.Join(err, c.stage.hide(file))
	}
	// First take them apart, the innermost first.
	apart := func(m *module) string { return c.stage.top + strconv.Itoa(slices.Index(c.modules, m)) }
	for _, dir := range slices.Backward(slices.Sorted(maps.Keys(c.byDir))) {
		err = errors.Join(err, os.RemoveAll(filepath.Join(dir, nodeModules)), os.Rename(dir, apart(c.byDir[dir])))
	}
	for _, m := range c.modules[1:] {
		to := filepath.Join(layer, m.at)
		err = errors.Join(err, os.MkdirAll(filepath.Dir(to), 0o755), os.Rename(apart(m), to))
	}
	for at, m := range c.visible {
		if at != m.at {
			err = errors.Join(err, c.link(layer, at, m.at))
		}
	}
	for _, m := range c.modules[1:] {
		if c.visible[path.Join(layerModules, packageName(m.at))] == m {
			err = errors.Join(err, c.linkBin(layer, m))
		}
	}
	return err
}

// linkBin links the programs of a module, unless an earlier one has their names.
func (c *collector) linkBin(layer string, m *module) (err error) {
	programs := m.object("bin")
	if m.text("bin") != "" {
		programs = manifest{m.text("name"): m.manifest["bin"]}
	}
	for _, name := range slices.Sorted(maps.Keys(programs)) {
		base, file := path.Base(name), path.Join(m.at, programs.text(name))
		info, statErr := os.Lstat(filepath.Join(layer, file))
		if statErr != nil || !info.Mode().IsRegular() || !strings.HasPrefix(file, m.at+"/") ||
			!filepath.IsLocal(base) || base == "." || c.programs["bin/"+base] != "" {
			continue
		}
		link := path.Join(layerModules, ".bin", base)
		err = errors.Join(err, os.Chmod(filepath.Join(layer, file), 0o755), c.link(layer, link, file))
		c.linkProgram(link)
	}
	return err
}

// link adds a link to the layer. Both paths are relative to that.
func (c *collector) link(layer, name, to string) error {
	to = relative(path.Dir(name), to)
	if c.project.host == windows {
		c.programs[name] = to
		return nil
	}
	file := filepath.Join(layer, name)
	return errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.Symlink(to, file))
}
