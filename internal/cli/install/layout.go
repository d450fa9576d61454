package install

import (
	"cmp"
	_ "embed"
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

	"github.com/BurntSushi/toml"
)

// pythonPackage is the source directory of a Python distribution.
type pythonPackage struct {
	name, version string
	scripts       map[string]string // entry points, by the name of their program
	// moduleRoot is the directory with its modules, such as "src". It is "." for a flat layout.
	moduleRoot string
	entries    []string // the top-level files and directories with its modules
	native     bool     // its build backend compiles
}

var (
	nativeBackendRE = regexp.MustCompile(`^(?:maturin|scikit_build|mesonpy)`)
	// notModules are common names beside the modules of a flat layout.
	notModules = []string{"test", "tests", "docs", "examples", "setup.py", "conftest.py", "noxfile.py"}
	versionsRE = regexp.MustCompile(`^\w[\w.!+-]*$`)
)

// readPythonPackage finds the modules in dir by the conventions that build backends share.
func readPythonPackage(dir string) (*pythonPackage, error) {
	var doc pyprojectFile
	decodeOptional(dir, pyproject, toml.Unmarshal, &doc) // the installation reports errors
	p := &pythonPackage{
		name: pythonName(doc.Project.Name), version: cmp.Or(versionsRE.FindString(doc.Project.Version), "0"),
		scripts: doc.Project.Scripts, moduleRoot: "src", native: nativeBackendRE.MatchString(doc.BuildSystem.Backend),
	}
	if uv := doc.Tool.UV; uv != nil && uv.Backend.ModuleRoot != nil {
		p.moduleRoot = path.Clean(*uv.Backend.ModuleRoot)
	}
	if p.moduleRoot != "." && fs.ValidPath(p.moduleRoot) && hasPython(filepath.Join(dir, p.moduleRoot)) {
		top, _, _ := strings.Cut(p.moduleRoot, "/")
		p.entries = []string{top}
		return p, nil
	}
	p.moduleRoot = "."
	entries, err := os.ReadDir(dir)
	var modules []string
	for _, e := range entries {
		switch name := e.Name(); {
		case slices.Contains(notModules, name):
		case exists(filepath.Join(dir, name, "__init__.py")) || pythonName(strings.TrimSuffix(name, ".py")) == p.name:
			p.entries = append(p.entries, name)
		case path.Ext(name) == ".py":
			modules = append(modules, name)
		}
	}
	if p.entries == nil {
		p.entries = modules
	}
	return p, err
}

func hasPython(dir string) (found bool) {
	_ = fs.WalkDir(sourceFS{os.DirFS(dir)}, ".", func(name string, _ fs.DirEntry, _ error) error { // it may not exist
		if found = path.Ext(name) == ".py"; found {
			return fs.SkipAll
		}
		return nil
	})
	return found
}

// installedName returns the name of a source file among installed packages, or "".
func (p *pythonPackage) installedName(name string) string {
	name, ok := strings.CutPrefix(name, p.moduleRoot+"/")
	if !ok && p.moduleRoot != "." || strings.Contains(name, ".egg-info/") {
		return ""
	}
	return name
}

// writeMetadata writes what importlib.metadata.version needs, and the package's programs.
func (p *pythonPackage) writeMetadata(dir string) error {
	if p.name == "" {
		return nil
	}
	info := filepath.Join(dir, strings.ReplaceAll(p.name, "-", "_")+"-"+p.version+".dist-info")
	metadata := fmt.Sprintf("Metadata-Version: 2.1\nName: %s\nVersion: %s\n", p.name, p.version)
	var entryPoints strings.Builder
	entryPoints.WriteString("[console_scripts]\n")
	for _, name := range slices.Sorted(maps.Keys(p.scripts)) {
		entryPoints.WriteString(name + " = " + p.scripts[name] + "\n")
	}
	bin := filepath.Join(dir, "bin")
	return errors.Join(writeFile(filepath.Join(info, "METADATA"), strings.NewReader(metadata), 0o644),
		os.MkdirAll(bin, 0o755), writeEntryPoints(bin, entryPoints.String()))
}

// srcLayout returns the project as a package if its modules are in a subdirectory, and otherwise nil.
func (p *Project) srcLayout() *pythonPackage {
	own, err := readPythonPackage(p.dir)
	if err != nil || own.moduleRoot == "." || own.name == "" && p.first("setup.py", "setup.cfg") == "" ||
		exists(filepath.Join(p.dir, own.moduleRoot, "__init__.py")) { // then it is the package
		return nil
	}
	return own
}

//go:embed sitecustomize.py
var sitecustomize string

// customizeSite makes Python process the .pth files in dir, and find the project's modules if own is not nil. As a file
// of the layer, it also works for a function's own command, and leaves other layers as they are.
func customizeSite(dir string, own *pythonPackage) (err error) {
	text := sitecustomize
	if own != nil {
		text = strings.Replace(text, `SOURCE_DIR = ""`, fmt.Sprintf("SOURCE_DIR = %+q", own.moduleRoot), 1)
		err = own.writeMetadata(dir)
	} else if found, _ := fs.Glob(os.DirFS(dir), "*.pth"); len(found) == 0 { // the pattern is valid
		return nil
	}
	return errors.Join(err, writeFile(filepath.Join(dir, "sitecustomize/__init__.py"), strings.NewReader(text), 0o644))
}
