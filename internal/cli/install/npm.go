package install

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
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

// scanNPMLock finds the tarballs, directories and Git repositories among the indirect dependencies.
func (n *nodeJob) scanNPMLock() (err error) {
	var lock npmLock
	if err := json.Unmarshal([]byte(n.texts[n.atRoot(n.lock)]), &lock); err != nil {
		return fmt.Errorf("%s: %w", n.lock, err)
	}
	for _, path := range slices.Sorted(maps.Keys(lock.Packages)) {
		switch pkg := lock.Packages[path]; {
		case pkg.Dev:
		case len(n.members) > 1 && !isLocalTarball(pkg.Resolved): // it may be only another member's
		case !pkg.Link:
			err = errors.Join(err, n.scan(n.root, packageName(path), pkg.Resolved))
		case !lock.Packages[pkg.Resolved].Dev:
			return errDirectory(n.lock, packageName(path), packTarball)
		}
	}
	return err
}

// packageName returns the name of the package at a path of a lock file.
func packageName(path string) string {
	parts := strings.Split(path, "node_modules/")
	return parts[len(parts)-1]
}

func (n *nodeJob) runNPM(ctx context.Context, t Target, s stage, env []string) (warnings []string, err error) {
	if err := cmp.Or(n.checkNPM(ctx, t), n.write(t, s)); err != nil {
		return nil, err
	}
	dir := s.path(n.root)
	if t.Scripts {
		if env, err = n.allowScripts(ctx, dir); err != nil {
			return nil, err
		}
	}
	// No argument may have a path: on Windows, npm is a batch file, whose arguments cmd.exe interprets.
	args := []string{npm, "ci", "--no-audit", "--no-fund", "--loglevel=error", "--package-lock",
		"--ignore-scripts=" + strconv.FormatBool(!t.Scripts)}
	if n.lock == "" || n.lock == yarnLock {
		args[1] = "install"
	}
	if n.lock == "" {
		warnings = append(warnings, "there is no package-lock.json, so other machines may install other versions: "+
			`create it with "npm install --package-lock-only"`)
	}
	if args[1] == "ci" && n.root != n.project.dir { // in a member's directory, npm installs what that needs
		dir, args = s.path(n.project.dir), append(args, "--include-workspace-root="+strconv.FormatBool(n.dev))
	} else {
		args = append(args, "--prefix", ".")
	}
	if n.dev {
		args = append(args, "--include=dev")
	} else {
		args = append(args, "--omit=dev", "--os=linux", "--libc=glibc", "--cpu="+archNames[t.Arch].npm)
	}
	out, err := run(ctx, dir, env, args...)
	return warnings, explainBlocked(out, err)
}

var allowListRE = regexp.MustCompile(`(?m)^allow-scripts=(.+)$`)

// allowScripts returns the environment in which npm 12 runs scripts and clones repositories, as older versions do by
// default. The user's own allow list stays in force.
func (n *nodeJob) allowScripts(ctx context.Context, dir string) ([]string, error) {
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

// toolVersion returns the major and minor version of a program. They are 0 if it prints none.
func toolVersion(ctx context.Context, dir string, env []string, program string) ([]int, error) {
	out, err := run(ctx, dir, env, program, "--version")
	var major, minor int
	if found := toolVersionRE.FindAllString(out, -1); found != nil { // among warnings
		_, _ = fmt.Sscanf(strings.TrimPrefix(found[len(found)-1], "v"), "%d.%d", &major, &minor)
	}
	return []int{major, minor}, err
}

var toolVersionRE = regexp.MustCompile(`(?m)^v?\d+\.\d+`)

// checkNode fails if install scripts would compile for another platform than the target.
func (n *nodeJob) checkNode(ctx context.Context, t Target) error {
	if !t.Scripts {
		return nil
	}
	node, err := toolVersion(ctx, n.project.dir, nil, "node")
	return cmp.Or(err, t.checkLocal(strconv.Itoa(node[0])))
}

// checkNPM fails if this machine's npm would install for another platform than the target.
func (n *nodeJob) checkNPM(ctx context.Context, t Target) error {
	version := func() ([]int, error) { return toolVersion(ctx, n.project.dir, nil, npm) }
	switch {
	case t.Scripts || n.dev:
	case n.project.host != linux:
		if v, err := version(); err != nil || slices.Compare(v, []int{10, 3}) < 0 { // it ignores --libc
			return cmp.Or(err, errors.New("installing for Linux needs npm 10.3 or later"))
		}
	case t.Arch != runtime.GOARCH:
		if v, err := version(); err != nil || v[0] < 10 { // it ignores --cpu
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
