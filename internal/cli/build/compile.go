package build

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/artifact/pack"
	"github.com/rubato-faas/rubato/internal/artifact/workerd"
	"github.com/rubato-faas/rubato/internal/cli/compile"
	"github.com/rubato-faas/rubato/internal/cli/input"
	"github.com/rubato-faas/rubato/internal/cli/install"
	"github.com/rubato-faas/rubato/internal/setting"
)

// builds reports whether a patch asks for a build. No version stores these options: what a cluster has must not make
// this machine run code.
func builds(p *setting.Patch) bool { return p.Build || p.BuildCommand != "" && !p.Has("build") }

func checkBuild(p *setting.Patch) error {
	switch {
	case builds(p) && p.Example+p.Image != "":
		return usage("build", "--build: want the directory of a project, not an image or an example")
	case p.BuildOutput != "" && !builds(p) && !p.Has("build"):
		return usage("build-output", "--build-output requires --build or --build-command")
	case (p.BuildFormat != "" || len(p.BuildExternal) > 0) && !builds(p) && !p.Has("build"):
		return usage("build", "--build-format and --build-external require --build")
	case !slices.Contains([]string{"", compile.FormatESM, compile.FormatCommonJS}, p.BuildFormat):
		return usage("build-format", "--build-format %s: want esm or cjs", p.BuildFormat)
	}
	return nil
}

func request(p *setting.Patch) compile.Request {
	return compile.Request{
		Dir: p.Path, Command: p.BuildCommand, Output: p.BuildOutput, Handler: p.Handler, Scripts: p.InstallScripts,
		External: p.BuildExternal, Format: p.BuildFormat, Workerd: p.Runtime == workerd.Name,
	}
}

// compile builds the project. The caller closes b.built.
func (b *Build) compile(ctx context.Context, previous *api.Function) error {
	cache, err := install.UserCache()
	if err != nil {
		return err
	}
	r := request(b.patch)
	r.Omit, r.Progress, r.Cache = b.Omit, b.Progress, filepath.Join(filepath.Dir(string(cache)), "build")
	if r.Workerd {
		r.Env = []string{wranglerEnvironment + "=" + b.patch.Variables[wranglerEnvironment]}
	}
	r.Arch = func() (string, error) { return b.nodesArch(ctx, b.patch, previous) }
	r.Legacy = func() (bool, error) { return b.chooseBundling(ctx) }
	if b.built, err = compile.Run(ctx, r); errors.Is(err, compile.ErrNothing) {
		return usage("build", "--build: %v", err)
	} else if err != nil {
		return &Error{"build", err}
	}
	for _, w := range b.built.Warnings {
		b.warnf("%s", w)
	}
	return nil
}

// nodesArch returns the architecture that the patch names, or else that of all nodes that can run the function.
func (b *Build) nodesArch(ctx context.Context, p *setting.Patch, previous *api.Function) (string, error) {
	if p.Arch != "" {
		return p.Arch, nil
	}
	platforms, err := b.Platforms(ctx, new(p.Apply(*cmp.Or(previous, &api.Function{}))))
	if err != nil {
		return "", err
	}
	found := map[string]bool{}
	for _, p := range platforms.Platforms {
		found[p.Arch] = true
	}
	switch archs := slices.Sorted(maps.Keys(found)); {
	case len(archs) == 0 || found[""]:
		return "", errors.New("the architecture of the nodes is unknown: set it with --arch")
	case len(archs) > 1:
		return "", fmt.Errorf("the nodes differ in their architecture (%s): select one with --arch",
			strings.Join(archs, ", "))
	default:
		return archs[0], nil
	}
}

// source returns the patch for detection. After a build, it names the output and how that starts.
func (b *Build) source() *setting.Patch {
	if b.built == nil {
		return b.patch
	}
	p, start := b.patch.Clone(), b.built.Start
	p.Path = b.built.Path
	switch isFunction := p.Has("web") && !p.Web; {
	case b.built.Workerd != nil:
		p.Runtime = ""
		p.Web = true
		p.Command = start.Command
	case p.Handler != "":
		p.Handler = cmp.Or(b.built.Handler, p.Handler)
		p.Web = p.Web || start.Web && p.Handler == start.Handler
	case p.Command != "", isFunction && (start.Web || start.Command != ""):
	case start.Command != "":
		p.Web, p.Command = true, start.Command
		b.notef(Detected, b.given.Path, "its build starts with %s (override with --command)", start.Command)
	case start.Handler != "":
		p.Web, p.Handler = p.Web || start.Web, start.Handler
	}
	return p
}

// errUnclear is for code that does not say how it starts.
func (b *Build) errUnclear(err error) error {
	if dir := staticSite(b.source().Path); dir != "" && b.patch.Handler == "" &&
		(b.built != nil || compile.Unbuilt(b.patch.Path, "") == "") {
		return input.Usage(`%s looks like a static site, which needs a server: add --install=false --command `+
			`'python3 -m http.server $PORT -d %s', or deploy an image with nginx`, b.given.Path, dir)
	}
	if b.built != nil {
		return input.Usage("%s was built, but its output has no server and no handler that is known: name one with "+
			"--command or --handler\n%v", b.given.Path, err)
	}
	what := compile.Unbuilt(b.patch.Path, b.patch.Handler)
	if what == "" {
		return input.Usage("%v", err)
	} else if b.patch.Handler != "" && compile.Unbuilt(b.patch.Path, "") == what { // the handler may be misspelled
		return input.Usage("%v; it is %s, which --build builds (app.yaml: build: true)", err, what)
	}
	return input.Usage("%s is %s: deploy it with --build (app.yaml: build: true)", b.patch.Path, what)
}

// staticSite returns the directory of a project that has its home page, or "".
func staticSite(project string) string {
	for _, dir := range []string{"dist", "build", "out", "_site", "."} {
		if pack.Exists(filepath.Join(project, dir, "index.html")) {
			return dir
		}
	}
	return ""
}

// buildHint is for a web server whose start command names a file that only a build makes. Otherwise it is empty.
func (b *Build) buildHint(f *api.Function) string {
	if b.built != nil || b.image != nil || f.Web == nil || !b.code.Lacks(f.Web.Command) {
		return ""
	}
	if what := compile.Unbuilt(b.patch.Path, ""); what != "" {
		return fmt.Sprintf("%s is %s: deploy it with --build (app.yaml: build: true)", b.patch.Path, what)
	}
	return ""
}

// nodeEnv turns off what frameworks do for developers, such as Express's stack traces in responses.
const nodeEnv = "NODE_ENV"

// setNodeEnv sets it after a build. Without one it only advises, because deployed functions may rely on its absence.
func (b *Build) setNodeEnv(f *api.Function) {
	_, isSet := f.Env[nodeEnv]
	switch {
	case f.Interpreter != pack.Node || isSet || f.Secrets[nodeEnv] != "":
	case b.built != nil:
		f.Env[nodeEnv] = "production"
	case f.Web != nil && f.Web.Command != "" && b.dependencies.project != nil &&
		!strings.Contains(f.Web.Command, nodeEnv+"=") && !pack.IsNextOutput(f.Web.Command):
		b.notef(Info, "", "%s is not set, so frameworks such as Express show stack traces to visitors: add --env "+
			"%[1]s=production", nodeEnv)
	}
}
