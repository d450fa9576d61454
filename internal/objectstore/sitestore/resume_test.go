package sitestore_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/objectstore/memstore"
	"github.com/rubato-faas/rubato/internal/objectstore/sitestore"
	"github.com/rubato-faas/rubato/internal/objectstore/storetest"
)

// badLink is a store whose readers get 100 bytes in a second. Every other read fails.
type badLink struct {
	objectstore.Store
	sent, reading atomic.Int64
	overlapped    atomic.Bool
}

func (l *badLink) Get(ctx context.Context, key string) (io.ReadCloser, objectstore.Info, error) {
	r, info, err := l.Store.Get(ctx, key)
	return &badReader{ReadCloser: r, link: l}, info, err
}

type badReader struct {
	io.ReadCloser
	link  *badLink
	fails bool
}

func (r *badReader) Read(p []byte) (int, error) {
	if r.link.reading.Add(1) > 1 {
		r.link.overlapped.Store(true)
	}
	defer r.link.reading.Add(-1)
	<-time.After(time.Second)
	if r.fails = !r.fails; r.fails {
		return 0, api.ErrDeadline
	}
	n, err := r.ReadCloser.Read(p[:min(len(p), 100)])
	r.link.sent.Add(int64(n))
	return n, err
}

func TestFetchesResumeAndOverlap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		own, link := memstore.New(1<<20), &badLink{Store: memstore.New(1 << 20)}
		s := sitestore.New("shop", own, func(context.Context, string) (objectstore.Store, error) { return link, nil })
		const size, copies = 10_000, 3
		var all sync.WaitGroup
		for i := range uint64(copies) {
			key := objectstore.ArtifactKey("t", fmt.Sprint(i))
			want, err := link.Put(t.Context(), key, bytes.NewReader(storetest.Bytes(i, size)))
			if err != nil {
				t.Fatal(err)
			}
			all.Go(func() {
				var copied int64
				var failed bool
				err := s.Fetch(t.Context(), key, func(n int64, err error) { copied, failed = n, failed || err != nil })
				if got, _ := own.Stat(t.Context(), key); err != nil || got.Digest != want.Digest || copied != size || !failed {
					t.Errorf("copy %+v, error %v; reported %d bytes, and a failure: %t", got, err, copied, failed)
				}
			})
		}
		all.Wait()
		if sent := link.sent.Load(); sent != size*copies || !link.overlapped.Load() {
			t.Errorf("%d bytes were sent, want %d; concurrent reads: %t", sent, size*copies, link.overlapped.Load())
		}
	})
}

// An artifact that is uploaded at a site need not come back over the link.
func TestUploadLeavesACopy(t *testing.T) {
	s := newSite()
	whole, broken := objectstore.ArtifactKey("t", "1"), objectstore.ArtifactKey("t", "2")
	if put(t, s, whole); !has(t, s.hub, whole) || !has(t, s.own, whole) {
		t.Error("want the artifact at the hub and at the site")
	}
	half := io.MultiReader(bytes.NewReader([]byte("half")), iotest.ErrReader(io.ErrUnexpectedEOF))
	if _, err := s.Create(t.Context(), broken, half); !errors.Is(err, io.ErrUnexpectedEOF) || has(t, s.own, broken) {
		t.Errorf("an upload that broke off: error %v, want it stored nowhere", err)
	}
}
