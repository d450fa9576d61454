// Package build turns the code that a setting.Patch names into what a cluster stores. It builds and packs a directory
// or opens an image, detects how the code starts, and installs its dependencies. It changes nothing in a cluster before
// Upload; package deploy calls it. A Build is not safe for concurrent use.
package build

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/artifact/image"
	"github.com/rubato-faas/rubato/internal/artifact/pack"
	"github.com/rubato-faas/rubato/internal/cli/compile"
	"github.com/rubato-faas/rubato/internal/cli/input"
	"github.com/rubato-faas/rubato/internal/daemons/cmdline"
	"github.com/rubato-faas/rubato/internal/setting"
)

// Deps are what a build needs from its command.
type Deps struct {
	// Stdin is read for the file name "-".
	Stdin io.Reader
	// Progress gets the output of installers.
	Progress io.Writer
	// Notify gets each note at once.
	Notify func(Note)
	// Platforms returns those of the nodes that can run a version.
	Platforms func(context.Context, *api.Function) (api.Platforms, error)
	// Deployed returns the function's newest version, or nil. It is for what even a reset keeps.
	Deployed func(ctx context.Context, name string) (*api.Function, error)
	// Example finds a built-in example.
	Example func(name string) (Example, error)
	// Omit are files that are not packed.
	Omit []fs.FileInfo
	// PrefersWorkerd chooses that for a new function if it can. An application's file must mean the same in each cluster,
	// so apply does not set it.
	PrefersWorkerd bool
}

// Example is a built-in example function.
type Example struct {
	// Function has its name and its default settings.
	api.Function
	Script []byte
	// Usage says how to call it, if it is deployed under this name.
	Usage func(name string) string
}

// Build is the code of one function.
type Build struct {
	Deps
	name    string
	example Example
	given   *setting.Patch
	// inherited is what the last Prepare took from the previous version, and patch is given with it.
	inherited string
	patch     *setting.Patch

	omit    []fs.FileInfo // Omit, and what an installation replaces
	code    setting.Code
	content []byte            // of the artifact
	layers  map[string][]byte // contents of new layers, by digest
	image   *image.Image
	built   *compile.Result // nil without --build
	// keepsNames is nil unless esbuild or Wrangler has run. See namedKeepNames.
	keepsNames   *bool
	dependencies dependencies
	stateful     string              // see pack.Artifact
	forwarded    []pack.Forwarded    // likewise
	timers       []pack.Timer        // likewise
	keyed        []pack.Forwarded    // likewise
	azure        *pack.AzureSettings // likewise

	// See Objection. packed and ifPublic are about the files, and objections about the version. sessions names a
	// library.
	packed, ifPublic, objections []string
	sessions                     string
}

// New checks a patch, and reads its files of variables. An example needs no name.
func New(name string, p *setting.Patch, deps Deps) (_ *Build, err error) {
	b := &Build{Deps: deps, name: name, given: p.Clone()}
	if p.Example != "" {
		if b.example, err = deps.Example(p.Example); err != nil {
			return nil, usage("example", "--example: %v", err)
		}
		b.name = cmp.Or(name, b.example.Name)
	}
	if b.given.Variables, err = input.Variables("--env", deps.Stdin, p.EnvFiles, nil); err != nil {
		return nil, &Error{"env-file", err}
	}
	b.Omit = slices.Clone(b.Omit)
	for _, file := range p.EnvFiles { // the function gets their variables, and a server could publish the files
		b.Omit = append(b.Omit, input.Identify(deps.Stdin, file)...)
	}
	variables, err := input.Variables("--env", nil, nil, p.Env)
	if err != nil {
		return nil, &Error{"env", err}
	}
	maps.Copy(b.given.Variables, variables)
	return b, b.check()
}

// check rejects values before the upload that the gateway would reject after it.
func (b *Build) check() error {
	if _, err := b.given.MergeSecrets(nil); err != nil {
		return usage("secret", "%v", err)
	}
	f := b.given.Apply(api.Function{})
	if err := f.AffinityFrom.Validate(); err != nil {
		return &Error{"affinity-from", err}
	}
	if f.S3 != "" && api.CheckName("store", f.S3) != nil {
		return usage("s3", "--s3: want the name of a store in the nodes' setting s3_stores, such as minio: in lower "+
			"case, and not a URL")
	}
	return checkBuild(b.given)
}

// Name returns the function's name.
func (b *Build) Name() string { return b.name }

// Close releases what Prepare has opened.
func (b *Build) Close() {
	if b.image != nil {
		_ = b.image.Close() // it was only read
	}
}

// Inherits reports whether Prepare needs the previous version.
func (b *Build) Inherits() bool {
	_, known := b.kind()
	return known && !b.given.Reset
}

// Prepare builds and packs the code, and installs its dependencies. previous is nil for a new function, and unless b
// Inherits. If another version has replaced it, call Prepare again: it does nothing if that one passes on the same.
func (b *Build) Prepare(ctx context.Context, previous *api.Function) error {
	kind, _ := b.kind()
	patch, err := b.chooseWorkerd(ctx, b.given.Repeat(previous, kind), previous)
	if err != nil {
		return err
	}
	install := inheritedInstall(previous)
	inherited := fmt.Sprint(patch.Repeated(), patch.Runtime, patch.Variables[wranglerEnvironment], install,
		builds(patch) && isLegacy(previous))
	if inherited == b.inherited {
		return nil
	}
	b.inherited, b.patch, b.layers = inherited, patch, map[string][]byte{}
	if builds(patch) {
		if err := b.compile(ctx, previous); err != nil {
			return err
		}
		defer b.built.Close()
	}
	if err := b.findProject(install); err != nil {
		return err
	}
	err = b.detect(ctx)
	if errors.Is(err, cmdline.ErrUsage) && b.forget(ctx, setting.StartKeys) {
		err = nil
	}
	if err != nil {
		return b.withRepeated(err)
	}
	if err := b.packLayers(); err != nil {
		return err
	}
	if b.built != nil && b.built.Workerd != nil {
		return b.installWorkerd(ctx, previous)
	}
	return b.install(ctx, previous)
}

// Resolve returns the version that the prepared code makes of the previous one, which is nil for a new function.
func (b *Build) Resolve(previous *api.Function) (api.Function, error) {
	f, dropped, err := setting.Resolve(previous, b.patch, &b.code)
	if len(dropped) > 0 {
		b.notef(Info, "", "dropped inherited settings that do not apply to the new code: %v", dropped)
	}
	if err != nil {
		return f, usage("secret", "%v", err)
	}
	b.objections = slices.Clone(b.dependencies.objections)
	b.addInstalled(&f)
	b.setNodeEnv(&f)
	b.storeBundling(previous, &f)
	b.deriveRoutes(previous, &f)
	b.checkKeys(&f)
	b.checkHostSettings(&f)
	b.adviseTimers(&f)
	b.checkProject(&f)
	return f, nil
}

// ForgetInapplicable is for a version that has failed to start. It reports whether the code contradicts inherited
// settings, and has been prepared without them. It does not if the code merely has a bug.
func (b *Build) ForgetInapplicable(ctx context.Context) bool {
	return b.built == nil && b.forget(ctx, b.inapplicable()) // another command may have replaced a build's output
}

// forget detects the code without those of keys that were inherited. It reports whether there were any, and it worked.
func (b *Build) forget(ctx context.Context, keys []string) bool {
	with, without := b.patch, b.patch.Forget(keys)
	if without == nil {
		return false
	}
	if b.patch = without; b.detect(ctx) != nil {
		b.patch = with
	}
	return b.patch == without
}

// withRepeated adds the inherited flags to an error that they may have caused.
func (b *Build) withRepeated(err error) error {
	if repeated := b.patch.Repeated(); len(repeated) > 0 {
		return fmt.Errorf("%w\ninherited from the previous version: %v (clear a setting with an empty value or --reset)",
			err, repeated)
	}
	return err
}

// Explain adds likely causes to the error of a version that did not start.
func (b *Build) Explain(err error, f *api.Function) error {
	err = b.withRepeated(err)
	if hint := cmp.Or(b.buildHint(f), b.installHint(f)); hint != "" {
		return fmt.Errorf("%w\n%s", err, hint)
	}
	return err
}

// Warnings are about a version that was deployed. started means that it has passed a start check.
func (b *Build) Warnings(f *api.Function, started bool) (warnings []string) {
	if hint := cmp.Or(b.buildHint(f), b.installHint(f)); hint != "" && !started {
		warnings = append(warnings, hint)
	}
	if b.stateful != "" && !f.SingleServer && !b.patch.Has("single-server") {
		warnings = append(warnings, b.stateful+" need a single process: deploy again with --single-server")
	}
	return warnings
}
