package build

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/artifact/pack"
	"github.com/rubato-faas/rubato/internal/cli/install"
	"github.com/rubato-faas/rubato/internal/setting"
)

// Entries of api.Extras.Named, through which the next deployment inherits these flags. --install-scripts is not
// inherited: what a cluster stores must not make this machine run code.
const (
	namedInstall = "install"
	namedVersion = "interpreter-version:"
)

// installation says whether to install, and for which version of the interpreter.
type installation struct {
	on      bool
	version string
}

// dependencies are those that the code declares.
type dependencies struct {
	objections []string // see Build.Objection
	installation
	project *install.Project // nil if it declares none
	target  install.Target
	layer   api.Layer // zero if nothing was installed
	// native and stateful are those of install.Layer.
	native   bool
	stateful string
}

func inheritedInstall(previous *api.Function) (i installation) {
	if previous == nil {
		return i
	}
	// Releases up to 0.4.0 keep the layer, but not the entry.
	i.on = slices.Contains(previous.Named, namedInstall) || slices.ContainsFunc(previous.Layers, api.Layer.Installed)
	for _, name := range previous.Named {
		if version, ok := strings.CutPrefix(name, namedVersion); ok {
			i.version = version
		}
	}
	return i
}

// findProject decides whether to install, and what to leave out of the package.
func (b *Build) findProject(inherited installation) error {
	p, d := b.patch, &b.dependencies
	*d, b.omit = dependencies{installation: installation{p.Install, p.InterpreterVersion}}, b.Omit
	switch {
	case b.built != nil:
		if b.omit = b.built.Omit; b.built.Project != "" {
			d.project = install.Find(b.built.Project)
		}
		d.on = d.project != nil && (p.Install || !p.Has("install"))
	case p.Example == "" && p.Image == "":
		d.project = install.Find(p.Path)
		fallthrough
	default:
		if !p.Has("install") {
			d.on = p.InstallScripts || inherited.on && d.project != nil
		}
		if inherited.on && !d.on && !p.Has("install") {
			b.notef(Info, "", "dropped the inherited --install: the new code declares no dependencies")
		}
	}
	if d.on && !p.Has("interpreter-version") {
		d.version = inherited.version
	}
	switch {
	case !d.on && d.version != "":
		return usage("interpreter-version", "--interpreter-version requires --install")
	case d.on && d.project == nil:
		return usage("install", "--install: want a directory with requirements.txt, pyproject.toml or package.json")
	case d.on:
		b.omit = slices.Concat(b.omit, d.project.Omit())
	}
	return nil
}

// install gets the layer for the code that has been packed.
func (b *Build) install(ctx context.Context, previous *api.Function) error {
	d := &b.dependencies
	if !d.on || b.code.Web != nil && pack.IsNextOutput(b.code.Web.Command) { // which has its dependencies
		return nil
	}
	named, _ := pack.ParseRuntime(b.patch.Runtime)
	interpreter, err := d.project.Interpreter(cmp.Or(b.code.Interpreter, named))
	if b.built != nil && !b.patch.Install && (err != nil || b.code.Interpreter == "" && b.code.Needs.Arch != "") {
		d.installation = installation{} // the output is in another language, and the dependencies were for its build
		return nil
	} else if err != nil {
		return usage("install", "--install: %v", err)
	}
	f, _, _ := setting.Resolve(previous, b.patch, &b.code) // only for its nodes; Build.Resolve reports the rest
	platforms, err := b.Platforms(ctx, &f)
	if err != nil {
		return err
	}
	d.target = install.Target{
		Interpreter: interpreter, Arch: b.code.Needs.Arch, Version: d.version, Scripts: b.patch.InstallScripts,
		OwnScripts: b.built != nil,
	}
	// The user's own layer may have the server.
	if f.Web != nil && f.Web.Command == "" && len(slices.DeleteFunc(slices.Clone(f.Layers), api.Layer.Installed)) == 0 {
		d.target.Application = f.Handler
	}
	mixed, err := d.target.Resolve(platforms.Platforms)
	if err != nil && d.version != "" && !b.patch.Has("interpreter-version") {
		return usage("install", `%v (the version is inherited: clear it with --interpreter-version "")`, err)
	} else if err != nil {
		return usage("interpreter-version", "%v", err)
	}
	cache, err := install.UserCache()
	if err != nil {
		return err
	}
	layer, err := d.project.Install(ctx, d.target, cache, b.Progress)
	if err != nil {
		return err
	}
	b.useLayer(layer, mixed, platforms.Silent)
	return nil
}

// useLayer keeps what was installed, and warns about it. mixed: nodes have different versions of the interpreter.
func (b *Build) useLayer(layer *install.Layer, mixed bool, silentZones []string) {
	d := &b.dependencies
	d.objections = layer.Objections
	for _, w := range layer.Warnings {
		b.warnf("%s", w)
	}
	if layer.Native && mixed {
		b.warnf("the dependencies have native code for %v, but some nodes have another version: exclude them with "+
			"--tag or --only-zone", d.target)
	}
	if layer.Native && len(silentZones) > 0 {
		b.warnf("the dependencies have native code for %v; other nodes may differ (no reply from %s)", d.target,
			strings.Join(silentZones, ", "))
	}
	if len(layer.Content) > 0 {
		d.layer, d.native, d.stateful = b.addLayer(api.InstalledLayer, layer.Content), layer.Native, layer.Stateful
	}
}

// addInstalled replaces the installed dependencies that f has inherited.
func (b *Build) addInstalled(f *api.Function) {
	d := &b.dependencies
	if f.Layers = slices.Clone(f.Layers); !b.patch.Has("layer") {
		f.Layers = slices.DeleteFunc(f.Layers, api.Layer.Installed)
	}
	if d.on {
		f.Named = append(f.Named, namedInstall)
	}
	if d.version != "" {
		f.Named = append(f.Named, namedVersion+d.version)
	}
	if d.layer.Artifact == "" {
		return
	}
	if f.Layers = append(f.Layers, d.layer); d.native {
		f.Needs.Arch = d.target.Arch
	}
	if f.Web != nil && f.Web.Command != "" { // so that it runs on nodes that have the interpreter
		f.Interpreter = d.target.Interpreter
	}
	if f.Web != nil {
		b.stateful = cmp.Or(b.stateful, d.stateful)
	}
}

// installHint is for a function whose dependencies are neither installed nor likely to be in a layer. Otherwise it is
// empty.
func (b *Build) installHint(f *api.Function) string {
	d := &b.dependencies
	if d.on || d.project == nil || len(f.Layers) > 0 || f.Interpreter == "" && f.Web == nil {
		return ""
	}
	if file := d.project.Missing(f.Interpreter); file != "" {
		return fmt.Sprintf("the dependencies in %s are not in the package: deploy with --install (app.yaml: "+
			"install: true)", file)
	}
	return ""
}
