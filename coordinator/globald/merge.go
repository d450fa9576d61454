package globald

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/coordinator"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/learner"
	"github.com/rubato-faas/rubato/objectstore"
)

// fetchesAtOnce limits how many zones' updates are fetched in parallel. One after another, 80 of them would take a
// minute from a store in another region.
const fetchesAtOnce = 16

// maxModelObject limits the size of a tree, a scorecard or averages from a zone, in bytes.
const maxModelObject = 256 << 10

// merge combines the present shared model with the zones' updates, and commits the new manifest.
// It does not run on the loop, nor in the log's Apply: only its result is replicated.
// The commit names the version that the merge started from, so that a leader that was replaced meanwhile commits
// nothing. The manifest is stored before the commit names it.
func (d *Daemon) merge(offers []coordinator.ModelUpdate) error {
	d.models.Naming.RLock()
	defer d.models.Naming.RUnlock()
	ctx, cancel := context.WithTimeout(d.ctx, mergeTimeout)
	defer cancel()
	var prev learner.Manifest
	var parent uint64
	var err error
	if rerr := d.log.Read(ctx, func(c *catalog.Catalog) {
		if p := c.Pool(); p != nil {
			parent = p.Version
			prev, err = learner.DecodeManifest(p.Manifest)
		}
	}); rerr != nil {
		return rerr
	}
	if err != nil {
		return fmt.Errorf("globald present shared model: %w", err)
	}
	updates := make([]learner.Update, len(offers))
	var all errgroup.Group
	all.SetLimit(fetchesAtOnce)
	for i, o := range offers {
		all.Go(func() error {
			u, err := d.fetch(ctx, o)
			if err != nil {
				// Bad or missing objects of one zone must not stop the others.
				d.deps.Log.Warn("trees of a zone left out of the merge", "zone", o.Zone, "err", err)
				return nil
			}
			if u.Averages, err = d.fetchAverages(ctx, o); err != nil {
				d.deps.Log.Warn("averages of a zone left out of the merge", "zone", o.Zone, "err", err)
			}
			updates[i] = u
			return nil
		})
	}
	if err := all.Wait(); err != nil {
		return err
	}
	updates = slices.DeleteFunc(updates, func(u learner.Update) bool { return u.Zone == "" })
	next := learner.MergePool(prev, updates, d.cfg.PoolLimit)
	if next.Version == prev.Version {
		return nil
	}
	raw, err := learner.EncodeManifest(next)
	if err != nil {
		return err
	}
	digest := catalog.DigestOf(raw)
	if _, err := d.deps.Models.Put(ctx, objectstore.ModelKey(digest), bytes.NewReader(raw)); err != nil {
		return fmt.Errorf("globald store manifest: %w", err)
	}
	if d.deps.Merging != nil {
		d.deps.Merging(digest)
	}
	r, err := d.log.Apply(ctx, catalog.Command{Kind: catalog.PutPool, Pool: &catalog.Pool{
		Parent: parent, Digest: digest, Manifest: raw,
	}})
	if err != nil {
		return err
	}
	return r.Err()
}

// fetch loads one zone's trees and scorecard. It checks them fully, since they may come from an attacker.
func (d *Daemon) fetch(ctx context.Context, o coordinator.ModelUpdate) (learner.Update, error) {
	u := learner.Update{Zone: o.Zone}
	raw, err := d.object(ctx, o.Scorecard)
	if err != nil {
		return u, err
	}
	if u.Card, err = learner.DecodeScorecard(raw); err != nil {
		return u, err
	}
	if u.Card.Zone != o.Zone {
		return u, fmt.Errorf("%w: scorecard of zone %s offered by %s", api.ErrInvalid, u.Card.Zone, o.Zone)
	}
	for _, digest := range o.Trees {
		raw, err := d.object(ctx, digest)
		if err != nil {
			return u, err
		}
		t, err := learner.DecodeTree(raw)
		if err != nil {
			return u, err
		}
		if t.Zone() != o.Zone {
			return u, fmt.Errorf("%w: tree of zone %s offered by %s", api.ErrInvalid, t.Zone(), o.Zone)
		}
		u.Trees = append(u.Trees, t.Info())
	}
	return u, nil
}

// fetchAverages checks one zone's averages, and returns their digest. It is empty if the zone offers none.
func (d *Daemon) fetchAverages(ctx context.Context, o coordinator.ModelUpdate) (string, error) {
	if o.Averages == "" {
		return "", nil
	}
	raw, err := d.object(ctx, o.Averages)
	if err != nil {
		return "", err
	}
	a, err := learner.DecodeAverages(raw)
	if err != nil {
		return "", err
	}
	if a.Zone() != o.Zone {
		return "", fmt.Errorf("%w: averages of zone %s offered by %s", api.ErrInvalid, a.Zone(), o.Zone)
	}
	return a.Digest(), nil
}

func (d *Daemon) object(ctx context.Context, digest string) ([]byte, error) {
	r, info, err := d.deps.Models.Get(ctx, objectstore.ModelKey(digest))
	if err != nil {
		return nil, err
	}
	defer r.Close()
	if info.Bytes > maxModelObject {
		return nil, fmt.Errorf("%w: model object of %d bytes", api.ErrTooLarge, info.Bytes)
	}
	b, err := io.ReadAll(io.LimitReader(r, maxModelObject))
	if err != nil {
		return nil, err
	}
	if sum := sha256.Sum256(b); hex.EncodeToString(sum[:]) != digest {
		return nil, fmt.Errorf("%w: model object %s does not match its digest", api.ErrInvalid, digest)
	}
	return b, nil
}

func poolStatus(p *catalog.Pool) PoolStatus {
	s := PoolStatus{Trees: map[string]int{}}
	if p == nil {
		return s
	}
	s.Version, s.Digest = p.Version, p.Digest
	if m, err := learner.DecodeManifest(p.Manifest); err == nil {
		for _, e := range m.Entries {
			if !e.IsAverages() {
				s.Trees[e.Zone]++
			}
		}
	}
	return s
}
