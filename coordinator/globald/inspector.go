package globald

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/internal/objectstore"
)

// inspector finds lost objects. The catalog names objects that are stored elsewhere, and can outlive them: when NATS
// has lost its data, or only the catalog was restored from a backup. The leader repairs the shared model, and tells
// "rubato doctor" which functions have no code.
type inspector struct {
	self      *replica
	artifacts objectstore.Store
	repair    func(context.Context) (version uint64, err error)
	announcer *announcer

	// Owned by the loop.
	running bool
	next    time.Time // of the inspection of functions
	failed  bool      // the last inspection of the shared model

	// Owned by the running inspection.
	searchTime time.Duration
	since      uint64          // the revision at which the search continues
	lost       map[string]bool // IDs of functions without code

	missing atomic.Pointer[[]string] // lost, as the last inspection left it
}

const (
	// inspectInterval is the minimum time between two inspections of functions. They take at most a
	// twentieth of the time.
	inspectInterval = 15 * time.Second
	inspectTimeout  = time.Minute
	// One inspection searches pages of searchPage entries for defaultSearchTime. A new shared model waits that long.
	searchPage        = 64
	defaultSearchTime = time.Second
)

// startIfDue starts an inspection if one is due, or if the shared model is new. Call it on the loop.
func (in *inspector) startIfDue() {
	if !in.self.leads || in.running {
		return
	}
	var version uint64
	if err := in.self.raft.ReadStale(func(c *catalog.Catalog) { version = c.PoolVersion() }); err != nil {
		return // catalogChanged logs it
	}
	due := !time.Now().Before(in.next)
	if version == in.announcer.pool && !due {
		return
	}
	in.running = true
	in.self.spawn(inspectTimeout, func(ctx context.Context) {
		began := time.Now()
		complete, err := in.repair(ctx)
		if due {
			in.findMissingArtifacts(ctx)
		}
		took := time.Since(began)
		in.self.post(func() {
			in.running = false
			if due {
				in.next = time.Now().Add(max(inspectInterval, 20*took))
			}
			if err != nil && !in.failed {
				in.self.warn("cannot check the shared model", "err", err)
			}
			if in.failed = err != nil; err == nil && complete != in.announcer.pool {
				in.announcer.pool = complete
				in.announcer.announce()
			}
		})
	})
}

// findMissingArtifacts continues the search for functions whose artifacts are lost, in order of revision. It stops at
// the end of the catalog, or after searchTime. If the store does not respond, the last result stays.
func (in *inspector) findMissingArtifacts(ctx context.Context) {
	deadline := time.Now().Add(in.searchTime)
	for {
		var more bool
		var entries []catalog.Entry
		var revision uint64
		err := in.self.raft.ReadStale(func(c *catalog.Catalog) { entries, revision, more = c.Changes(in.since, searchPage) })
		if err == nil {
			err = in.search(ctx, functionsOf(entries))
		}
		if err != nil {
			in.self.log.Debug("cannot look for the code of functions", "replica", in.self.id, "err", err)
			return
		}
		in.since = revision
		if !more {
			in.since = 0
		}
		if !more || !time.Now().Before(deadline) {
			break
		}
	}
	in.missing.Store(new(slices.Sorted(maps.Keys(in.lost))))
}

// search updates lost for some functions.
func (in *inspector) search(ctx context.Context, functions []*catalog.FunctionVersions) error {
	for _, f := range functions {
		keys := map[string]bool{}
		for i := range f.Versions {
			v := &f.Versions[i]
			if v != f.Current() && !slices.Contains(f.Published, v.Version) {
				continue
			}
			for _, digest := range v.Artifacts() {
				keys[objectstore.ArtifactKey(v.Tenant, digest)] = true
			}
		}
		id, isLost := f.Tenant+"/"+f.Name, false
		for key := range keys {
			_, err := in.artifacts.Stat(ctx, key)
			if errors.Is(err, api.ErrNotFound) {
				isLost = true
			} else if err != nil {
				return err
			}
		}
		delete(in.lost, id)
		if isLost {
			in.lost[id] = true
		}
	}
	return nil
}

// remarks returns a remark for the health check if functions have no code.
func (in *inspector) remarks() []wire.Remark {
	ids := in.missing.Load()
	if ids == nil || len(*ids) == 0 {
		return nil
	}
	const most = 3
	names := strings.Join((*ids)[:min(len(*ids), most)], ", ")
	if n := len(*ids) - most; n > 0 {
		names += fmt.Sprintf(" and %d more", n)
	}
	return []wire.Remark{{
		Urgent: true, Problem: "the artifacts of functions are missing, so nodes cannot start them: " + names,
		Fix: "Recover them with \"rubato restore\", or redeploy these functions.",
	}}
}
