package predictor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/stall"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/learner"
)

const (
	offeredTrees     = 2
	fetchConcurrency = 16
)

// pool is a version of the shared model.
type pool struct {
	grid     *learner.Grid
	trees    []*learner.Tree
	averages []*learner.Averages
}

// partCache has the parts of the shared model that was fetched last: digest -> *learner.Tree or *learner.Averages. The
// value is nil if this release cannot read the part's format.
type partCache struct{ sync.Map }

// Announced takes the version of the shared model that the coordinators announce, and adopts a new one in the
// background.
func (t *Trainer) Announced(version uint64, digest string) {
	if last := t.adoptedAt.Load(); last != nil && time.Since(*last) < t.cfg.AdoptInterval {
		return
	}
	if version > t.adopting.Load() {
		t.adopting.Store(version)
		t.deps.Tasks.Go(func() { t.adopt(version, digest) })
	}
}

// adopt loads and checks a whole shared model, and then predicts with it.
func (t *Trainer) adopt(version uint64, digest string) {
	ctx, cancel := stall.WithTimeout(t.deps.Tasks.Ctx, storeTimeout)
	defer cancel()
	p, err := t.fetchPool(ctx, digest)
	if err != nil {
		t.adopting.CompareAndSwap(version, version-1) // the next announcement retries
		t.deps.Log.Warn("shared model rejected", "version", version, "err", err)
		return
	}
	t.do(func(l *learner.Learner) {
		if t.adopting.Load() > version {
			return // a newer version was faster, and must not be replaced
		}
		t.adoptedAt.Store(new(time.Now()))
		l.AdoptGrid(p.grid)
		l.Adopt(version, p.trees)
		l.Borrow(p.averages)
		t.build()
	})
}

// fetchPool loads a manifest of the shared model, and those of its parts that are not cached. All bytes are checked
// before use, and one bad part rejects the whole manifest. Parts that arrived stay cached if others fail: from a
// distant store, 128 of them can take more than one attempt.
func (t *Trainer) fetchPool(ctx context.Context, digest string) (pool, error) {
	b, err := t.blobs.get(ctx, digest)
	if err != nil {
		return pool{}, fmt.Errorf("zoned fetch manifest: %w", err)
	}
	m, err := learner.DecodeManifest(b)
	if err != nil {
		return pool{}, err
	}
	for digest := range t.parts.Range {
		if !slices.ContainsFunc(m.Entries, func(e learner.PoolEntry) bool { return e.Digest == digest }) {
			t.parts.Delete(digest)
		}
	}
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(fetchConcurrency)
	parts := make([]any, len(m.Entries))
	for i, e := range m.Entries {
		var cached bool
		if parts[i], cached = t.parts.Load(e.Digest); cached {
			continue
		}
		all.Go(func() (err error) {
			if parts[i], err = t.fetchPart(ctx, e.Digest); err != nil {
				return fmt.Errorf("zoned part %s of zone %s: %w", e.Digest, e.Zone, err)
			}
			t.parts.Store(e.Digest, parts[i])
			return nil
		})
	}
	if err := all.Wait(); err != nil {
		return pool{}, err
	}
	p := pool{grid: m.Grid}
	for _, part := range parts {
		switch part := part.(type) {
		case *learner.Tree:
			p.trees = append(p.trees, part)
		case *learner.Averages:
			p.averages = append(p.averages, part)
		}
	}
	return p, nil
}

func (t *Trainer) fetchPart(ctx context.Context, digest string) (any, error) {
	b, err := t.blobs.get(ctx, digest)
	if err != nil {
		return nil, err
	}
	if learner.IsAverages(b) {
		return learner.DecodeAverages(b)
	}
	tree, err := learner.DecodeTree(b)
	if errors.Is(err, learner.ErrSchema) {
		return nil, nil // written by another release
	}
	return tree, err
}

// Offer sends new trees, a scorecard and averages to the coordinator at an interval. The leader calls it with the
// context and the epoch of its term.
func (t *Trainer) Offer(ctx context.Context, epoch api.Epoch) {
	var offered uint64
	tasks.Every(ctx, t.cfg.OfferInterval, func() {
		if err := t.offer(ctx, epoch, &offered); err != nil && ctx.Err() == nil {
			t.deps.Log.Warn("trees not sent to the coordinator", "err", err)
		}
	})
}

func (t *Trainer) offer(ctx context.Context, epoch api.Epoch, offered *uint64) error {
	var trees []*learner.Tree
	var card learner.Scorecard
	var averages *learner.Averages
	u := wire.ModelUpdate{Zone: t.cfg.Zone, Epoch: epoch}
	if !t.do(func(l *learner.Learner) {
		if u.Seq = l.Seq(); u.Seq != *offered {
			trees, card, averages = l.Export(offeredTrees), l.Scorecard(), l.ExportAverages()
		}
	}) || len(trees) == 0 {
		return nil
	}
	for _, tree := range trees {
		digest, err := t.blobs.put(ctx, learner.EncodeTree(tree))
		if err != nil {
			return err
		}
		u.Trees = append(u.Trees, digest)
	}
	b, err := learner.EncodeScorecard(card)
	if err == nil {
		u.Card, err = t.blobs.put(ctx, b)
	}
	if err == nil && averages != nil {
		u.Averages, err = t.blobs.put(ctx, learner.EncodeAverages(averages))
	}
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	var r wire.Reply
	if err := t.deps.Conn.Request(ctx, wire.SubjectUpdate, &u, &r); err != nil {
		return err
	}
	if r.Code == api.CodeOK {
		*offered = u.Seq
	}
	return r.Code.Err(r.Message)
}
