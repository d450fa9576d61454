package gateway

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/objectstore"
)

// findLayers checks that the layers are stored, and sets their sizes.
func (g *Gateway) findLayers(ctx context.Context, tenant string, layers []api.Layer) error {
	if len(layers) > api.MaxImageLayers {
		return fmt.Errorf("%w: %d layers: want at most %d", api.ErrInvalid, len(layers), api.MaxImageLayers)
	}
	for i := range layers {
		l := &layers[i]
		if !isDigest(l.Artifact) {
			return fmt.Errorf("%w: layer %q: want the SHA-256, in lower-case hex, of a zip put under /v1/artifacts/",
				api.ErrInvalid, l.Artifact)
		}
		info, err := g.deps.Objects.Stat(ctx, objectstore.ArtifactKey(tenant, l.Artifact))
		if errors.Is(err, api.ErrNotFound) {
			return fmt.Errorf("%w: layer %s: put it under /v1/artifacts/%s first", api.ErrInvalid, l.Artifact, l.Artifact)
		}
		if err != nil {
			return err
		}
		l.Bytes = info.Bytes
	}
	return nil
}

// unsupported refuses settings that the catalogue can store, but that no part carries out. An owner would rely on them.
func unsupported(f *api.Function) error {
	if f.AtMostOnce {
		return fmt.Errorf("%w: at_most_once: this release does not support the setting", api.ErrInvalid)
	}
	return nil
}

// unknownZones returns a warning for each of the names that the coordinators do not list. That is no error: a zone may
// be added later, and the coordinators forget one that is silent for long.
func (g *Gateway) unknownZones(ctx context.Context, names []string) (warnings []string) {
	if len(names) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, placeTimeout)
	defer cancel()
	known, err := g.otherZones(ctx)
	if err != nil {
		return nil
	}
	known = append(known, g.deps.Zone.Zone())
	slices.Sort(known)
	for _, name := range names {
		if !slices.Contains(known, name) {
			warnings = append(warnings, fmt.Sprintf("there is no zone %s now; the zones are %s", name,
				strings.Join(known, ", ")))
		}
	}
	return warnings
}
