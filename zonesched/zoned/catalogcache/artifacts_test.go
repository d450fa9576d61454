package catalogcache

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/objectstore/memstore"
)

// Each case happens after the sweep has read the catalog, and before the second batch.
func TestChangesDuringASweep(t *testing.T) {
	const copies = 40
	user := func(i int) api.Function {
		f := function(fmt.Sprint("f", i))
		f.Artifact = fmt.Sprintf("%064x", i)
		return f
	}
	for name, tt := range map[string]struct {
		change  func(c *Cache, f api.Function)
		deleted int
		err     error
	}{
		"nothing": {change: func(*Cache, api.Function) {}, deleted: copies},
		"deployments": {deleted: 8, change: func(c *Cache, f api.Function) {
			c.change([]api.Function{f}, nil, nil)
		}},
		"published versions": {deleted: 8, change: func(c *Cache, f api.Function) {
			published := map[string]api.Published{f.ID(): {Versions: []api.Function{f}}}
			c.change([]api.Function{function(f.Name)}, published, nil)
		}},
		"pending deployments": {deleted: 8, change: func(c *Cache, f api.Function) {
			c.copier.add(&f, api.Published{}, nil)
		}},
		"the link fails": {deleted: 8, err: api.ErrUnavailable, change: func(c *Cache, _ api.Function) {
			c.asOf.Store(nil)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			ctx, store := t.Context(), memstore.New(1<<20)
			c, _ := newCache(t, store)
			c.cfg.Interval = time.Hour
			c.change([]api.Function{function("other")}, nil, nil)
			c.asOf.Store(new(time.Now()))
			for i := range copies {
				_, err := store.Put(ctx, objectstore.ArtifactKey("t", user(i).Artifact), strings.NewReader("x"))
				must(t, err)
			}
			collector := c.artifacts.copies
			collector.Grace = 0
			_, _, err := collector.Sweep(ctx)
			must(t, err)
			batches, added := 0, collector.Added
			collector.Added = func(ctx context.Context) (map[string]bool, error) {
				batches++
				for i := 0; i < copies && batches == 2; i++ {
					tt.change(c, user(i))
				}
				return added(ctx)
			}
			if _, deleted, err := collector.Sweep(ctx); deleted != tt.deleted || !errors.Is(err, tt.err) {
				t.Errorf("%d copies were deleted, want %d: %v", deleted, tt.deleted, err)
			}
		})
	}
}
