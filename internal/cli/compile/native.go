package compile

import (
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"
)

// installedDir returns the real directory of a package as another one finds it, or "".
func installedDir(from, name string) string {
	dir := above(from, filepath.Join(nodeModules, name))
	if dir == "" {
		return ""
	}
	return realPath(filepath.Join(dir, nodeModules, name))
}

// nativeDependencies returns those that load machine code, if deep also through their own dependencies. They cannot be
// bundled, so they are installed for the nodes.
func nativeDependencies(project string, deep bool) (names []string) {
	known := map[string]bool{} // by directory
	var loadsNative func(dir string) bool
	loadsNative = func(dir string) bool {
		if native, seen := known[dir]; seen || dir == "" {
			return native
		}
		known[dir] = isNative(dir)
		// A member of the workspace may be TypeScript, so it stays in the bundle without its native dependencies.
		isMember := !strings.Contains(dir, nodeModules)
		for _, name := range slices.Sorted(maps.Keys(readPackage(dir).Dependencies)) {
			switch {
			case !deep || !loadsNative(installedDir(dir, name)):
			case isMember:
				names = append(names, name)
			default:
				known[dir] = true
			}
		}
		return known[dir]
	}
	for _, name := range slices.Sorted(maps.Keys(readPackage(project).Dependencies)) {
		if loadsNative(installedDir(project, name)) {
			names = append(names, name)
		}
	}
	return names
}

func isNative(dir string) (found bool) {
	for name := range readPackage(dir).OptionalDependencies { // one for each platform
		found = found || strings.Contains(name, "linux")
	}
	_ = filepath.WalkDir(dir, func(file string, _ fs.DirEntry, _ error) error { // esbuild reports what it cannot read
		found = found || filepath.Ext(file) == ".node" || filepath.Base(file) == "binding.gyp"
		if found {
			return fs.SkipAll
		}
		return nil
	})
	return found
}
