package zoned

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/learner"
)

// pool is a version of the shared model.
type pool struct {
	grid     *learner.Grid
	trees    []*learner.Tree
	averages []*learner.Averages
}

// part is an entry of the shared model: a tree or averages. It is empty if this program cannot read its format.
type part struct {
	tree     *learner.Tree
	averages *learner.Averages
}

// fetchPool loads a manifest of the shared model, and those of its parts that are missing here.
// All bytes are checked before use. One bad part rejects the whole manifest, and the old model stays.
// Parts that arrived are kept if others fail: from a distant store, 128 of them can take more than one attempt.
func (g *learning) fetchPool(ctx context.Context, digest string) (pool, error) {
	b, err := g.get(ctx, digest)
	if err != nil {
		return pool{}, fmt.Errorf("zoned fetch manifest: %w", err)
	}
	m, err := learner.DecodeManifest(b)
	if err != nil {
		return pool{}, err
	}
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(fetchesAtOnce)
	g.parts.retain(m.Entries)
	parts := make([]part, len(m.Entries))
	for i, e := range m.Entries {
		var ok bool
		if parts[i], ok = g.parts.get(e.Digest); ok {
			continue
		}
		all.Go(func() (err error) {
			if parts[i], err = g.fetchPart(ctx, e.Digest); err != nil {
				return fmt.Errorf("zoned part %s of zone %s: %w", e.Digest, e.Zone, err)
			}
			g.parts.put(e.Digest, parts[i])
			return nil
		})
	}
	if err := all.Wait(); err != nil {
		return pool{}, err
	}
	p := pool{grid: m.Grid}
	for _, x := range parts {
		if x.tree != nil {
			p.trees = append(p.trees, x.tree)
		} else if x.averages != nil {
			p.averages = append(p.averages, x.averages)
		}
	}
	return p, nil
}

func (g *learning) fetchPart(ctx context.Context, digest string) (p part, err error) {
	b, err := g.get(ctx, digest)
	if err != nil {
		return p, err
	}
	if learner.IsAverages(b) {
		p.averages, err = learner.DecodeAverages(b)
	} else if p.tree, err = learner.DecodeTree(b); errors.Is(err, learner.ErrSchema) {
		return part{}, nil // written by another version of Rubato
	}
	return p, err
}

// fetchesAtOnce limits how many parts are fetched in parallel.
const fetchesAtOnce = 16

// shelf has parts by digest. It is safe for concurrent use.
type shelf struct {
	mu sync.Mutex
	by map[string]part
}

func (s *shelf) get(digest string) (part, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p, ok := s.by[digest]
	return p, ok
}

func (s *shelf) put(digest string, p part) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.by[digest] = p
}

// retain drops all parts except those that a manifest names.
func (s *shelf) retain(named []learner.PoolEntry) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.by, func(digest string, _ part) bool {
		return !slices.ContainsFunc(named, func(e learner.PoolEntry) bool { return e.Digest == digest })
	})
}

// heed is called when the coordinators announce a shared model. A new one is adopted in the background.
func (g *learning) heed(version uint64, digest string) {
	if version > g.adopting.Load() {
		g.adopting.Store(version)
		g.d.task(func() { g.adopt(version, digest) })
	}
}

// adopt loads and checks a whole shared model, and then predicts with it.
func (g *learning) adopt(version uint64, digest string) {
	ctx, cancel := context.WithTimeout(g.d.ctx, modelOpTimeout)
	defer cancel()
	p, err := g.fetchPool(ctx, digest)
	if err != nil {
		g.adopting.CompareAndSwap(version, version-1) // the next announcement tries again
		g.d.deps.Log.Warn("shared model refused", "zone", g.d.cfg.Zone, "version", version, "err", err)
		return
	}
	g.ask(func(l *learner.Learner) {
		if g.adopting.Load() > version {
			return // a newer version was faster, and the model must not go back
		}
		l.AdoptGrid(p.grid)
		l.Adopt(version, p.trees)
		l.Borrow(p.averages)
		g.grow()
	})
}

// offer regularly sends new trees, a scorecard and averages to the coordinator, while this scheduler leads.
func (g *learning) offer(ctx context.Context) {
	t := time.NewTicker(g.d.cfg.ModelEvery)
	defer t.Stop()
	last := uint64(0)
	for {
		select {
		case <-t.C:
		case <-ctx.Done():
			return
		}
		if err := g.offerOnce(ctx, &last); err != nil && ctx.Err() == nil {
			g.d.deps.Log.Warn("trees not sent to the coordinator", "zone", g.d.cfg.Zone, "err", err)
		}
	}
}

func (g *learning) offerOnce(ctx context.Context, last *uint64) error {
	var trees []*learner.Tree
	var card learner.Scorecard
	var averages *learner.Averages
	var seq uint64
	if !g.ask(func(l *learner.Learner) {
		if seq = l.Seq(); seq != *last {
			trees, card, averages = l.Export(exportTrees), l.Scorecard(), l.ExportAverages()
		}
	}) || len(trees) == 0 {
		return nil
	}
	u := wire.ModelUpdate{Zone: g.d.cfg.Zone, Epoch: g.d.role.Load().Epoch, Seq: seq}
	for _, t := range trees {
		digest, err := g.store(learner.EncodeTree(t))
		if err != nil {
			return err
		}
		u.Trees = append(u.Trees, digest)
	}
	b, err := learner.EncodeScorecard(card)
	if err != nil {
		return err
	}
	if u.Card, err = g.store(b); err != nil {
		return err
	}
	if averages != nil {
		if u.Averages, err = g.store(learner.EncodeAverages(averages)); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, modelOpTimeout)
	defer cancel()
	var r wire.Reply
	if err := g.d.request(ctx, wire.SubjectUpdate, &u, &r); err != nil {
		return err
	}
	if r.Code != api.CodeOK {
		return r.Code.Err(r.Message)
	}
	*last = seq
	return nil
}
