package install

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// Packages have programs, such as gunicorn, that a function's command can start. On Windows, package managers install
// launchers for Windows, whatever the target is. The code here replaces them with what Linux would get.

// linkPrograms links the programs in a directory of a layer into its bin, which is in a function's PATH.
func (j *job) linkPrograms(layer, dir string) error {
	programs, err := os.ReadDir(filepath.Join(layer, dir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, p := range programs {
		j.linkProgram(path.Join(dir, p.Name()))
	}
	return err
}

func (j *job) linkProgram(name string) { j.programs["bin/"+path.Base(name)] = "../" + name }

// replaceNPMShims replaces the scripts in each .bin below dir with links. record is npm's list of what it has installed.
func (j *job) replaceNPMShims(dir, record string) error {
	var lock struct {
		Packages map[string]struct{ Bin map[string]string }
	}
	text, err := os.ReadFile(record)
	if errors.Is(err, fs.ErrNotExist) { // nothing was installed
		return nil
	}
	err = errors.Join(err, json.Unmarshal(text, &lock))
	for _, at := range slices.Sorted(maps.Keys(lock.Packages)) {
		pkg := packageName(at)
		bin := strings.TrimSuffix(at, pkg) + ".bin"
		if !filepath.IsLocal(bin) {
			continue
		}
		err = errors.Join(err, os.RemoveAll(filepath.Join(dir, bin)))
		for name, file := range lock.Packages[at].Bin {
			link := path.Join("nodejs", bin, path.Base(name))
			if _, err := os.Stat(filepath.Join(dir, at, file)); err != nil || j.programs[link] != "" {
				continue // as npm does
			}
			j.programs[link] = path.Join("..", pkg, file)
			if bin == "node_modules/.bin" {
				j.linkProgram(link)
			}
		}
	}
	return err
}

const pythonShebang = "#!/usr/bin/env python3\n"

// pythonProgram starts an entry point. Its arguments are the module, what to import from it, and what to call.
const pythonProgram = pythonShebang + `import sys
from %s import %s
if __name__ == "__main__":
    sys.exit(%s())
`

var (
	// entryPointRE matches a line like "name = module:object.function [extra]".
	entryPointRE = regexp.MustCompile(`^(\w[\w.+-]*)\s*=\s*([\w.]+)\s*:\s*((\w+)[\w.]*)`)
	// windowsShebangRE matches the first line that pip gives a script which a wheel has as a file.
	windowsShebangRE = regexp.MustCompile(`\A#!.*\.exe"?\r?\n`)
)

// replacePythonLaunchers replaces the .exe files in the directory bin of installed packages with scripts.
func replacePythonLaunchers(dir string) error {
	bin := filepath.Join(dir, "bin")
	programs, err := os.ReadDir(bin)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, p := range programs {
		file := filepath.Join(bin, p.Name())
		if filepath.Ext(file) == ".exe" {
			err = errors.Join(err, os.Remove(file))
		} else if text, _ := os.ReadFile(file); windowsShebangRE.Match(text) { // packing reports what is unreadable
			err = errors.Join(err, os.WriteFile(file, windowsShebangRE.ReplaceAll(text, []byte(pythonShebang)), 0o755))
		}
	}
	lists, _ := fs.Glob(os.DirFS(dir), "*.dist-info/entry_points.txt") // the pattern is valid
	for _, list := range lists {
		text, readErr := readText(filepath.Join(dir, list))
		err = errors.Join(err, readErr, writeEntryPoints(bin, text))
	}
	return err
}

// writeEntryPoints writes the programs that the text of an entry_points.txt declares.
func writeEntryPoints(bin, text string) (err error) {
	isScript := false
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); strings.HasPrefix(line, "[") {
			isScript = line == "[console_scripts]" || line == "[gui_scripts]"
		} else if e := entryPointRE.FindStringSubmatch(line); e != nil && isScript {
			program := fmt.Appendf(nil, pythonProgram, e[2], e[4], e[3])
			err = errors.Join(err, os.WriteFile(filepath.Join(bin, e[1]), program, 0o755))
		}
	}
	return err
}
