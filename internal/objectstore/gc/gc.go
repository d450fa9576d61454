// Package gc deletes unreferenced objects. Coordinators use it for artifacts of functions and for parts of predictors,
// schedulers for the copies of artifacts at their site.
package gc

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rubato-faas/rubato/internal/objectstore"
)

// Collector deletes the objects of one part of a store that the catalog no longer references. It waits for a grace
// period first: such an object may be about to enter the catalog, or a lagging zone may still need it.
type Collector struct {
	Store  objectstore.Store
	Prefix string
	Owns   func(key string) bool // selects the keys to collect; nil: all with this prefix
	// Referenced returns the keys that are in use. If there are none, nothing is deleted.
	Referenced func(context.Context) (map[string]bool, error)
	// Added returns at least the keys that have come into use since the last call of either function. Each batch calls
	// it, and deletes nothing if it fails. If it is nil, each batch calls Referenced.
	Added func(context.Context) (map[string]bool, error)
	Grace time.Duration // minimum time without a reference before an object is deleted

	// Referencing is read-locked while an object is looked up to add a reference, and locked while objects are deleted.
	Referencing sync.RWMutex
	idle        map[string]time.Time // unreferenced keys at the last sweep, and since when; only the sweep uses it
}

// Limits of a sweep. New references wait while a batch is deleted. A replaced leader does not know what the next leader
// references. So a batch must take hardly more time than an election.
const (
	batchSize    = 8
	batchTimeout = time.Second
)

// Sweep deletes the objects that have been unreferenced for Grace, and remembers since when the others are. Do not call
// it concurrently.
func (c *Collector) Sweep(ctx context.Context) (kept, deleted int, err error) {
	referenced, err := c.Referenced(ctx)
	if err != nil {
		return 0, 0, fmt.Errorf("look up used objects: %w", err)
	}
	if len(referenced) == 0 {
		return 0, 0, nil // the catalog is new or was lost: zones may still use the objects of the old one
	}
	idle, garbage, now := map[string]time.Time{}, []string{}, time.Now()
	err = c.Store.Each(ctx, c.Prefix, func(o objectstore.Info) {
		since, seen := c.idle[o.Key]
		switch {
		case c.Owns != nil && !c.Owns(o.Key):
			return
		case referenced[o.Key]:
		case !seen:
			idle[o.Key] = now
		case now.Sub(since) < c.Grace:
			idle[o.Key] = since
		default:
			garbage = append(garbage, o.Key)
			return
		}
		kept++
	})
	if err != nil {
		return 0, 0, err
	}
	for _, key := range garbage { // there may be no time to delete all of them
		idle[key] = c.idle[key]
	}
	c.idle = idle
	for batch := range slices.Chunk(garbage, batchSize) {
		n, err := c.delete(ctx, batch, referenced)
		if deleted += n; err != nil {
			return kept, deleted, err
		}
		for _, key := range batch {
			delete(idle, key)
		}
	}
	return kept, deleted, nil
}

// delete deletes those of the keys that are still unreferenced. It adds the new references to referenced.
func (c *Collector) delete(ctx context.Context, keys []string, referenced map[string]bool) (n int, err error) {
	c.Referencing.Lock()
	defer c.Referencing.Unlock()
	ctx, cancel := context.WithTimeout(ctx, batchTimeout)
	defer cancel()
	lookUp := c.Added
	if lookUp == nil {
		lookUp = c.Referenced
	}
	added, err := lookUp(ctx)
	if err != nil {
		return 0, fmt.Errorf("look up used objects: %w", err)
	}
	maps.Copy(referenced, added)
	var all errgroup.Group // in parallel, since the store may be in another region
	for _, key := range keys {
		if !referenced[key] {
			n++
			all.Go(func() error { return c.Store.Delete(ctx, key) })
		}
	}
	if err := all.Wait(); err != nil {
		return 0, err
	}
	return n, nil
}
