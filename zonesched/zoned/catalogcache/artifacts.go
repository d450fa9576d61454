package catalogcache

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/objectstore/gc"
)

const (
	// A copy is deleted after one to two hours without a function that needs it. The time is for deployments in
	// progress, and for calls of the previous version.
	sweepInterval = time.Hour
	sweepTimeout  = time.Minute
)

// artifacts deletes a site's copies of artifacts when no function needs them. At the hub it does nothing.
type artifacts struct {
	deps   *Deps
	copies *gc.Collector

	mu sync.Mutex
	// added has the keys that have entered the Index since a sweep last asked. It is nil between sweeps.
	added map[string]bool
}

func newArtifacts(deps *Deps, inUse, added func(context.Context) (map[string]bool, error)) *artifacts {
	return &artifacts{deps: deps, copies: &gc.Collector{
		Store: deps.Objects, Prefix: "t/", Owns: objectstore.IsArtifact, Referenced: inUse, Added: added,
		Grace: sweepInterval / 2,
	}}
}

// noteUsed must be called when functions have entered the Index, and before they stop being pending.
func (a *artifacts) noteUsed(functions []api.Function, published map[string]api.Published) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for i := 0; i < len(functions) && a.added != nil; i++ {
		for key := range artifactsOf(&functions[i], published[functions[i].ID()]) {
			a.added[key] = true
		}
	}
}

// swapAdded returns added, and replaces it by next.
func (a *artifacts) swapAdded(next map[string]bool) map[string]bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	added := a.added
	a.added = next
	return added
}

// collect deletes unused copies at an interval, whenever allowed reports true.
func (a *artifacts) collect(ctx context.Context, allowed func() bool) {
	tasks.Every(ctx, sweepInterval, func() {
		if a.deps.Fetch == nil || !allowed() {
			return
		}
		sweepCtx, cancel := context.WithTimeout(ctx, sweepTimeout)
		defer cancel()
		defer a.swapAdded(nil)
		if kept, deleted, err := a.copies.Sweep(sweepCtx); err != nil && ctx.Err() == nil {
			a.deps.Log.Warn("cannot delete all unused copies of artifacts", "err", err)
		} else if deleted > 0 {
			a.deps.Log.Info("unused copies of artifacts deleted", "deleted", deleted, "kept", kept)
		}
	})
}

// artifactsInUse returns the keys of the artifacts of all functions, published versions and pending changes.
func (c *Cache) artifactsInUse(ctx context.Context) (map[string]bool, error) {
	keys, err := c.artifactsAdded(ctx) // first, since a change reaches the Index before it stops being pending
	if err != nil {
		return nil, err
	}
	for id, f := range c.EachFunction {
		for key := range artifactsOf(f, c.Published(id)) {
			keys[key] = true
		}
	}
	return keys, nil
}

// artifactsAdded returns the keys of the artifacts of pending changes, and of those that were applied since its last
// call. Without a link, the catalog may be out of date: then it fails, and all copies stay.
func (c *Cache) artifactsAdded(context.Context) (map[string]bool, error) {
	if !c.fresh() {
		return nil, fmt.Errorf("%w: the coordinator does not reply", api.ErrUnavailable)
	}
	keys := c.copier.artifacts() // first, as above
	maps.Copy(keys, c.artifacts.swapAdded(map[string]bool{}))
	return keys, nil
}
