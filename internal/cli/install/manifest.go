package install

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
)

// manifest is a package.json. Its values stay as they are written, since the order of "exports" matters.
type manifest map[string]json.RawMessage

// dependencyKeys are the keys of a manifest with dependencies.
var dependencyKeys = []string{"dependencies", "optionalDependencies", "peerDependencies", "devDependencies"}

// object returns the object at a key. It is empty if there is none.
func (m manifest) object(key string) manifest {
	var object manifest
	if json.Unmarshal(m[key], &object) != nil || object == nil {
		return manifest{}
	}
	return object
}

// text returns the string at a key, or "".
func (m manifest) text(key string) (text string) {
	_ = json.Unmarshal(m[key], &text)
	return text
}

// set sets a key to a value that consists of strings, or of parts of a manifest.
func (m manifest) set(key string, value any) { m[key], _ = json.Marshal(value) }

func readManifest(dir string) (manifest, error) {
	text, err := readText(filepath.Join(dir, packageJSON))
	if err != nil {
		return nil, err
	}
	var m manifest
	if err := cmp.Or(json.Unmarshal([]byte(text), &m), json.Unmarshal([]byte(text), &npmDependencies{})); err != nil {
		return nil, fmt.Errorf("%s: %w", filepath.Join(filepath.Base(dir), packageJSON), err)
	}
	return m, nil
}

// readManifests reads those of all members: package managers compare them with the lock file.
func (n *nodeJob) readManifests() (err error) {
	if len(n.members) > 1 {
		fmt.Fprintf(n.inputs, "%q\n", n.rel(n.project.dir))
	}
	for _, dir := range n.dirs() {
		n.files = append(n.files, filepath.Join(dir, packageJSON))
		m, readErr := readManifest(dir)
		if readErr != nil {
			if n.installs(dir) {
				err = errors.Join(err, readErr)
			}
			continue
		}
		n.manifests[dir] = m
		text, renderErr := n.render(dir)
		fmt.Fprintf(n.inputs, "%q %s\n", n.rel(dir), text)
		err = errors.Join(err, renderErr, n.scanMember(n.members[dir]))
	}
	if n.manifests[n.root] == nil { // pnpm needs none
		n.manifests[n.root] = manifest{}
	}
	n.allowList = n.manager == npm && n.manifests[n.root]["allowScripts"] != nil
	return err
}

func (n *nodeJob) scanMember(m member) (err error) {
	for _, name := range slices.Sorted(maps.Keys(m.needs)) {
		if from := m.needs[name]; n.installs(m.dir) && n.sibling(m.dir, name, from) == "" {
			if err = errors.Join(err, n.scan(m.dir, name, from)); m.dir == n.project.dir {
				n.located[name] = isLocated(from)
			}
		}
	}
	// A package manager also opens the tarballs that it does not install.
	others := slices.Concat(slices.Collect(maps.Values(m.needs)), slices.Collect(maps.Values(m.devNeeds)))
	for _, from := range slices.Sorted(slices.Values(others)) {
		file := resolvePath(m.dir, strings.TrimPrefix(from, "file:"))
		if isLocalTarball(from) && !n.links[file] && exists(file) {
			err = errors.Join(err, n.scan(m.dir, "", from))
		}
	}
	return err
}

// render returns the manifest of the member in dir, as the package manager gets it. It has no scripts, which need the
// source files and development dependencies.
func (n *nodeJob) render(dir string) (string, error) {
	m := manifest{}
	maps.Copy(m, n.manifests[dir])
	delete(m, "scripts")
	// npm with its lock file, and pnpm, can select what to install. Otherwise, all that is listed would be fetched.
	if n.manager == yarn || n.manager == npm && (n.lock == "" || n.lock == yarnLock) {
		for _, key := range dependencyKeys {
			if !n.installs(dir) || key == "devDependencies" && !n.dev {
				delete(m, key)
			}
		}
		if n.manager == npm {
			n.translateWorkspace(dir, m)
		}
	}
	text, err := json.Marshal(m)
	return string(text), err
}

// translateWorkspace writes the members and siblings of another package manager's workspace as npm knows them.
func (n *nodeJob) translateWorkspace(dir string, m manifest) {
	if dir == n.root && len(n.members) > 1 {
		var members []string
		for _, member := range n.dirs() {
			if member != n.root && n.manifests[member] != nil {
				members = append(members, n.rel(member))
			}
		}
		m.set("workspaces", members)
	}
	for _, key := range dependencyKeys {
		needs := m.object(key)
		for name := range needs {
			if sibling := n.sibling(dir, name, needs.text(name)); sibling != "" && isLocated(needs.text(name)) {
				needs.set(name, "file:"+relative(dir, sibling))
				m.set(key, needs)
			}
		}
	}
}
