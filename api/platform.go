package api

import (
	"slices"
	"strings"
)

// InstalledLayer is the name of the layer that "rubato deploy --install" adds. If it has nodejs/node_modules, nodes
// link that directory into the function's package, because ES modules ignore NODE_PATH.
const InstalledLayer = "installed-dependencies"

// Installed reports whether a layer is the InstalledLayer.
func (l Layer) Installed() bool { return l.Name == InstalledLayer }

// Platform is what native code must be built for, to run on some nodes of a zone.
type Platform struct {
	Zone string `json:"zone"`
	// Arch is as in Labels.
	Arch string `json:"arch"`
	// Interpreters has the version of each, as far as native code depends on it: "3.12" for python3, and "22" for
	// nodejs.
	Interpreters map[string]string `json:"interpreters"`
}

// Platforms lists the distinct platforms of a cluster's nodes.
type Platforms struct {
	Platforms []Platform `json:"platforms"`
	// Silent are the zones that did not reply.
	// It has "coordinator" if the other zones are not known.
	Silent []string `json:"silent,omitempty"`
}

// VersionLabel returns the element of Labels.Runs for the version of an interpreter, such as python3-v3-12. Labels
// cannot have dots.
func VersionLabel(interpreter, version string) string {
	return interpreter + "-v" + strings.ReplaceAll(version, ".", "-")
}

// Interpreters returns a node's interpreters and their versions, as in Platform.
func (l *Labels) Interpreters() map[string]string {
	versions := map[string]string{}
	for _, label := range l.Runs {
		if name, version, _ := strings.Cut(label, "-v"); slices.Contains(Interpreters, name) && versions[name] == "" {
			versions[name] = strings.ReplaceAll(version, "-", ".")
		}
	}
	return versions
}
