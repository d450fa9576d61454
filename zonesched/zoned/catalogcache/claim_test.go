package catalogcache

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/objectstore/memstore"
)

func TestOneZoneCopiesUnlessItStalls(t *testing.T) {
	for name, c := range map[string]struct {
		stalls bool
		link   error
		copies int64
	}{"slow link": {false, nil, 1}, "stalled zone": {true, nil, 2}, "no link": {true, api.ErrUnavailable, 1}} {
		synctest.Test(t, func(t *testing.T) {
			var copies atomic.Int64
			deps := &Deps{Objects: memstore.New(1 << 30), Linked: func(context.Context) error { return c.link }}
			deps.Fetch = func(ctx context.Context, key string, report func(int64, error)) error {
				if copies.Add(1) == 1 && c.stalls && !tasks.Sleep(ctx, 5*time.Minute) {
					return ctx.Err()
				}
				for i := range int64(60) {
					tasks.Sleep(ctx, time.Second)
					report(i, nil)
				}
				_, err := deps.Objects.Put(ctx, key, strings.NewReader("code"))
				return err
			}
			var zones sync.WaitGroup
			for i := range 8 {
				zone := newCopier(deps, fmt.Sprint("z", i), func() bool { return true })
				zones.Go(func() { zone.run(t.Context(), &artifactCopy{key: "a"}) })
				zones.Go(func() { <-zone.finished })
				<-time.After(time.Millisecond)
			}
			zones.Wait()
			if left, _ := objectstore.List(t.Context(), deps.Objects, "", 9); copies.Load() != c.copies || len(left) != 1 {
				t.Errorf("%s: %d copies have left %v", name, copies.Load(), left)
			}
		})
	}
}

// flakyLink is down for outage after each 100 s. A copy over it takes 150 s, and retries as sitestore's does.
func flakyLink(store objectstore.Store, outage time.Duration, copies *atomic.Int64) *Deps {
	began := time.Now()
	linked := func(context.Context) error {
		if time.Since(began)%(100*time.Second+outage) >= 100*time.Second {
			return api.ErrCutOff
		}
		return nil
	}
	fetch := func(ctx context.Context, key string, report func(int64, error)) error {
		copies.Add(1)
		for i := range int64(150) {
			for delay := time.Second; linked(ctx) != nil && ctx.Err() == nil; delay = min(2*delay, 30*time.Second) {
				report(i, api.ErrCutOff)
				tasks.Sleep(ctx, delay)
			}
			if !tasks.Sleep(ctx, time.Second) {
				return ctx.Err()
			}
			report(i+1, nil)
		}
		_, err := store.Put(ctx, key, strings.NewReader("code"))
		return err
	}
	return &Deps{Objects: store, Linked: linked, Fetch: fetch}
}

func TestCopyKeepsItsClaimThroughAnOutage(t *testing.T) {
	for name, c := range map[string]struct {
		outages []time.Duration // by zone
		copies  int64
	}{
		"short outage":        {[]time.Duration{8 * time.Second, 8 * time.Second}, 1},
		"medium outage":       {[]time.Duration{40 * time.Second, 40 * time.Second}, 1},
		"long outage":         {[]time.Duration{305 * time.Second, 305 * time.Second}, 1},
		"one zone is cut off": {[]time.Duration{time.Hour, 0}, 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
			defer cancel()
			store := memstore.New(1 << 30)
			var copies atomic.Int64
			var zones sync.WaitGroup
			for i, outage := range c.outages {
				zone := newCopier(flakyLink(store, outage, &copies), fmt.Sprint("z", i), func() bool { return true })
				zones.Go(func() { zone.run(ctx, &artifactCopy{key: "a"}) })
				synctest.Wait()
			}
			zones.Wait()
			if _, err := store.Stat(t.Context(), "a"); err != nil || copies.Load() != c.copies {
				t.Errorf("%s: %d copies have begun: %v", name, copies.Load(), err)
			}
		})
	}
}

type countingStore struct {
	objectstore.Store
	requests int
}

func (s *countingStore) Stat(ctx context.Context, key string) (objectstore.Info, error) {
	s.requests++
	return s.Store.Stat(ctx, key)
}

func (s *countingStore) Each(ctx context.Context, prefix string, visit func(objectstore.Info)) error {
	s.requests++
	return s.Store.Each(ctx, prefix, visit)
}

func TestStartListsTheCodeOnce(t *testing.T) {
	for _, functions := range []int{10, 1000} {
		store := &countingStore{Store: memstore.New(1 << 30)}
		c := &Cache{deps: Deps{Objects: store, Fetch: func(context.Context, string, func(int64, error)) error { return nil }}}
		var ch wire.CatalogChanges
		for i := range functions {
			f := api.Function{Tenant: "t", Name: fmt.Sprint("f", i), Artifact: api.SHA256(fmt.Append(nil, i))}
			ch.Functions = append(ch.Functions, f)
			if i == 0 {
				continue
			}
			if _, err := store.Put(t.Context(), objectstore.ArtifactKey("t", f.Artifact), strings.NewReader("")); err != nil {
				t.Fatal(err)
			}
		}
		missing, err := c.missingArtifacts(t.Context(), &ch)
		if err != nil || len(missing["t/f0"]) != 1 || len(missing["t/f1"]) != 0 || store.requests != 2 {
			t.Errorf("%d functions: %d requests, %v", functions, store.requests, err)
		}
	}
}
