package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/artifact/pack"
	"github.com/rubato-faas/rubato/internal/cli/install"
)

// Entries of api.Extras.Named, through which the next deployment inherits these flags. --install-scripts is not
// inherited: what a cluster stores must not make this machine run code.
const (
	namedInstall = "install"
	namedVersion = "interpreter-version:"
)

// installer is the part of deployOptions that deals with dependencies.
type installer struct {
	on, scripts bool
	version     string

	before  client.Function  // the previous version, if settings are inherited
	project *install.Project // nil if the code declares no dependencies
	target  install.Target
	layer   *install.Layer // nil without --install
}

func (i *installer) addFlags(cmd *cobra.Command) {
	fl := cmd.Flags()
	fl.BoolVar(&i.on, "install", false,
		"install the dependencies in requirements.txt, pyproject.toml or package.json for the nodes, with this "+
			"machine's pip, uv or npm")
	fl.BoolVar(&i.scripts, "install-scripts", false,
		"like --install, and let packages run code on this machine: npm's install scripts, and builds of Python "+
			"packages without a wheel (not inherited)")
	fl.StringVar(&i.version, "interpreter-version", "",
		"version of Python or Node.js to install for, such as 3.12 or 22 (default: that of the nodes)")
}

// findProject decides whether to install, and returns what must then be left out of the package.
func (o *deployOptions) findProject(cmd *cobra.Command, a []string) ([]fs.FileInfo, error) {
	i, given := &o.install, cmd.Flags().Changed
	if o.example == "" && o.image == "" {
		i.project = install.Find(a[1])
	}
	// Releases up to 0.4.0 keep the layer, but not the entry.
	inherited := slices.Contains(i.before.Named, namedInstall) || slices.ContainsFunc(i.before.Layers, api.Layer.Installed)
	if !given("install") {
		if i.on = i.scripts || inherited && i.project != nil; inherited && !i.on {
			fmt.Fprintln(cmd.ErrOrStderr(), "dropped the inherited --install: the new code declares no dependencies")
		}
	}
	for _, name := range i.before.Named {
		if version, ok := strings.CutPrefix(name, namedVersion); ok && i.on && !given("interpreter-version") {
			i.version = version
		}
	}
	switch {
	case !i.on && i.version != "":
		return nil, usage("--interpreter-version requires --install")
	case !i.on:
		return nil, nil
	case i.project == nil:
		return nil, usage("--install: want a directory with requirements.txt, pyproject.toml or package.json")
	}
	return i.project.Omit(), nil
}

// installDependencies gets the layer for the code that has been packed.
func (o *deployOptions) installDependencies(cmd *cobra.Command, g *globals) error {
	i, stderr := &o.install, cmd.ErrOrStderr()
	if !i.on {
		return nil
	}
	if o.named.Web != nil && pack.IsNextOutput(o.named.Web.Command) { // it has its dependencies
		return nil
	}
	named, _ := pack.ParseRuntime(o.runtime)
	interpreter, err := i.project.Interpreter(cmp.Or(o.named.Interpreter, named))
	if err != nil {
		return usage("--install: %v", err)
	}
	platforms, err := o.platforms(cmd, g)
	if err != nil {
		return err
	}
	i.target = install.Target{Interpreter: interpreter, Arch: o.named.Arch, Version: i.version, Scripts: i.scripts}
	mixed, err := i.target.Resolve(platforms.Platforms)
	if err != nil && i.version != "" && !cmd.Flags().Changed("interpreter-version") {
		return usage(`%v (the version is inherited: clear it with --interpreter-version "")`, err)
	} else if err != nil {
		return usage("%v", err)
	}
	cache, err := install.UserCache()
	if err != nil {
		return err
	}
	if i.layer, err = i.project.Install(cmd.Context(), i.target, cache, g.stderr()); err != nil {
		return err
	}
	for _, w := range i.layer.Warnings {
		fmt.Fprintln(stderr, "warning:", w)
	}
	if i.layer.Native && mixed {
		fmt.Fprintf(stderr, "warning: the dependencies have native code for %v, but some nodes have another version: "+
			"exclude them with --tag or --only-zone\n", i.target)
	}
	if i.layer.Native && len(platforms.Silent) > 0 {
		fmt.Fprintf(stderr, "warning: the dependencies have native code for %v; the nodes of %s are unreachable, and "+
			"may differ\n", i.target, strings.Join(platforms.Silent, ", "))
	}
	return nil
}

// platforms returns those of the nodes that can run the function. A gateway of 0.4.0 knows none.
func (o *deployOptions) platforms(cmd *cobra.Command, g *globals) (found api.Platforms, err error) {
	f := updated(&o.install.before, &o.named, cmd.Flags().Changed)
	query := url.Values{"zone": f.Sites, "tag": f.Tags, "accelerator": {f.Accelerator}}
	err = g.withClient(cmd, func(ctx context.Context, c *client.Client) error {
		if err := c.Look(ctx, "platforms?"+query.Encode(), &found); !errors.Is(err, api.ErrNotFound) {
			return err
		}
		return nil
	})
	return found, err
}

// addInstalled replaces the installed dependencies that f has inherited.
func (o *deployOptions) addInstalled(f *client.Function) {
	i := &o.install
	f.Layers = slices.DeleteFunc(slices.Clone(f.Layers), func(l api.Layer) bool {
		return l.Installed() && o.layerContents[l.Artifact] == nil
	})
	if i.on {
		f.Named = append(f.Named, namedInstall)
	}
	if i.version != "" {
		f.Named = append(f.Named, namedVersion+i.version)
	}
	if i.layer == nil || len(i.layer.Content) == 0 {
		return
	}
	content := i.layer.Content
	f.Layers = append(f.Layers,
		api.Layer{Artifact: digestOf(content), Bytes: int64(len(content)), Name: api.InstalledLayer})
	o.layerContents[digestOf(content)] = content
	if i.layer.Native {
		f.Arch = i.target.Arch
	}
	if f.Web != nil && f.Web.Command != "" { // so that it runs on nodes that have the interpreter
		f.Interpreter = i.target.Interpreter
	}
	if f.Web != nil {
		o.stateful = cmp.Or(o.stateful, i.layer.Stateful)
	}
}

// hint returns a line for a function whose dependencies are neither installed nor likely to be in a layer, or "".
func (i *installer) hint(f *client.Function) string {
	if i.on || i.project == nil || len(f.Layers) > 0 || f.Interpreter == "" && f.Web == nil {
		return ""
	}
	if file := i.project.Missing(f.Interpreter); file != "" {
		return fmt.Sprintf("the dependencies in %s are not in the package: deploy with --install (app.yaml: "+
			"install: true)", file)
	}
	return ""
}

// withHint adds the hint to the error of a version that did not start.
func (i *installer) withHint(err error, f *client.Function) error {
	if hint := i.hint(f); hint != "" {
		return fmt.Errorf("%w\n%s", err, hint)
	}
	return err
}
