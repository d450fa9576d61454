package install

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/internal/artifact/pack"
)

// The package managers of Node.js, and their files.
const (
	npm, pnpm, yarn = "npm", "pnpm", "yarn"

	npmrc, pnpmWorkspace, yarnrc, yarnrcYAML = ".npmrc", "pnpm-workspace.yaml", ".yarnrc", ".yarnrc.yml"
	pnpmLock, yarnLock                       = "pnpm-lock.yaml", "yarn.lock"
)

// nodeLocks are the lock files, in order of precedence. Bun's have no manager: they are only named in a warning.
var nodeLocks = []struct{ name, manager string }{
	{"npm-shrinkwrap.json", npm}, {"package-lock.json", npm}, {pnpmLock, pnpm}, {yarnLock, yarn},
	{"bun.lock", ""}, {"bun.lockb", ""},
}

// manager returns a workspace's package manager, and the name of its lock file or "".
func (w workspace) manager() (manager, lock string) {
	if len(w.members) > 1 && exists(filepath.Join(w.root, pnpmWorkspace)) {
		manager = pnpm
	}
	for _, l := range nodeLocks {
		if l.manager != "" && l.manager == cmp.Or(manager, l.manager) && exists(filepath.Join(w.root, l.name)) {
			return l.manager, l.name
		}
	}
	return cmp.Or(manager, npm), ""
}

// nodeWorkspace returns the workspace to install in. A member without siblings is installed alone if it has its own
// lock file, or if it would get nothing from the root. dev includes development dependencies.
func (p *Project) nodeWorkspace(dev bool) workspace {
	w, alone := p.workspace(nodeMember), p.alone(nodeMember)
	manager, lock := w.manager()
	_, own := alone.manager()
	if w.root != p.dir && len(w.siblings(p.dir, dev)) == 0 && (own != "" || manager == npm && lock == "" && !dev) {
		return alone
	}
	return w
}

// Manager returns the package manager of a Node.js project: "npm", "pnpm" or "yarn". It is npm if the project's own is
// not in PATH.
func (p *Project) Manager() string {
	manager, _ := p.nodeWorkspace(true).manager()
	if _, err := exec.LookPath(manager); err != nil {
		return npm
	}
	return manager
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
	localRE   = regexp.MustCompile(`^(?:file:|link:|portal:|workspace:|(?:\.{0,2}|[A-Za-z]:)[/\\])`)
	tarballRE = regexp.MustCompile(`\.(?:tgz|tar|tar\.gz)$`)
)

// isLocated reports whether a dependency has a path, a URL or an alias instead of a range of versions.
func isLocated(from string) bool {
	return strings.ContainsAny(from, ":/") || tarballRE.MatchString(from)
}

func isLocalTarball(from string) bool {
	return tarballRE.MatchString(from) && (localRE.MatchString(from) || !strings.Contains(from, ":"))
}

// nodeJob installs in a copy of the few files that a package manager needs.
type nodeJob struct {
	*job
	project *Project
	workspace
	dev     bool     // it installs development dependencies, too
	needed  []string // the directories of the siblings that it installs
	manager string
	lock    string // the name of the root's lock file, or ""

	manifests map[string]manifest // by directory
	texts     map[string]string   // other files to write, by path
	links     map[string]bool     // files to link to, by path
	hooks     map[string]bool     // those that are linked only if scripts may run
	// allowList: the user has told the package manager which packages may run scripts.
	allowList bool
}

func (p *Project) planNode(j *job, dev bool) (*nodeJob, error) {
	n := &nodeJob{
		job: j, project: p, workspace: p.nodeWorkspace(dev), dev: dev,
		manifests: map[string]manifest{}, texts: map[string]string{}, links: map[string]bool{}, hooks: map[string]bool{},
	}
	n.needed = n.siblings(p.dir, dev)
	n.manager, n.lock = n.workspace.manager()
	j.from, j.run = cmp.Or(n.lock, packageJSON), n.install
	for _, dir := range n.needed {
		j.sources[dir] = &source{name: n.members[dir].name}
	}
	if program, err := exec.LookPath(n.manager); err == nil && n.manager != npm { // without it, npm installs
		program, _ = filepath.EvalSymlinks(program)
		fmt.Fprintln(j.inputs, program)
	}
	j.empty = len(n.members[p.dir].needs) == 0
	err := errors.Join(n.readManifests(), n.readSettings())
	n.nameSkipped()
	return n, cmp.Or(p.checkSiblings(j, p.workspace(nodeMember), packTarball), err)
}

// atRoot returns the path of a file in the workspace's root.
func (n *nodeJob) atRoot(name string) string { return filepath.Join(n.root, name) }

// rel returns the path of a file from the workspace's root, with slashes.
func (n *nodeJob) rel(file string) string { return relative(n.root, file) }

// installs reports whether the dependencies of the member in dir are installed.
func (n *nodeJob) installs(dir string) bool {
	return dir == n.project.dir || slices.Contains(n.needed, dir) || n.dev && dir == n.root
}

// readSettings reads the lock file, and the package manager's other files.
func (n *nodeJob) readSettings() (err error) {
	names := map[string][]string{pnpm: {pnpmWorkspace}, yarn: {yarnrc, yarnrcYAML}}[n.manager]
	for _, name := range append(names, npmrc, n.lock) {
		if file := n.atRoot(name); name != "" && exists(file) {
			text, readErr := n.read(file)
			n.texts[file], err = text, errors.Join(err, readErr)
		}
	}
	if own := n.project.path(npmrc); n.root != n.project.dir && exists(own) {
		text, readErr := n.read(own)
		n.texts[n.atRoot(npmrc)] += "\n" + text
		err = errors.Join(err, readErr)
	}
	switch {
	case err != nil:
		return err
	case n.manager == pnpm:
		return n.readPNPM()
	case n.manager == yarn:
		return n.readYarn()
	case n.lock != "":
		return n.scanNPMLock()
	}
	return nil
}

// addFile adds a file that the root's settings name to the inputs and to set, if it exists. Otherwise the package
// manager reports it.
func (n *nodeJob) addFile(set map[string]bool, name string) error {
	file := n.atRoot(name)
	if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() {
		return nil //nolint:nilerr // see above
	}
	set[file] = true
	return n.addArchive(file)
}

// scan checks where a dependency of the package in dir comes from.
func (n *nodeJob) scan(dir, name, from string) error {
	switch {
	case isLocalTarball(from):
		file := resolvePath(dir, strings.TrimPrefix(from, "file:"))
		n.links[file] = true
		return n.addArchive(file)
	case strings.HasPrefix(from, "workspace:"):
		return fmt.Errorf("%s: no workspace lists both this package and its dependency %s",
			filepath.Join(filepath.Base(dir), packageJSON), name)
	case localRE.MatchString(from):
		return errDirectory(packageJSON, name, packTarball)
	case gitRE.MatchString(from): // package managers run its prepare script
		n.needsScripts = name + " (a Git repository)"
	}
	return nil
}

const packTarball = `run "npm pack" in it, and depend on the .tgz file`

// nameSkipped warns of what the author's installation has, and this one does not.
func (n *nodeJob) nameSkipped() {
	for _, l := range nodeLocks {
		if l.name != n.lock && l.manager != npm && !n.empty && exists(n.atRoot(l.name)) {
			n.warnf("ignored %s, so the installed versions may differ from yours", l.name)
		}
	}
	own := n.members[n.project.dir].needs
	var shared, members []string
	for _, name := range slices.Sorted(maps.Keys(n.project.workspace(nodeMember).rootNeeds())) {
		if _, ok := own[name]; !ok && name != n.members[n.project.dir].name {
			shared = append(shared, name)
		}
	}
	if len(shared) > 0 {
		n.warnf("skipped the dependencies of the workspace's root (%s): list those that the function uses in its own "+
			"package.json", pack.Abridged(shared))
	}
	for _, dir := range n.dirs() {
		if n.root == n.project.dir && !n.installs(dir) {
			members = append(members, n.rel(dir))
		}
	}
	if len(members) > 0 {
		n.warnf("skipped the members of the workspace that its root does not depend on (%s): to run one, deploy its "+
			"directory", pack.Abridged(members))
	}
	n.nameSkippedScripts()
}

// install makes the layer.
func (n *nodeJob) install(ctx context.Context, t Target, work, layer string) (warnings []string, err error) {
	if work, err = filepath.EvalSymlinks(work); err != nil {
		return nil, err
	}
	s := copyStage{top: filepath.Join(work, "project"), host: n.project.host}
	for dir, source := range n.sources {
		err = errors.Join(err, source.unpack(s.path(dir), func(name string) string { return name }))
	}
	if err := cmp.Or(err, n.checkNode(ctx, t)); err != nil {
		return nil, err
	}
	if warnings, err = n.runManager(ctx, t, s, work); err != nil {
		return nil, err
	}
	var scripted []string
	if n.manager == npm && len(n.members) == 1 {
		scripted, err = n.moveModules(s.path(n.root), layer)
	} else {
		scripted, err = n.collectModules(t, s, layer)
	}
	if names := strings.Join(scripted, ", "); names != "" && !t.Scripts {
		warnings = append(warnings, fmt.Sprintf("skipped the install scripts of %s: if they are needed, deploy with "+
			"--install-scripts", names))
	} else if names != "" && n.allowList {
		setting := map[string]string{npm: "allowScripts or allow-scripts", pnpm: "allowBuilds or onlyBuiltDependencies"}
		warnings = append(warnings, fmt.Sprintf("%s skips the install scripts of %s unless your %s setting approves them",
			map[string]string{npm: "npm 12", pnpm: pnpm}[n.manager], names, setting[n.manager]))
	}
	if err == nil && t.OwnScripts && n.hasPostinstall {
		err = n.runPostinstall(ctx, work, layer)
	}
	return warnings, err
}

// runManager installs in a stage. npm replaces a package manager that is missing, or cannot read the lock file.
func (n *nodeJob) runManager(ctx context.Context, t Target, s stage, work string) (warnings []string, err error) {
	var env []string
	if !t.Scripts {
		if env, err = guardNode(work); err != nil {
			return nil, err
		}
	}
	locked := lockedVersions(n.lock, n.texts[n.atRoot(n.lock)])
	if _, err = exec.LookPath(n.manager); n.manager == npm {
		warnings, err = n.runNPM(ctx, t, s, env)
	} else if err != nil {
		err = unusableError(n.manager + " is not in PATH")
	} else if n.manager == pnpm {
		warnings, err = n.runPNPM(ctx, t, s, env)
	} else {
		warnings, err = n.runYarn(ctx, t, s, env)
	}
	if unusable, ok := errors.AsType[unusableError](err); ok {
		warnings = []string{fmt.Sprintf("%v, so npm %s", unusable, n.replaceManager())}
		if _, err = n.runNPM(ctx, t, s, env); err != nil {
			err = fmt.Errorf("%v, and %w", unusable, err)
		}
	}
	if err == nil && locked != nil && n.lock != "" {
		warnings = append(warnings, n.checkLocked(locked, s)...)
	}
	return warnings, err
}

// unusableError says why the project's package manager cannot install.
type unusableError string

func (e unusableError) Error() string { return string(e) }

// replaceManager switches to npm, and describes the consequence.
func (n *nodeJob) replaceManager() string {
	manager, lock := n.manager, n.atRoot(n.lock)
	if n.manager = npm; n.lock == yarnLock && !n.isBerry() {
		return "read yarn.lock: it may merge versions, and ignores Yarn's settings"
	}
	ignored := cmp.Or(n.lock, "the settings of "+manager)
	delete(n.texts, lock)
	n.lock = ""
	return "installed the latest matching versions, and ignored " + ignored
}

// lockEntryREs match the name and the version of a package in a lock file. npm checks its own.
var lockEntryREs = map[string]*regexp.Regexp{
	pnpmLock: regexp.MustCompile(`(?m)^  '?/?(@?[^@\s']+)@(\d[^(':\s]*).*:\n    resolution:`),
	yarnLock: regexp.MustCompile(`(?m)^"?(@?[^@\s"]+)@.*:\n  version:? "?([^"\s]+)`),
}

// lockedVersions returns the pairs of name and version in a lock file of pnpm or Yarn, and nil for others.
func lockedVersions(lock, text string) map[[2]string]bool {
	if lockEntryREs[lock] == nil {
		return nil
	}
	all := map[[2]string]bool{}
	for _, found := range lockEntryREs[lock].FindAllStringSubmatch(text, -1) {
		all[[2]string(found[1:])] = true
	}
	return all
}

// checkLocked warns of versions that the package manager has added to the lock file.
func (n *nodeJob) checkLocked(before map[[2]string]bool, s stage) (warnings []string) {
	text, _ := readText(s.path(n.atRoot(n.lock))) // a setting can turn the file off
	var added []string
	for pkg := range lockedVersions(n.lock, text) {
		if !before[pkg] && n.named(pkg[0]) == "" && pkg[1] != "0.0.0-use.local" { // Yarn's version of a member
			added = append(added, pkg[0]+"@"+pkg[1])
		}
	}
	if slices.Sort(added); len(added) == 0 {
		return nil
	}
	return []string{n.lock + " is outdated or unreadable, and does not have " + pack.Abridged(added) + ": update it"}
}

// write puts the package manager's files into a stage.
func (n *nodeJob) write(t Target, s stage) (err error) {
	for dir := range n.manifests {
		text, renderErr := n.render(dir)
		err = errors.Join(err, renderErr, s.write(filepath.Join(dir, packageJSON), text))
	}
	for _, l := range nodeLocks {
		err = errors.Join(err, s.hide(n.atRoot(l.name)))
	}
	for file, text := range n.texts {
		err = errors.Join(err, s.write(file, text))
	}
	for file := range n.links {
		err = errors.Join(err, s.link(file))
	}
	for file := range n.hooks {
		if t.Scripts {
			err = errors.Join(err, s.link(file))
		}
	}
	return err
}

// InstallForBuild installs all dependencies of a Node.js project, its Siblings and its Root in place, for this machine.
// The project must be a copy, with its Inputs. scripts allows dependencies and hooks to run code. The scripts of the
// workspace's own packages do not run. Start those with "npm run": pnpm and Yarn would load their hooks, and may
// install again.
func (p *Project) InstallForBuild(ctx context.Context, scripts bool, progress io.Writer) (err error) {
	n, err := p.planNode(newJob(packageJSON), true)
	if err = cmp.Or(err, n.checkScripts(scripts)); err != nil {
		return err
	}
	work, err := os.MkdirTemp("", "rubato-install")
	if err != nil {
		return err
	}
	s := inPlaceStage{}
	defer func() { err = errors.Join(err, s.restore(), os.RemoveAll(work)) }()
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	fmt.Fprintf(progress, "installing %s for the build ...\n", filepath.Join(filepath.Base(p.dir), n.from))
	warnings, err := n.runManager(ctx, Target{Scripts: scripts}, s, work)
	if n.empty { // otherwise Install returns the same warnings
		for _, w := range warnings {
			fmt.Fprintln(progress, "warning:", w)
		}
	}
	return err
}

// moveModules moves the node_modules that npm has installed in dir to the layer. It returns the packages with install
// scripts.
func (n *nodeJob) moveModules(dir, layer string) (scripted []string, err error) {
	modules := filepath.Join(dir, nodeModules)
	record := filepath.Join(modules, ".package-lock.json") // its URLs can have credentials
	if scripted = withScripts(record); n.project.host == windows {
		err = n.replaceNPMShims(dir, record)
	}
	if err := errors.Join(err, os.RemoveAll(record), os.MkdirAll(filepath.Join(layer, "nodejs"), 0o755)); err != nil {
		return nil, err
	}
	if err := os.Rename(modules, filepath.Join(layer, layerModules)); !errors.Is(err, fs.ErrNotExist) {
		return scripted, errors.Join(err, n.linkPrograms(layer, layerModules+"/.bin"))
	}
	return nil, nil // all dependencies were optional
}
