package build

import (
	"context"
	"slices"

	"github.com/rubato-faas/rubato/api"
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
			b.notef(Info, "", "this update is bundled as in 0.6.0, which renames classes and moves modules. To "+
				"build it as it runs from source, use --legacy-bundle=false (app.yaml: legacy-bundle: false); "+
				"table names may change then")
		}
	}
	b.keepsNames = new(!legacy)
	return legacy, nil
}

// storeBundling notes the choice in a version, or passes on the previous one.
func (b *Build) storeBundling(previous, f *api.Function) {
	keeps := previous != nil && !isLegacy(previous)
	if b.keepsNames != nil {
		keeps = *b.keepsNames
	}
	if keeps {
		f.Named = append(f.Named, namedKeepNames)
	}
}
