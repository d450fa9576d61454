package build

import (
	"context"
	"slices"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/artifact/pack"
)

// namedKeepNames is in api.Extras.Named unless a function has --legacy-bundle. Those of 0.6.0 lack it, and may have
// stored rows under the names that their bundles gave to classes.
const namedKeepNames = "keep-names"

func isLegacy(f *api.Function) bool { return f != nil && !slices.Contains(f.Named, namedKeepNames) }

// chooseBundling is compile.Request.Legacy.
func (b *Build) chooseBundling(ctx context.Context) (bool, error) {
	legacy := b.patch.LegacyBundle
	if !b.patch.Has("legacy-bundle") {
		deployed, err := b.Deployed(ctx, b.name)
		if err != nil {
			return false, err
		}
		legacy = isLegacy(deployed)
		if legacy {
			b.notef(Info, "", "this function has the legacy bundle, which renames classes and moves modules. To "+
				"build it as it runs from source, use --legacy-bundle=false (app.yaml: legacy-bundle: false); "+
				"table names may change then")
		}
	}
	b.keepsNames = new(!legacy)
	return legacy, nil
}

// storeBundling notes the choice in a version, or passes on the previous one.
func (b *Build) storeBundling(previous, f *api.Function) {
	keeps := !isLegacy(previous) && (previous != nil || f.Interpreter == pack.Node)
	if b.keepsNames != nil {
		keeps = *b.keepsNames
	}
	if keeps {
		f.Named = append(f.Named, namedKeepNames)
	}
}

// KeepBundling is for a version that Resolve has made without the previous one, although there is one. Unless a build
// has chosen, it passes on that one's choice.
func (b *Build) KeepBundling(previous *api.Function, named []string) []string {
	if b.keepsNames != nil || !isLegacy(previous) {
		return named
	}
	return slices.DeleteFunc(slices.Clone(named), func(name string) bool { return name == namedKeepNames })
}
