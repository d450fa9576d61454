package build

import (
	"cmp"
	"context"
	"maps"
	"os"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/artifact/pack"
	"github.com/rubato-faas/rubato/internal/artifact/workerd"
	"github.com/rubato-faas/rubato/internal/cli/foreign"
	"github.com/rubato-faas/rubato/internal/cli/install"
	"github.com/rubato-faas/rubato/internal/setting"
)

// chooseWorkerd returns the patch with --runtime workerd if the deployed function runs on that, or a new one can,
// unless the user names a runtime. A Worker that moved to Node.js unasked would lose its assets and some APIs.
func (b *Build) chooseWorkerd(ctx context.Context, p *setting.Patch, previous *api.Function) (*setting.Patch, error) {
	isNamed := b.given.Runtime == workerd.Name
	if !isNamed {
		isDefault, err := b.defaultsToWorkerd(ctx, previous)
		if err != nil || !isDefault {
			return p, err
		}
	}
	if conflict := workerdConflict(b.given); conflict != "" {
		if isNamed {
			return nil, usage("runtime", "--runtime workerd %s", conflict)
		}
		return nil, usage("runtime", "%s runs on workerd, which %s. To leave workerd, name another runtime, such as "+
			"--runtime nodejs", b.name, conflict)
	}
	p = cmp.Or(p.Forget(setting.StartKeys), p.Clone()) // they were for another runtime
	p.Runtime = workerd.Name
	keepWranglerEnvironment(p, previous)
	return p, nil
}

const wranglerEnvironment = foreign.EnvironmentVariable

// keepWranglerEnvironment makes the choice of an environment a variable of the function. Otherwise a deployment from
// another shell would replace the settings for production without notice.
func keepWranglerEnvironment(p *setting.Patch, previous *api.Function) {
	if _, isGiven := p.Variables[wranglerEnvironment]; isGiven {
		return
	}
	name := os.Getenv(wranglerEnvironment)
	if name == "" && previous != nil {
		name = previous.Env[wranglerEnvironment]
	}
	if name != "" {
		p.Variables = maps.Clone(p.Variables)
		p.Variables[wranglerEnvironment] = name
	}
}

func (b *Build) defaultsToWorkerd(ctx context.Context, previous *api.Function) (bool, error) {
	if b.given.Has("runtime") || b.given.Path == "" {
		return false, nil
	}
	if previous != nil || !pack.HasWranglerFile(b.given.Path) {
		return workerd.Runs(previous), nil
	}
	// With apply and --reset, there is no previous version although the function exists.
	deployed, err := b.Deployed(ctx, b.name)
	if deployed != nil || err != nil {
		return workerd.Runs(deployed), err
	}
	if !b.PrefersWorkerd || workerdConflict(b.given) != "" || !pack.SuitsWorkerd(b.given.Path) {
		return false, nil
	}
	if _, err := b.nodesArch(ctx, b.given, nil); err != nil {
		b.notef(Info, "", "it runs on Node.js instead of workerd, since %v", err)
		return false, nil
	}
	b.notef(Detected, b.given.Path, "it depends on Wrangler 4, so it runs on workerd (override with --runtime nodejs)")
	return true, nil
}

// workerdConflict says what is wrong with a patch for workerd, or returns "".
func workerdConflict(p *setting.Patch) string {
	isFunction := p.Has("web") && !p.Web
	switch {
	case !builds(p):
		return "needs --build (app.yaml: build: true) and the directory of a Wrangler project"
	case p.Command != "" || p.Handler != "" || isFunction:
		return "starts the Worker that Wrangler's settings name: remove --command, --handler and --web=false"
	case p.BuildOutput != "" || p.BuildFormat != "" || len(p.BuildExternal) > 0:
		return "lets Wrangler bundle the code: remove --build-output, --build-format and --build-external"
	}
	return ""
}

// installWorkerd gets the layer with the runtime. It takes the place of the project's dependencies, which Wrangler has
// bundled.
func (b *Build) installWorkerd(ctx context.Context, previous *api.Function) error {
	arch, err := b.nodesArch(ctx, b.patch, previous)
	if err != nil {
		return err
	}
	cache, err := install.UserCache()
	if err != nil {
		return err
	}
	layer, err := b.built.Workerd.Layer(ctx, arch, cache, b.Progress)
	if err != nil {
		return err
	}
	b.dependencies.target = install.Target{Arch: arch}
	b.useLayer(layer, false, nil)
	b.code.MemoryMB = workerd.MemoryMB
	b.keepsNames = new(true) // as Wrangler does, so a later move to Node.js must not rename classes
	return nil
}
