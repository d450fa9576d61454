package install

import (
	"cmp"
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

	"github.com/rubato-faas/rubato/internal/artifact/pack"
)

// member is what a directory declares about its place in a workspace.
type member struct {
	dir, name string
	// needs and devNeeds have the range or location of each dependency, by name.
	needs, devNeeds map[string]string
	// patterns select the members if it is a workspace's root. Those that begin with "!" exclude directories.
	patterns []string
}

// workspace is a root and the members that it lists. A project that none lists is its own root and only member.
type workspace struct {
	root    string
	members map[string]member // by directory, with the root
}

// workspace returns the nearest workspace that lists the project.
func (p *Project) workspace(read func(dir string) member) workspace {
	for root := p.dir; ; root = filepath.Dir(root) {
		if dirs := memberDirs(root, read(root).patterns); dirs[p.dir] || root == p.dir && len(dirs) > 0 {
			w := workspace{root, map[string]member{root: read(root)}}
			for dir := range dirs {
				if m := read(dir); m.dir != "" {
					w.members[dir] = m
				}
			}
			return w
		}
		if root == filepath.Dir(root) {
			return p.alone(read)
		}
	}
}

func (p *Project) alone(read func(dir string) member) workspace {
	return workspace{p.dir, map[string]member{p.dir: read(p.dir)}}
}

// dirs returns the directories of all members, in order.
func (w workspace) dirs() []string { return slices.Sorted(maps.Keys(w.members)) }

// rootNeeds returns the dependencies of the root.
func (w workspace) rootNeeds() map[string]string { return w.members[w.root].needs }

// named returns the directory of the member with a name, or "".
func (w workspace) named(name string) (found string) {
	for dir, m := range w.members {
		if m.name == name && name != "" && (found == "" || dir < found) {
			found = dir
		}
	}
	return found
}

// sibling returns the directory of the member that a dependency of the member in dir refers to, or "".
func (w workspace) sibling(dir, name, from string) (found string) {
	protocol, rest, _ := strings.Cut(from, ":")
	switch {
	case protocol == "workspace" && strings.LastIndex(rest, "@") > 0: // an alias
		found = w.named(rest[:strings.LastIndex(rest, "@")])
	case protocol == "workspace" && !strings.Contains(rest, "/") || !isLocated(from):
		found = w.named(name)
	case localRE.MatchString(from):
		found = w.members[filepath.Join(dir, cmp.Or(rest, from))].dir
	}
	if found == dir {
		return ""
	}
	return found
}

// siblings returns the members that the one in dir depends on, also indirectly. Dependencies come first.
func (w workspace) siblings(dir string, dev bool) (dirs []string) {
	seen := map[string]bool{"": true}
	var visit func(dir string)
	visit = func(dir string) {
		if seen[dir] {
			return
		}
		seen[dir] = true
		needs := map[string]string{}
		if dev {
			maps.Copy(needs, w.members[dir].devNeeds)
		}
		maps.Copy(needs, w.members[dir].needs)
		for _, name := range slices.Sorted(maps.Keys(needs)) {
			visit(w.sibling(dir, name, needs[name]))
		}
		dirs = append(dirs, dir)
	}
	visit(dir)
	return dirs[:len(dirs)-1]
}

// checkSiblings rejects a dependency on another member for a project that is installed on its own. It would get the
// registry's package of that name, which anybody may have published.
func (p *Project) checkSiblings(j *job, w workspace, instead string) error {
	for _, direct := range slices.Sorted(maps.Keys(j.located)) {
		// The archive of a sibling still refers to other siblings by name.
		for _, name := range append([]string{direct}, slices.Sorted(maps.Keys(w.members[w.named(direct)].needs))...) {
			if dir := w.named(name); dir != "" && dir != p.dir && !j.located[name] {
				return fmt.Errorf("the dependency %s is a member of the workspace %s: %s", name, w.root, instead)
			}
		}
	}
	return nil
}

// workspaces returns the project's workspace for each of its interpreters.
func (p *Project) workspaces() (all []workspace) {
	if p.files[pack.Node] != "" {
		all = append(all, p.workspace(nodeMember))
	}
	if p.files[pack.Python] != "" {
		all = append(all, p.workspace(pythonMember))
	}
	return all
}

// Root returns the root of the workspace that lists the project, or else the project's directory. Like all paths that
// a Project returns, it is absolute and has no symbolic links.
func (p *Project) Root() string {
	root := p.dir
	for _, w := range p.workspaces() {
		if len(w.root) < len(root) {
			root = w.root
		}
	}
	return root
}

// Siblings returns the directories of the members of its workspace that the project depends on, also indirectly or
// only for development. Dependencies come first.
func (p *Project) Siblings() (dirs []string) {
	for _, w := range p.workspaces() {
		dirs = append(dirs, w.siblings(p.dir, true)...)
	}
	return dirs
}

// Inputs returns the existing files and directories outside the project's directory that an installation reads: the
// root's lock file and settings, the manifests of all members, the directories of Siblings, and local archives and
// requirements files. The last two can be outside Root. The user's own settings are not included.
func (p *Project) Inputs() []string {
	siblings := p.Siblings()
	inputs := slices.Clone(siblings)
	for interpreter := range p.files {
		j, _ := p.job(interpreter) // the installation reports errors
		inputs = append(inputs, j.files...)
	}
	if p.files[pack.Node] != "" {
		n, _ := p.planNode(newJob(packageJSON), true)
		inputs = append(inputs, n.files...)
	}
	slices.Sort(inputs)
	return slices.DeleteFunc(slices.Compact(inputs), func(file string) bool {
		return !exists(file) || within(p.dir, file) || slices.ContainsFunc(siblings, func(dir string) bool {
			return dir != file && within(dir, file)
		})
	})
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
		return e.Name() == nodeModules || strings.HasPrefix(e.Name(), ".")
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
		Name            string
		DevDependencies map[string]string
		Workspaces      json.RawMessage
	}
	decodeOptional(dir, packageJSON, json.Unmarshal, &doc)
	var workspace struct{ Packages []string }
	if json.Unmarshal(doc.Workspaces, &workspace.Packages) != nil {
		_ = json.Unmarshal(doc.Workspaces, &workspace) // Yarn's form, or none
	}
	decodeOptional(dir, pnpmWorkspace, yaml.Unmarshal, &workspace)
	m := member{name: doc.Name, needs: doc.all(), devNeeds: doc.DevDependencies, patterns: workspace.Packages}
	if exists(filepath.Join(dir, packageJSON)) {
		m.dir = dir
	}
	return m
}

// pythonMember reads the files of uv, where the root is a member, too.
func pythonMember(dir string) member {
	var doc pyprojectFile
	decodeOptional(dir, pyproject, toml.Unmarshal, &doc)
	m := member{name: pythonName(doc.Project.Name), needs: map[string]string{}, devNeeds: map[string]string{}}
	if exists(filepath.Join(dir, pyproject)) {
		m.dir = dir
	}
	for _, requirement := range doc.Project.Dependencies {
		m.needs[pythonName(requirement)] = ""
	}
	for _, requirement := range slices.Concat(slices.Collect(maps.Values(doc.Project.Extras))...) {
		m.devNeeds[pythonName(requirement)] = ""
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
