package catalogcache

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/objectstore"
)

// At an edge site, a version becomes callable only when its artifacts have been copied there, so that it also starts
// without the link. Until then the change of its function is pending, and the previous version stays in use. No other
// change waits for it. The file has no pending changes: after a restart, the coordinator sends them again.

// pendingChange is the state of a function at the coordinator, while the site lacks some of its artifacts.
type pendingChange struct {
	function  api.Function
	published api.Published
	copies    map[string]*artifactCopy // by key; completed ones stay
	since     time.Time
}

// Pending describes a function whose code is being copied to this site.
type Pending struct {
	Function string `json:"function"` // TENANT/NAME
	Version  uint64 `json:"version"`
	// Bytes is the size of the artifacts that the site lacked. Only the scheduler that copies them knows CopiedBytes.
	Bytes       int64 `json:"bytes"`
	CopiedBytes int64 `json:"copied_bytes"`
	WaitedMs    int64 `json:"waited_ms"`
	// Error says why the last attempt has failed.
	Error string `json:"error,omitempty"`
}

// Pending returns the functions that wait for their code, the oldest first.
func (c *Cache) Pending() []Pending { return c.copier.list() }

// PendingCount is len(Pending()), but fast.
func (c *Cache) PendingCount() int { return c.copier.count() }

// Copying reports whether a function waits for its code, and whether it will be public.
func (c *Cache) Copying(id string) (pending, public bool) {
	c.copier.mu.Lock()
	defer c.copier.mu.Unlock()
	p := c.copier.pending[id]
	if p == nil {
		return false, false
	}
	return true, p.function.HTTP != nil && p.function.HTTP.Public && !p.published.Controls.Private
}

// FirstCopies returns how many functions of a new site's first catalog are still pending.
func (c *Cache) FirstCopies() int {
	at := c.bootstrapped.Load()
	if at == nil {
		return 0
	}
	return c.copier.countSince(*at)
}

// artifactsOf returns the sizes of the artifacts of a function and its published versions, by key.
func artifactsOf(f *api.Function, p api.Published) map[string]int64 {
	sizes := map[string]int64{}
	for v := range allVersions([]api.Function{*f}, map[string]api.Published{f.ID(): p}) {
		if v.IsModel() {
			continue
		}
		sizes[objectstore.ArtifactKey(v.Tenant, v.Artifact)] = v.ArtifactBytes
		for _, l := range v.Layers {
			sizes[objectstore.ArtifactKey(v.Tenant, l.Artifact)] = l.Bytes
		}
	}
	return sizes
}

// missingArtifacts returns the artifacts that the site lacks, as in artifactsOf, by the ID of their function.
func (c *Cache) missingArtifacts(ctx context.Context, ch *wire.CatalogChanges) (map[string]map[string]int64, error) {
	if c.deps.Fetch == nil {
		return nil, nil
	}
	if c.firstPull.IsZero() && c.listed == nil && len(ch.Functions) >= minListed {
		c.listArtifacts(ctx, ch.More)
	}
	missing := map[string]map[string]int64{}
	for i := range ch.Functions {
		f := &ch.Functions[i]
		sizes, err := c.missingOf(ctx, f, ch.Published[f.ID()], c.listed)
		if err != nil {
			return nil, err
		}
		missing[f.ID()] = sizes
	}
	return missing, nil
}

// minListed is from how many functions on a scheduler that starts lists their artifacts, instead of looking up each.
const minListed = 8

// listArtifacts sets c.listed. A listing reads the whole bucket, which may have millions of other objects. So it gets
// about the time that the lookups would take, and what it has not found by then is looked up.
func (c *Cache) listArtifacts(ctx context.Context, severalPages bool) {
	timeout := 250 * time.Millisecond
	if severalPages {
		timeout = requestTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	c.listed = map[string]bool{}
	_ = c.deps.Objects.Each(ctx, "t/", func(info objectstore.Info) {
		if objectstore.IsArtifact(info.Key) {
			c.listed[info.Key] = true
		}
	})
}

// missingOf is artifactsOf without those that the site has. The listed ones need no lookup.
func (c *Cache) missingOf(
	ctx context.Context, f *api.Function, p api.Published, listed map[string]bool,
) (map[string]int64, error) {
	sizes := artifactsOf(f, p)
	maps.DeleteFunc(sizes, func(key string, _ int64) bool { return listed[key] })
	for key := range sizes {
		if _, err := c.deps.Objects.Stat(ctx, key); err == nil {
			delete(sizes, key)
		} else if !errors.Is(err, api.ErrNotFound) {
			return nil, fmt.Errorf("look up the code of function %s: %w", f.ID(), err)
		}
	}
	return sizes, nil
}

// Prefetch copies the code of a version that is not deployed yet, and returns nil once it is at this site. After ctx
// is done, the copies continue for prefetchLease, so that the next call or the deployment takes them over.
func (c *Cache) Prefetch(ctx context.Context, f *api.Function) error {
	if c.deps.Fetch == nil {
		return nil
	}
	missing, err := c.missingOf(ctx, f, api.Published{}, nil)
	for key, bytes := range missing {
		c.copier.prefetch(key, bytes)
	}
	for err == nil && len(missing) > 0 {
		if !tasks.Sleep(ctx, lookupInterval) {
			return ctx.Err()
		}
		missing, err = c.missingOf(ctx, f, api.Published{}, nil)
	}
	return err
}

// changeFunctions applies the changes of functions that need no missing artifact. The others become pending.
func (c *Cache) changeFunctions(ch *wire.CatalogChanges, missing map[string]map[string]int64) {
	var ready []api.Function
	var waiting []*pendingChange
	for _, f := range ch.Functions {
		if sizes := missing[f.ID()]; len(sizes) > 0 {
			waiting = append(waiting, c.copier.add(&f, ch.Published[f.ID()], sizes))
		} else {
			ready = append(ready, f)
		}
	}
	c.change(ready, ch.Published, ch.Deleted)
	for i := range ready {
		c.copier.remove(ready[i].ID())
	}
	for _, p := range waiting {
		c.applyPending(p)
	}
	for _, id := range ch.Deleted {
		c.copier.remove(id)
	}
}

// copied applies the changes that have waited for a copy.
func (c *Cache) copied(a *artifactCopy) {
	c.asOf.Store(nil) // until the next pull: a call that was not found a moment ago must not count as covered
	for _, p := range c.copier.complete(a) {
		c.applyPending(p)
	}
	c.file.markDirty()
}

// applyPending applies as much of a change as the artifacts at the site allow. So limits, and aliases that return to an
// earlier version, take effect at once.
func (c *Cache) applyPending(p *pendingChange) {
	id := p.function.ID()
	f, known := p.function, true
	if !p.has(&f) {
		f, known = c.Function(id)
	}
	if known {
		c.change([]api.Function{f}, map[string]api.Published{id: p.usable(c.Published(id))}, nil)
	}
	if p.complete() {
		c.copier.remove(id)
		c.deps.Log.Info("function copied to this site", "function", id, "version", p.function.Version,
			"took", time.Since(p.since).Round(time.Millisecond))
	}
}

func (p *pendingChange) complete() bool {
	for _, a := range p.copies {
		if !a.done {
			return false
		}
	}
	return true
}

// has reports whether the artifacts of a version are at the site.
func (p *pendingChange) has(f *api.Function) bool {
	return !slices.ContainsFunc(f.Artifacts(), func(digest string) bool {
		a := p.copies[objectstore.ArtifactKey(f.Tenant, digest)]
		return a != nil && !a.done
	})
}

// usable returns what is published, without the versions that are not at the site. An alias of such a version keeps the
// meaning that it has in current.
func (p *pendingChange) usable(current api.Published) api.Published {
	out := api.Published{Controls: p.published.Controls, Rollout: p.published.Rollout}
	var absent []uint64
	for _, v := range p.published.Versions {
		if p.has(&v) {
			out.Versions = append(out.Versions, v)
		} else {
			absent = append(absent, v.Version)
		}
	}
	for _, alias := range p.published.Aliases {
		if !slices.ContainsFunc(absent, alias.Uses) {
			out.Aliases = append(out.Aliases, alias)
		} else if i := slices.IndexFunc(current.Aliases, func(a api.Alias) bool { return a.Name == alias.Name }); i >= 0 {
			out.Aliases = append(out.Aliases, current.Aliases[i])
			for _, v := range current.Versions {
				if current.Aliases[i].Uses(v.Version) && !out.Has(v.Version) {
					out.Versions = append(out.Versions, v)
				}
			}
		}
	}
	slices.SortFunc(out.Versions, func(a, b api.Function) int { return cmp.Compare(a.Version, b.Version) })
	return out
}
