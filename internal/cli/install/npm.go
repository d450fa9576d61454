package install

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
)

// npmLock is what matters of package-lock.json. Its packages are listed by path.
type npmLock struct {
	Packages map[string]struct {
		Resolved                    string
		Dev, Link, HasInstallScript bool
	}
}

// npmDependencies are those in package.json that a function needs.
type npmDependencies struct{ Dependencies, OptionalDependencies, PeerDependencies map[string]string }

// all returns the version range or location of each, with npm's precedence.
func (d npmDependencies) all() map[string]string {
	all := map[string]string{}
	maps.Copy(all, d.PeerDependencies)
	maps.Copy(all, d.Dependencies)
	maps.Copy(all, d.OptionalDependencies)
	return all
}

var (
	// gitRE matches a dependency in a Git repository, also in the form USER/REPOSITORY.
	gitRE = regexp.MustCompile(`^(?:git[+:@]|(?:github|gitlab|bitbucket|gist):|\w[\w.-]*/[\w.-]+(?:#|$))`)
	// localRE matches a dependency on this machine.
	localRE   = regexp.MustCompile(`^(?:file:|link:|workspace:|(?:\.{0,2}|[A-Za-z]:)[/\\])`)
	tarballRE = regexp.MustCompile(`\.(?:tgz|tar|tar\.gz)$`)
)

// isLocated reports whether a dependency has a path, a URL or an alias instead of a range of versions.
func isLocated(from string) bool {
	return strings.ContainsAny(from, ":/") || tarballRE.MatchString(from)
}

// npmJob installs in a copy of the few files that npm needs.
type npmJob struct {
	*job
	project *Project
	lock    string            // the name of the lock file, or ""
	texts   map[string]string // files to write, by name
	links   map[string]bool   // files to link to, by path
	// allowList: the user has told npm which packages may run scripts.
	allowList bool
}

func (p *Project) planNPM(j *job) error {
	n := &npmJob{
		job: j, project: p, lock: p.first("npm-shrinkwrap.json", "package-lock.json"),
		texts: map[string]string{}, links: map[string]bool{},
	}
	j.from, j.run = cmp.Or(n.lock, packageJSON), n.install
	if p.first(".npmrc") != "" {
		n.links[p.path(".npmrc")] = true
	}
	if err := n.readManifest(); err != nil || n.lock == "" {
		return err
	}
	text, err := j.read(p.path(n.lock))
	if err != nil {
		return err
	}
	var lock npmLock
	if err := json.Unmarshal([]byte(text), &lock); err != nil {
		return fmt.Errorf("%s: %w", n.lock, err)
	}
	n.texts[n.lock] = text
	for _, path := range slices.Sorted(maps.Keys(lock.Packages)) {
		switch pkg := lock.Packages[path]; {
		case pkg.Link && !lock.Packages[pkg.Resolved].Dev:
			return errDirectory(n.lock, packageName(path), packTarball)
		case !pkg.Dev && !pkg.Link:
			err = errors.Join(err, n.scan(packageName(path), pkg.Resolved))
		}
	}
	return err
}

const packTarball = `run "npm pack" in it, and depend on the .tgz file`

// packageName returns the name of the package at a path of a lock file.
func packageName(path string) string {
	parts := strings.Split(path, "node_modules/")
	return parts[len(parts)-1]
}

// readManifest reads package.json. The project's own scripts are removed: they need its source files.
func (n *npmJob) readManifest() error {
	text, err := readText(n.project.path(packageJSON))
	if err != nil {
		return err
	}
	var all map[string]json.RawMessage
	var doc npmDependencies
	if err := cmp.Or(json.Unmarshal([]byte(text), &all), json.Unmarshal([]byte(text), &doc)); err != nil {
		return fmt.Errorf("%s: %w", packageJSON, err)
	}
	if all["workspaces"] != nil {
		return errors.New("package.json has workspaces, which --install does not support: bundle the function")
	}
	dependencies := doc.all()
	n.empty, n.allowList = len(dependencies) == 0, all["allowScripts"] != nil
	for _, name := range slices.Sorted(maps.Keys(dependencies)) {
		from := dependencies[name]
		n.located[name] = isLocated(from)
		err = errors.Join(err, n.scan(name, from))
	}
	delete(all, "scripts")
	if n.lock == "" { // npm would resolve them, although it does not install them
		delete(all, "devDependencies")
	}
	manifest, marshalErr := json.Marshal(all)
	n.texts[packageJSON] = string(manifest)
	fmt.Fprintf(n.inputs, "%s\n", manifest)
	return errors.Join(err, marshalErr)
}

// scan checks where a dependency comes from.
func (n *npmJob) scan(name, from string) error {
	switch local := localRE.MatchString(from); {
	case tarballRE.MatchString(from) && (local || !strings.Contains(from, ":")):
		file := n.project.path(strings.TrimPrefix(from, "file:"))
		n.links[file] = true
		return n.addArchive(file)
	case local:
		return errDirectory(packageJSON, name, packTarball)
	case gitRE.MatchString(from): // npm runs its prepare script
		n.needsScripts = name + " (a Git repository)"
	}
	return nil
}

// stage writes npm's files to dir. That is the project's path below root, so that paths with ".." work.
func (n *npmJob) stage(root string) (dir string, err error) {
	below := func(file string) string {
		return filepath.Join(root, strings.TrimPrefix(file, filepath.VolumeName(file)))
	}
	dir = below(n.project.dir)
	err = os.MkdirAll(dir, 0o755)
	for name, text := range n.texts {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	link := os.Symlink
	if n.project.host == windows { // where that takes a privilege
		link = copyFile
	}
	for file := range n.links {
		err = errors.Join(err, os.MkdirAll(filepath.Dir(below(file)), 0o755), link(file, below(file)))
	}
	return dir, err
}

func copyFile(from, to string) error {
	content, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	return os.WriteFile(to, content, 0o600)
}

func (n *npmJob) install(ctx context.Context, t Target, work, layer string) (warnings []string, err error) {
	if err := n.checkTools(ctx, t); err != nil {
		return nil, err
	}
	dir, err := n.stage(filepath.Join(work, "project"))
	if err != nil {
		return nil, err
	}
	command := "ci"
	if n.lock == "" {
		command = "install"
		warnings = append(warnings, "there is no package-lock.json, so other machines may install other versions: "+
			`create it with "npm install --package-lock-only"`)
	}
	var env []string
	if t.Scripts {
		env, err = n.allowScripts(ctx, dir)
	} else {
		env, err = guardNPM(work)
	}
	if err != nil {
		return nil, err
	}
	// No argument may have a path: on Windows, npm is a batch file, whose arguments cmd.exe interprets.
	if out, err := run(ctx, dir, env, "npm", command, "--prefix", ".", "--omit=dev", "--no-audit", "--no-fund",
		"--loglevel=error", "--package-lock", "--ignore-scripts="+strconv.FormatBool(!t.Scripts),
		"--os=linux", "--libc=glibc", "--cpu="+archNames[t.Arch].npm); err != nil {
		if npmBlockedRE.MatchString(out) {
			err = fmt.Errorf("%w\na Git repository or a directory is built from source, which runs its code on this "+
				"machine: allow that with --install-scripts", err)
		}
		return nil, err
	}
	modules := filepath.Join(dir, "node_modules")
	record := filepath.Join(modules, ".package-lock.json") // its URLs can have credentials
	if names := strings.Join(withScripts(record), ", "); names != "" && !t.Scripts {
		warnings = append(warnings, fmt.Sprintf("skipped the install scripts of %s: if they are needed, deploy with "+
			"--install-scripts", names))
	} else if names != "" && n.allowList {
		warnings = append(warnings, fmt.Sprintf("npm 12 skips the install scripts of %s unless your allowScripts or "+
			"allow-scripts setting approves them", names))
	}
	if n.project.host == windows {
		err = n.replaceNPMShims(dir, record)
	}
	if err := errors.Join(err, os.RemoveAll(record), os.MkdirAll(filepath.Join(layer, "nodejs"), 0o755)); err != nil {
		return nil, err
	}
	if err := os.Rename(modules, filepath.Join(layer, "nodejs/node_modules")); !errors.Is(err, fs.ErrNotExist) {
		return warnings, errors.Join(err, n.linkPrograms(layer, "nodejs/node_modules/.bin"))
	}
	return warnings, nil // all dependencies were optional
}

var allowListRE = regexp.MustCompile(`(?m)^allow-scripts=(.+)$`)

// allowScripts returns the environment in which npm 12 runs scripts and clones repositories, as older versions do by
// default. The user's own allow list stays in force.
func (n *npmJob) allowScripts(ctx context.Context, dir string) ([]string, error) {
	// With two keys, it prints KEY=VALUE, which warnings cannot be mistaken for.
	out, err := run(ctx, dir, nil, "npm", "config", "get", "allow-scripts", "prefix", "--prefix", dir)
	env := []string{"npm_config_allow_git=all"}
	if list := allowListRE.FindStringSubmatch(out); list != nil && list[1] != "undefined" {
		n.allowList = true
	}
	if !n.allowList {
		env = append(env, "npm_config_dangerously_allow_all_scripts=true")
	}
	return env, err
}

// checkTools fails if this machine's npm would install for another platform than the target.
func (n *npmJob) checkTools(ctx context.Context, t Target) error {
	version := func(program string) ([]int, error) {
		out, err := run(ctx, n.project.dir, nil, program, "--version")
		var major, minor int // 0 matches nothing
		_, _ = fmt.Sscanf(strings.TrimPrefix(out[strings.LastIndex(out, "\n")+1:], "v"), "%d.%d", &major, &minor)
		return []int{major, minor}, err
	}
	if t.Scripts {
		node, err := version("node")
		return cmp.Or(err, t.checkLocal(strconv.Itoa(node[0])))
	}
	switch {
	case n.project.host != linux:
		if npm, err := version("npm"); err != nil || slices.Compare(npm, []int{10, 3}) < 0 { // it ignores --libc
			return cmp.Or(err, errors.New("installing for Linux needs npm 10.3 or later"))
		}
	case t.Arch != runtime.GOARCH:
		if npm, err := version("npm"); err != nil || npm[0] < 10 { // it ignores --cpu
			return cmp.Or(err, fmt.Errorf("installing for %s needs npm 10 or later", t.Arch))
		}
	}
	return nil
}

// withScripts returns the packages with install scripts in a lock file.
func withScripts(file string) (names []string) {
	var lock npmLock
	if text, err := os.ReadFile(file); err != nil || json.Unmarshal(text, &lock) != nil {
		return nil // npm writes none if it installs nothing
	}
	for path, pkg := range lock.Packages {
		if pkg.HasInstallScript {
			names = append(names, packageName(path))
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
