package zoned

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/objectstore/memstore"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/learner"
	"github.com/rubato-faas/rubato/messaging"
)

// pool stores a manifest without trees and returns its digest.
func (b *bed) pool(version uint64, parent string) string {
	b.t.Helper()
	m := learner.Manifest{Version: version, Parent: parent}
	raw, err := learner.EncodeManifest(m)
	if err != nil {
		b.t.Fatal(err)
	}
	if _, err := b.store.Put(b.ctx, objectstore.PredictorKey(m.Digest()), bytes.NewReader(raw)); err != nil {
		b.t.Fatal(err)
	}
	return m.Digest()
}

// learned runs calls until the scheduler has learned from them.
func (b *bed) learned(s *instance, calls int) {
	b.t.Helper()
	for i := range calls {
		b.mustRun(s, fmt.Sprint(s.cfg.Name, i))
	}
	polltest.Until(b.t, "it has learned", func() bool { return s.Predictor.View().Stats.Usable >= uint64(calls) })
}

// stored waits until the leader has stored its model.
func (b *bed) stored() {
	b.t.Helper()
	<-time.After(2 * time.Minute)
	polltest.Until(b.t, "the model is stored", func() bool {
		_, err := b.store.Stat(b.ctx, objectstore.ZoneTablesKey("z"))
		return err == nil
	})
}

func TestModelOutlivesAllSchedulers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		a := b.scheduler("a", nil)
		b.worker("n1", 4, a)
		b.learned(a, 20)
		b.stored()
		a.Kill()
		a.wait()
		next := b.scheduler("b", nil)
		polltest.Until(t, "it has the model", func() bool { return next.Predictor.View().Stats.Usable == 20 })
		polltest.Until(t, "it predicts with it", func() bool { return next.Predictor.Forest() != nil })
	})
}

// silentStore does not answer at first.
type silentStore struct {
	objectstore.Store
	answers chan struct{}
}

func (s silentStore) Get(ctx context.Context, key string) (io.ReadCloser, objectstore.Info, error) {
	select {
	case <-s.answers:
		return s.Store.Get(ctx, key)
	default:
		return nil, objectstore.Info{}, api.ErrUnavailable
	}
}

// A scheduler does not wait for its model.
func TestModelThatComesLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		a := b.scheduler("a", nil)
		w := b.worker("n1", 4, a)
		b.learned(a, 20)
		b.stored()
		a.Kill()
		a.wait()
		store := silentStore{b.store, make(chan struct{})}
		next := b.scheduler("b", func(_ *Config, d *Deps) { d.Objects = store })
		b.mustRun(next, "early")
		if n := len(w.ran()); n != 21 {
			t.Errorf("%d runs", n)
		}
		close(store.answers)
		polltest.Until(t, "it has the model", func() bool { return next.Predictor.View().Stats.Usable >= 20 })
	})
}

// Schedulers of the last release count the sample stream, and load the leader's model when they have missed a part.
// That model must continue where the stream does, whatever the leader has loaded or adopted itself.
func TestModelForTheLastRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		var mu sync.Mutex
		var next uint64
		if _, err := b.bus.Subscribe(wire.SubjectSamples("z"), "", func(m *messaging.Msg) {
			var batch wire.Batch
			if err := wire.Decode(m.Data, &batch); err != nil {
				t.Error(err)
			}
			mu.Lock()
			defer mu.Unlock()
			if batch.First != next {
				t.Errorf("a batch from %d on follows one that ends before %d", batch.First, next)
			}
			next = batch.First + uint64(len(batch.Records))
		}); err != nil {
			t.Fatal(err)
		}
		lead := b.scheduler("a", nil)
		follow := b.scheduler("b", func(_ *Config, d *Deps) { d.Objects = memstore.New(1) })
		b.worker("n1", 4, lead, follow)
		b.learned(lead, 5)
		b.send(b.bus, wire.SubjectAnnounce, &wire.Announce{CatalogRev: 1, PoolVersion: 1, PoolDigest: b.pool(1, "")})
		polltest.Until(t, "it has the shared model", func() bool { return lead.Predictor.Stats().Version == 1 })
		same := func(s *instance) {
			t.Helper()
			polltest.Until(t, "the checkpoint continues the stream", func() bool {
				var cp wire.Checkpoint
				b.must(s.conn.Request(b.ctx, wire.SubjectLeader("z", "checkpoint"), &wire.Query{Kind: "checkpoint"}, &cp))
				r, _, err := b.store.Get(b.ctx, objectstore.PredictorKey(cp.Digest))
				if err != nil {
					t.Fatal(err)
				}
				defer r.Close()
				raw, err := io.ReadAll(r)
				b.must(err)
				cfg := learner.DefaultConfig()
				cfg.Zone = "z"
				l, err := learner.Restore(cfg, raw)
				if err != nil {
					t.Fatal(err)
				}
				mu.Lock()
				defer mu.Unlock()
				return l.Seq() == next && next > 0
			})
		}
		same(lead)
		lead.Kill()
		polltest.Until(t, "the standby leads", follow.leads)
		b.learned(follow, 5)
		polltest.Until(t, "the stream goes on", func() bool { mu.Lock(); defer mu.Unlock(); return next == 10 })
		same(follow)
	})
}
