package install

import (
	"encoding/json"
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
	"github.com/bmatcuk/doublestar/v4"
	"go.yaml.in/yaml/v3"
)

// member is what a directory declares about its place in a workspace.
type member struct {
	name  string
	needs []string // the names of its dependencies
	// patterns select the members if it is a workspace's root. Those that begin with "!" exclude directories.
	patterns []string
}

// checkSiblings rejects a dependency on another member of the project's workspace. The project is installed on its
// own, so it would get the registry's package of that name, which anybody may have published.
func (p *Project) checkSiblings(j *job, read func(dir string) member, instead string) error {
	root, siblings := p.workspace(read)
	for _, direct := range slices.Sorted(maps.Keys(j.located)) {
		// The archive of a sibling still refers to other siblings by name.
		for _, name := range append([]string{direct}, siblings[direct].needs...) {
			if _, ok := siblings[name]; ok && !j.located[name] {
				return fmt.Errorf("the dependency %s is a member of the workspace %s, which --install does not support: %s",
					name, root, instead)
			}
		}
	}
	return nil
}

// workspace returns the nearest workspace that the project is a member of, and its other members by name.
func (p *Project) workspace(read func(dir string) member) (root string, siblings map[string]member) {
	for root = p.dir; ; root = filepath.Dir(root) {
		if dirs := memberDirs(root, read(root).patterns); dirs[p.dir] {
			siblings = map[string]member{}
			for _, dir := range slices.Sorted(maps.Keys(dirs)) {
				if m := read(dir); m.name != "" && dir != p.dir {
					siblings[m.name] = m
				}
			}
			return root, siblings
		}
		if root == filepath.Dir(root) {
			return "", nil
		}
	}
}

// memberDirs returns the set of paths that a workspace's patterns select.
func memberDirs(root string, patterns []string) map[string]bool {
	dirs := map[string]bool{}
	for _, pattern := range patterns {
		pattern, exclude := strings.CutPrefix(pattern, "!")
		base, pattern := doublestar.SplitPattern(path.Clean(pattern))
		base = filepath.Join(root, base)
		// An invalid pattern selects nothing.
		found, _ := doublestar.Glob(sourceFS{os.DirFS(base)}, pattern, doublestar.WithNoFollow())
		for _, name := range found {
			if dir, err := filepath.EvalSymlinks(filepath.Join(base, name)); exclude {
				delete(dirs, dir)
			} else if err == nil {
				dirs[dir] = true
			}
		}
	}
	return dirs
}

// sourceFS hides installed packages and hidden files from wildcards.
type sourceFS struct{ fs.FS }

func (s sourceFS) ReadDir(name string) ([]fs.DirEntry, error) {
	entries, err := fs.ReadDir(s.FS, name)
	return slices.DeleteFunc(entries, func(e fs.DirEntry) bool {
		return e.Name() == "node_modules" || strings.HasPrefix(e.Name(), ".")
	}), err
}

// decodeOptional decodes what it can of a file. An invalid file of an unrelated project must not fail a deployment.
func decodeOptional(dir, name string, unmarshal func([]byte, any) error, into any) {
	if text, err := readText(filepath.Join(dir, name)); err == nil {
		_ = unmarshal([]byte(text), into)
	}
}

// nodeMember reads the files of npm, Yarn, Bun and pnpm.
func nodeMember(dir string) member {
	var doc struct {
		npmDependencies
		Name       string
		Workspaces json.RawMessage
	}
	decodeOptional(dir, packageJSON, json.Unmarshal, &doc)
	var workspace struct{ Packages []string }
	if json.Unmarshal(doc.Workspaces, &workspace.Packages) != nil {
		_ = json.Unmarshal(doc.Workspaces, &workspace) // Yarn's form, or none
	}
	decodeOptional(dir, "pnpm-workspace.yaml", yaml.Unmarshal, &workspace)
	return member{name: doc.Name, needs: slices.Sorted(maps.Keys(doc.all())), patterns: workspace.Packages}
}

// pythonMember reads the files of uv, where the root is a member, too.
func pythonMember(dir string) member {
	var doc pyprojectFile
	decodeOptional(dir, pyproject, toml.Unmarshal, &doc)
	m := member{name: pythonName(doc.Project.Name)}
	for _, requirement := range doc.Project.Dependencies {
		m.needs = append(m.needs, pythonName(requirement))
	}
	if uv := doc.Tool.UV; uv != nil && len(uv.Workspace.Members) > 0 {
		m.patterns = append([]string{"."}, uv.Workspace.Members...)
		for _, pattern := range uv.Workspace.Exclude {
			m.patterns = append(m.patterns, "!"+pattern)
		}
	}
	return m
}

var (
	pythonNameRE = regexp.MustCompile(`[\w.-]+`)
	separatorRE  = regexp.MustCompile(`[_.-]+`)
)

// pythonName returns the name that a requirement begins with, normalized as in PEP 503.
func pythonName(requirement string) string {
	return strings.ToLower(separatorRE.ReplaceAllString(pythonNameRE.FindString(requirement), "-"))
}
