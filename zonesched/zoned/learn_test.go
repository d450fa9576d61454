package zoned

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/learner"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/objectstore"
	"github.com/rubato-faas/rubato/objectstore/memstore"
)

// slowStore holds one object back until it is let go.
type slowStore struct {
	objectstore.Store
	key       string
	asked     chan struct{}
	letGo     chan struct{}
	askedOnce sync.Once
}

func (s *slowStore) Get(ctx context.Context, key string) (io.ReadCloser, objectstore.Info, error) {
	if key == s.key {
		s.askedOnce.Do(func() { close(s.asked) })
		select {
		case <-s.letGo:
		case <-ctx.Done():
		}
	}
	return s.Store.Get(ctx, key)
}

// pool stores a manifest without trees and returns its digest.
func (b *bed) pool(version uint64, parent string) string {
	b.t.Helper()
	m := learner.Manifest{Version: version, Parent: parent}
	raw, err := learner.EncodeManifest(m)
	if err != nil {
		b.t.Fatal(err)
	}
	if _, err := b.store.Put(b.ctx, objectstore.ModelKey(m.Digest()), bytes.NewReader(raw)); err != nil {
		b.t.Fatal(err)
	}
	return m.Digest()
}

// A pool that takes long to fetch is overtaken by the next one: the zone does not go back to it.
func TestOvertakenPoolIsNotAdopted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		one := b.pool(1, "")
		two := b.pool(2, one)
		slow := &slowStore{
			Store: b.store, key: objectstore.ModelKey(one), asked: make(chan struct{}), letGo: make(chan struct{}),
		}
		s := b.scheduler("a", func(_ *Config, d *Deps) { d.Store = slow })
		late := make(chan struct{})
		s.learn.adopting.Store(1)
		go func() { defer close(late); s.learn.adopt(1, one) }()
		<-slow.asked
		s.learn.heed(2, two)
		b.until("the second pool is in use", func() bool { return s.Model().Stats.Version == 2 })
		close(slow.letGo)
		<-late
		if v := s.Model().Stats.Version; v != 2 {
			t.Fatalf("back to version %d", v)
		}
	})
}

// learned runs calls until the scheduler has learned from them.
func (b *bed) learned(s *scheduler, calls int) {
	b.t.Helper()
	for i := range calls {
		b.mustRun(s, fmt.Sprint(s.cfg.Name, i))
	}
	b.until("it has learned", func() bool { return s.Model().Stats.Usable >= uint64(calls) })
}

func TestModelOutlivesAllSchedulers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		a := b.scheduler("a", nil)
		b.worker("n1", 4, a)
		b.learned(a, 20)
		b.must(a.learn.save(new(uint64)))
		a.Kill()
		a.wait()
		next := b.scheduler("b", nil)
		b.until("it has the model", func() bool { return next.Model().Stats.Usable == 20 })
		b.until("it predicts with it", func() bool { return next.Forest() != nil })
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
		b.must(a.learn.save(new(uint64)))
		a.Kill()
		a.wait()
		store := silentStore{b.store, make(chan struct{})}
		next := b.scheduler("b", func(_ *Config, d *Deps) { d.Objects = store })
		b.mustRun(next, "early")
		if n := len(w.ran()); n != 21 {
			t.Errorf("%d runs", n)
		}
		close(store.answers)
		b.until("it has the model", func() bool { return next.Model().Stats.Usable >= 20 })
	})
}

// A stored model that cannot be used is said in the log, and replaced by what the scheduler learns itself.
func TestUnusableModel(t *testing.T) {
	cfg := DefaultConfig()
	cfg.Zone = "z"
	model := func(cfg learner.Config) []byte {
		l, err := learner.New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		raw, err := l.Checkpoint()
		if err != nil {
			t.Fatal(err)
		}
		return raw
	}
	good, other := model(cfg.learner()), cfg.learner()
	other.Seed++
	newer := bytes.Clone(good)
	newer[0] = 100 // the version
	for name, stored := range map[string][]byte{
		"empty": {}, "damaged": good[:len(good)/2], "of another seed": model(other), "newer": newer,
		"too large": make([]byte, modelObjectMax+1),
	} {
		runInBubble(t, name, func(t *testing.T) {
			b := newBed(t)
			key := objectstore.ZoneModelKey("z")
			if _, err := b.store.Put(b.ctx, key, bytes.NewReader(stored)); err != nil {
				t.Fatal(err)
			}
			var log lines
			s := b.scheduler("a", func(_ *Config, d *Deps) { d.Log = slog.New(slog.NewTextHandler(&log, nil)) })
			b.until("it says so", func() bool { return strings.Contains(log.String(), "this scheduler starts untrained") })
			b.worker("n1", 4, s)
			b.learned(s, 3)
			b.must(s.learn.save(new(uint64)))
			raw, err := read(b.ctx, b.store, key)
			b.must(err)
			if l, err := learner.Restore(cfg.learner(), raw); err != nil || l.Stats().Usable < 3 {
				t.Errorf("stored now: %v", err)
			}
		})
	}
}

// lines collects a log.
type lines struct {
	mu  sync.Mutex
	buf strings.Builder
}

func (l *lines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.Write(p)
}

func (l *lines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.String()
}

// Schedulers of the last release count the sample stream, and load the leader's model when they have missed a part. That
// model must continue where the stream does, whatever the leader has loaded or adopted itself.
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
		lead.learn.adopting.Store(1)
		lead.learn.adopt(1, b.pool(1, ""))
		same := func(s *scheduler) {
			t.Helper()
			b.until("the checkpoint continues the stream", func() bool {
				raw, _, err := follow.learn.leaders(b.ctx)
				if err != nil {
					t.Fatal(err)
				}
				l, err := learner.Restore(s.cfg.learner(), raw)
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
		b.until("the standby leads", follow.leads)
		b.learned(follow, 5)
		b.until("the stream goes on", func() bool { mu.Lock(); defer mu.Unlock(); return next == 10 })
		same(follow)
	})
}
