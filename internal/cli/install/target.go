package install

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"runtime"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/artifact/pack"
)

// Operating systems of this machine, as in runtime.GOOS. That of a target is always Linux, with glibc.
const linux, darwin, windows = "linux", "darwin", "windows"

// Target is what dependencies are installed for.
type Target struct {
	// Interpreter is pack.Python or pack.Node.
	Interpreter string
	// Arch is named as in Go. Version is the interpreter's, as in api.Platform.
	Arch, Version string
	// Scripts allows packages to run code during the installation.
	Scripts bool
	// OwnScripts runs the postinstall script of a Node.js project on its production dependencies. It is for a copy in
	// which InstallForBuild has run, since the script can need development dependencies.
	OwnScripts bool
	// Application is the handler of a Python application that Rubato serves, like "app.app". If that is for ASGI, and
	// uvicorn is not among the dependencies, it is added.
	Application string
}

// archNames has the names that wheels and npm use for an architecture.
var archNames = map[string]struct{ wheel, npm string }{"amd64": {"x86_64", "x64"}, "arm64": {"aarch64", "arm64"}}

// versionRE matches the versions of each interpreter.
var versionRE = map[string]*regexp.Regexp{
	pack.Python: regexp.MustCompile(`^3\.\d+$`), pack.Node: regexp.MustCompile(`^\d+$`),
}

// String returns text like "python3 3.12 on amd64".
func (t Target) String() string {
	return strings.TrimSpace(t.Interpreter+" "+t.Version) + " on " + t.Arch
}

// Resolve fills in what the user has left empty, from the platforms of the nodes that can run the function. mixed
// reports that some of those with this architecture have another version of the interpreter.
func (t *Target) Resolve(platforms []api.Platform) (mixed bool, err error) {
	return t.resolve(runtime.GOOS, platforms)
}

func (t *Target) resolve(host string, platforms []api.Platform) (mixed bool, err error) {
	if t.Scripts && host != linux {
		return false, errors.New("--install-scripts needs Linux: what packages build on this machine would not run on " +
			"the nodes. Use --install with prebuilt packages, or deploy from WSL 2, a container or CI")
	}
	if t.Version != "" && !versionRE[t.Interpreter].MatchString(t.Version) {
		return false, fmt.Errorf("--interpreter-version %.40q: want a version such as 3.12 for python3, or 22 for nodejs",
			t.Version)
	}
	var archs, versions []string
	for _, p := range platforms {
		if version, ok := p.Interpreters[t.Interpreter]; ok && (t.Arch == "" || t.Arch == p.Arch) {
			archs, versions = append(archs, p.Arch), append(versions, version)
		}
	}
	var archErr, versionErr error
	if t.Arch == "" {
		t.Arch, archErr = only(archs, "architecture", "--arch")
	}
	switch {
	case t.Interpreter == pack.Node && !t.Scripts: // only compiled add-ons depend on the version
		t.Version, versions = "", nil
	case t.Version == "":
		t.Version, versionErr = only(versions, "version of "+t.Interpreter, "--interpreter-version")
	case len(versions) > 0 && !slices.Contains(versions, "") && !slices.Contains(versions, t.Version):
		versionErr = fmt.Errorf("--interpreter-version %s: the nodes have %s %s", t.Version, t.Interpreter, listed(versions))
	}
	if _, ok := archNames[t.Arch]; !ok && archErr == nil {
		archErr = fmt.Errorf("cannot install dependencies for the architecture %s: want amd64 or arm64", t.Arch)
	}
	mixed = slices.ContainsFunc(versions, func(v string) bool { return v != "" && v != t.Version })
	return mixed, errors.Join(archErr, versionErr)
}

// only returns the value that all nodes report. Otherwise the user must choose one with flag.
func only(values []string, what, flag string) (string, error) {
	switch {
	case len(values) == 0 || slices.Contains(values, ""):
		return "", fmt.Errorf("no suitable node reports its %s: set it with %s", what, flag)
	case slices.Min(values) != slices.Max(values):
		return "", fmt.Errorf("the nodes differ in their %s (%s): select one with %s", what, listed(values), flag)
	}
	return values[0], nil
}

func listed(values []string) string {
	return strings.Join(slices.Compact(slices.Sorted(slices.Values(values))), ", ")
}

// checkLocal fails unless what install scripts compile on this machine, with this version of the interpreter, runs on
// the target.
func (t Target) checkLocal(version string) error {
	local := t
	if local.Arch, local.Version = runtime.GOARCH, cmp.Or(version, "unknown"); local == t {
		return nil
	}
	return fmt.Errorf("--install-scripts would build for this machine (%v), but the nodes have %v: deploy from a "+
		"matching machine, or use prebuilt packages", local, t)
}
