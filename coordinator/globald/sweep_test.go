package globald

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

func withCode(i int) *api.Function {
	f := function(fmt.Sprint("g", i))
	f.Artifact = fmt.Sprintf("%064x", i)
	return f
}

// Each case happens after the sweep has read the catalog, and before its second batch of eight.
func TestChangesDuringASweep(t *testing.T) {
	t.Parallel()
	const unused = 40
	for name, c := range map[string]struct {
		change  func(d *member) error
		deleted int
		fails   bool
	}{
		"nothing": {change: func(*member) error { return nil }, deleted: unused},
		"deployments": {deleted: 8, change: func(d *member) (err error) {
			for i := 0; i < unused && err == nil; i++ {
				_, err = d.self.commit(d.self.ctx, catalog.Command{Kind: catalog.PutFunction, Function: withCode(i)})
			}
			return err
		}},
		"another leader": {deleted: 8, fails: true, change: func(d *member) error {
			return d.Log().TransferLeadership(d.self.ctx)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newBed(t, 3, nil, nil)
			b.deployMany(0, 1)
			for i := range unused {
				b.artifact(withCode(i))
			}
			d := b.leader()
			collector := artifactCollector(d.self, b.store, 0)
			if _, _, err := collector.Sweep(b.ctx); err != nil {
				t.Fatal(err)
			}
			reads, all := 0, collector.Referenced
			collector.Referenced = func(ctx context.Context) (map[string]bool, error) {
				reads++
				return all(ctx)
			}
			batches, added := 0, collector.Added
			collector.Added = func(context.Context) (map[string]bool, error) {
				batches++
				if batches == 2 {
					if err := c.change(d); err != nil {
						t.Error(err)
					}
				}
				return added(b.ctx)
			}
			_, deleted, err := collector.Sweep(b.ctx)
			if deleted != c.deleted || (err != nil) != c.fails || reads != 1 {
				t.Errorf("%d deleted after %d reads of the catalog, want %d after one: %v", deleted, reads, c.deleted, err)
			}
		})
	}
}

// The search for lost code continues where its time has run out, and forgets a function that is deleted.
func TestSearchForLostCodeContinues(t *testing.T) {
	t.Parallel()
	b := newBed(t, 1, func(c *Config) { quick(c); c.AnnounceInterval = time.Hour }, nil)
	b.deployMany(0, 1)
	d := b.leader()
	for i := range 2*searchPage + 1 {
		f := function(fmt.Sprint("g", i))
		if i == 2*searchPage {
			f = withCode(i)
		}
		if _, err := d.self.commit(b.ctx, catalog.Command{Kind: catalog.PutFunction, Function: f}); err != nil {
			t.Fatal(err)
		}
	}
	in := &inspector{self: d.self, artifacts: b.store, lost: map[string]bool{}}
	for page, want := range []int{0, 0, 1, 1} {
		if in.findMissingArtifacts(b.ctx); len(in.remarks()) != want {
			t.Errorf("after page %d: %v", page, in.remarks())
		}
	}
	b.control(catalog.Command{Kind: catalog.DeleteFunction, Tenant: "t", Name: withCode(2 * searchPage).Name})
	polltest.Until(t, "no remark", func() bool { in.findMissingArtifacts(b.ctx); return len(in.remarks()) == 0 })
}
