package globald

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/objectstore/gc"
	"github.com/rubato-faas/rubato/learner"
)

// sweeper deletes the trees and artifacts that nothing uses. The loop owns it.
type sweeper struct {
	self       *replica
	collectors []*gc.Collector
	interval   time.Duration

	last    time.Time // start of the last sweep
	running bool
}

// sweepTimeout limits one sweep of a collector.
const sweepTimeout = time.Minute

func (s *sweeper) startIfDue() {
	if !s.self.leads || s.running || time.Since(s.last) < s.interval {
		return
	}
	s.running, s.last = true, time.Now()
	s.self.tasks.Go(func() {
		unfinished := false
		for _, collector := range s.collectors {
			unfinished = s.sweep(collector) || unfinished
		}
		s.self.post(func() {
			if s.running = false; unfinished { // continue soon
				s.last = time.Now().Add(sweepTimeout - s.interval)
			}
		})
	})
}

// sweep sweeps with one collector. unfinished means that it made progress, but did not complete.
func (s *sweeper) sweep(collector *gc.Collector) (unfinished bool) {
	ctx, cancel := context.WithTimeout(s.self.ctx, sweepTimeout)
	defer cancel()
	kept, deleted, err := collector.Sweep(ctx)
	if err != nil && s.self.ctx.Err() == nil {
		s.self.warn("cannot delete all unused objects", "of", collector.Prefix, "err", err)
	} else if deleted > 0 {
		s.self.log.Info("unused objects deleted",
			"replica", s.self.id, "of", collector.Prefix, "deleted", deleted, "kept", kept)
	}
	return err != nil && deleted > 0
}

func modelCollector(self *replica, store objectstore.Store, keep time.Duration) *gc.Collector {
	return &gc.Collector{
		Store: store, Prefix: objectstore.PredictorKey(""), Grace: keep,
		Referenced: references(self, modelReferences),
	}
}

// artifactCollector reads the whole catalog once per sweep, and for each batch only what has changed. Both reads fail
// unless this replica still leads.
func artifactCollector(self *replica, store objectstore.Store, keep time.Duration) *gc.Collector {
	var revision uint64 // up to which the sweep has read the catalog
	all := func(ctx context.Context) (map[string]bool, error) {
		var functions []*catalog.FunctionVersions
		err := self.raft.Read(ctx, func(c *catalog.Catalog) { // commands wait for it, so it only collects them
			functions = slices.Collect(c.EachFunction)
			revision = c.Revision()
		})
		keys := map[string]bool{}
		addArtifacts(functions, keys)
		addEarlierArtifacts(functions, keys)
		return keys, err
	}
	changed := func(c *catalog.Catalog, keys map[string]bool) error {
		for more := true; more; {
			var entries []catalog.Entry
			entries, revision, more = c.Changes(revision, maxPageEntries)
			functions := functionsOf(entries)
			addArtifacts(functions, keys)
			addEarlierArtifacts(functions, keys)
		}
		return nil
	}
	return &gc.Collector{
		Store: store, Prefix: "t/", Owns: objectstore.IsArtifact, Grace: keep,
		Referenced: all, Added: references(self, changed),
	}
}

// functionsOf returns the functions among entries, including deleted ones.
func functionsOf(entries []catalog.Entry) (functions []*catalog.FunctionVersions) {
	for i := range entries {
		if entries[i].Function != nil {
			functions = append(functions, entries[i].Function)
		}
	}
	return functions
}

// references returns a function that collects keys from the catalog.
func references(
	self *replica, add func(*catalog.Catalog, map[string]bool) error,
) func(context.Context) (map[string]bool, error) {
	return func(ctx context.Context) (map[string]bool, error) {
		keys := map[string]bool{}
		var err error
		rerr := self.raft.Read(ctx, func(c *catalog.Catalog) { err = add(c, keys) })
		return keys, errors.Join(rerr, err)
	}
}

// modelReferences adds the manifests and trees of all shared models that the catalog keeps.
func modelReferences(c *catalog.Catalog, keys map[string]bool) error {
	for _, p := range c.Pools() {
		keys[objectstore.PredictorKey(p.Digest)] = true
		m, err := learner.DecodeManifest(p.Manifest)
		if err != nil {
			return fmt.Errorf("shared model %d: %w", p.Version, err)
		}
		for _, e := range m.Entries {
			keys[objectstore.PredictorKey(e.Digest)] = true
		}
	}
	return nil
}

// maxEarlierCodeBytes limits the code that is kept only for earlier versions, so that it cannot fill the bucket.
const maxEarlierCodeBytes = 512 << 20

// addEarlierArtifacts adds those of earlier versions as far as they fit, beginning with the newest of each function.
func addEarlierArtifacts(functions []*catalog.FunctionVersions, keys map[string]bool) {
	slices.SortFunc(functions, func(a, b *catalog.FunctionVersions) int { // so that each sweep keeps the same ones
		return cmp.Or(strings.Compare(a.Tenant, b.Tenant), strings.Compare(a.Name, b.Name))
	})
	available := int64(maxEarlierCodeBytes)
	for age := range catalog.KeepEarlier {
		for _, f := range functions {
			if age >= len(f.Earlier) {
				continue
			}
			v := &f.Earlier[len(f.Earlier)-1-age]
			for _, part := range append([]api.Layer{{Artifact: v.Artifact, Bytes: v.ArtifactBytes}}, v.Layers...) {
				key := objectstore.ArtifactKey(f.Tenant, part.Artifact)
				if !keys[key] && part.Bytes <= available {
					keys[key] = true
					available -= part.Bytes
				}
			}
		}
	}
}

// addArtifacts adds the artifacts and layers of the versions that can run.
func addArtifacts(functions []*catalog.FunctionVersions, keys map[string]bool) {
	for _, f := range functions {
		for _, v := range f.WithCandidate() {
			for _, digest := range v.Artifacts() {
				keys[objectstore.ArtifactKey(f.Tenant, digest)] = true
			}
		}
	}
}
