package backup

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/internal/base/console"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/objectstore/memstore"
)

// distantStore delays each transfer, and records the most that were in progress. Use it in a synctest bubble.
type distantStore struct {
	objectstore.Store
	mu        sync.Mutex
	now, most int
	// breakAfter has the bytes after which the next read of a key fails.
	breakAfter map[string]int64
	putErr     error
}

func (s *distantStore) roundTrip(ctx context.Context) {
	s.mu.Lock()
	s.now++
	s.most = max(s.most, s.now)
	s.mu.Unlock()
	tasks.Sleep(ctx, time.Second)
	s.mu.Lock()
	s.now--
	s.mu.Unlock()
}

func (s *distantStore) Get(ctx context.Context, key string) (io.ReadCloser, objectstore.Info, error) {
	s.roundTrip(ctx)
	r, info, err := s.Store.Get(ctx, key)
	s.mu.Lock()
	defer s.mu.Unlock()
	if n, breaks := s.breakAfter[key]; breaks {
		delete(s.breakAfter, key)
		r = io.NopCloser(io.MultiReader(io.LimitReader(r, n), iotest.ErrReader(errors.New("replaced"))))
	}
	return r, info, err
}

func (s *distantStore) Put(ctx context.Context, key string, r io.Reader) (objectstore.Info, error) {
	s.roundTrip(ctx)
	if s.putErr != nil {
		return objectstore.Info{}, s.putErr
	}
	return s.Store.Put(ctx, key, r)
}

// saveObjects returns a backup of n objects, and a plan that restores them all.
func saveObjects(t *testing.T, from *distantStore, n, size int) (*os.File, *index, *restorePlan) {
	t.Helper()
	objects := []entry{{Kind: kindObject, Key: "t/t/o/deleted"}}
	for i := range n {
		e := entry{Kind: kindObject, Key: fmt.Sprint("t/t/o/", i), Bytes: int64(size)}
		if _, err := from.Store.Put(t.Context(), e.Key, bytes.NewReader(bytes.Repeat([]byte{byte(i)}, size))); err != nil {
			t.Fatal(err)
		}
		objects = append(objects, e)
	}
	objects[0].Bytes = int64(size)
	var content bytes.Buffer
	to := newArchive(&content)
	err := forEach(t.Context(), objects, func(e entry) error { return to.addObject(t.Context(), from, e, &console.Bar{}) })
	if err := errors.Join(err, to.close()); err != nil {
		t.Fatal(err)
	}
	f := fileWith(t, content.Bytes())
	ix, err := checkArchive(t.Context(), f, io.Discard)
	if err != nil || len(ix.Entries) != n {
		t.Fatalf("the backup has %+v: %v", ix, err)
	}
	plan := &restorePlan{objects: map[*entry]bool{}}
	for i := range ix.Entries {
		plan.objects[&ix.Entries[i]] = true
	}
	return f, ix, plan
}

func fileWith(t *testing.T, content []byte) *os.File {
	t.Helper()
	name := filepath.Join(t.TempDir(), "backup.tar")
	if err := os.WriteFile(name, content, 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := os.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Close() })
	return f
}

func TestOnlySmallObjectsAreCopiedConcurrently(t *testing.T) {
	t.Parallel()
	for size, want := range map[int]int{100: concurrency, maxTransitBytes / 4: 4, maxTransitBytes + 100: 1} {
		synctest.Test(t, func(t *testing.T) {
			from := &distantStore{Store: memstore.New(64 << 20)}
			from.breakAfter = map[string]int64{"t/t/o/1": 1, "t/t/o/2": int64(size - 1), "t/t/o/3": int64(size)}
			f, ix, plan := saveObjects(t, from, 2*concurrency, size)
			to := &distantStore{Store: memstore.New(64 << 20)}
			if err := (sites{{objects: to}}).store(t.Context(), f, ix, plan, &Summary{}, io.Discard); err != nil {
				t.Fatal(err)
			}
			for _, e := range ix.Entries {
				if got, err := to.Stat(t.Context(), e.Key); err != nil || got.Digest != e.Digest {
					t.Errorf("%s is restored as %+v: %v", e.Key, got, err)
				}
			}
			if from.most != want || to.most != want {
				t.Errorf("objects of %d bytes: %d reads and %d writes at once, want %d", size, from.most, to.most, want)
			}
		})
	}
}

func TestRestoreReportsAFailedUpload(t *testing.T) {
	t.Parallel()
	for _, n := range []int{1, 4 * concurrency} {
		synctest.Test(t, func(t *testing.T) {
			f, ix, plan := saveObjects(t, &distantStore{Store: memstore.New(1 << 20)}, n, 100)
			to := &distantStore{putErr: errors.New("full")}
			err := sites{{objects: to}}.store(t.Context(), f, ix, plan, &Summary{}, io.Discard)
			if !errors.Is(err, to.putErr) {
				t.Errorf("%d objects: %v", n, err)
			}
		})
	}
}

func TestIndexLargerThanItsFileIsRejected(t *testing.T) {
	t.Parallel()
	var content bytes.Buffer
	if err := tar.NewWriter(&content).WriteHeader(&tar.Header{Name: indexName, Size: 1 << 60}); err != nil {
		t.Fatal(err)
	}
	if _, err := checkArchive(t.Context(), fileWith(t, content.Bytes()), io.Discard); !errors.Is(err, errIncomplete) {
		t.Error(err)
	}
}
