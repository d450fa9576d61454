package noded

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/eta"
	"github.com/rubato-faas/rubato/internal/base/stall"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/nodeagent/peers"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/objectstore/memstore"
	"github.com/rubato-faas/rubato/internal/objectstore/storetest"
)

// trickle delivers 64 KiB at a time, at a speed.
type trickle struct {
	io.ReadCloser
	ctx  context.Context
	mbps float64
}

func (r *trickle) Read(b []byte) (int, error) {
	n, err := r.ReadCloser.Read(b[:min(len(b), 64<<10)])
	if !tasks.Sleep(r.ctx, time.Duration(float64(n)*8e3/r.mbps)) {
		return 0, r.ctx.Err()
	}
	stall.Progress(r.ctx)
	return n, err
}

type trickleStore struct {
	objectstore.Store
	mbps float64
}

func (s trickleStore) Get(ctx context.Context, key string) (io.ReadCloser, objectstore.Info, error) {
	r, info, err := s.Store.Get(ctx, key)
	return &trickle{r, ctx, s.mbps}, info, err
}

// withSlowStore returns a node's files, and a function with 12 MB of code in a store of this speed.
func withSlowStore(t *testing.T, mbps float64) (*files, *api.Function) {
	t.Helper()
	s := &swarm{t: t, store: trickleStore{memstore.New(1 << 30), mbps}, code: storetest.Bytes(1, 12e6)}
	fn := &api.Function{Tenant: "t", Artifact: api.SHA256(s.code)}
	_, err := s.store.Put(t.Context(), objectstore.ArtifactKey("t", fn.Artifact), bytes.NewReader(s.code))
	s.must(err)
	cfg := DefaultConfig()
	cfg.Dir = t.TempDir()
	f, err := newFiles(&cfg, &Deps{Store: s.store}, slog.New(slog.DiscardHandler))
	s.must(err)
	return f, fn
}

func TestOrderGivesUpBelowItsSpeed(t *testing.T) {
	for minMbps, want := range map[float64]wire.DownloadState{
		0:  wire.DownloadDone,
		4:  wire.DownloadDone, // it is too slow, but a new download would not complete sooner
		10: wire.DownloadStalled,
	} {
		synctest.Test(t, func(t *testing.T) {
			f, fn := withSlowStore(t, 3.8)
			err := f.fetchArtifact(t.Context(), fn, fetchOptions{minMbps: minMbps})
			if got := downloadState(err); got != want {
				t.Errorf("at least %v Mbit/s: state %d, want %d: %v", minMbps, got, want, err)
			}
		})
	}
}

func TestSlowPeerIsLeftOnlyForAFasterStore(t *testing.T) {
	for storeMbps, want := range map[float64]bool{4: false, 64: true} {
		synctest.Test(t, func(t *testing.T) {
			const peerBytesPerSecond = 3e6 / 8
			f, fn := withSlowStore(t, storeMbps)
			x := &fetch{store: f.store, key: objectstore.ArtifactKey("t", fn.Artifact)}
			x.minMbps, x.ifStoreIsFaster = f.minPeerMbps(), true
			began := time.Now()
			received := func() int64 { return int64(time.Since(began).Seconds() * peerBytesPerSecond) }
			if got := f.awaitSlow(t.Context(), x, 12e6, received); got != want || time.Since(began) > 2*eta.Window {
				t.Errorf("with a store of %v Mbit/s, it gives up: %t, after %v", storeMbps, got, time.Since(began))
			}
		})
	}
}

func TestInputComesFromTheStoreIfItsPeerIsSlow(t *testing.T) {
	t.Parallel()
	s := newSwarm(t)
	input := storetest.Bytes(2, 12e6)
	info, err := s.store.Put(t.Context(), objectstore.ObjectKey("t", "video"), bytes.NewReader(input))
	s.must(err)
	key := api.ObjectOf("t", "video", info.Bytes, info.Digest).Key
	source, err := peers.Start(peers.Config{Listen: "127.0.0.1:0"}, peers.Deps{
		Open: func(ctx context.Context, _ string) (io.ReadCloser, error) {
			return &trickle{io.NopCloser(bytes.NewReader(input)), ctx, 1}, nil
		},
	})
	s.must(err)
	defer source.Close()
	reader := s.node()
	source.Permit(reader.peers.Key, "t", []string{reader.objectPath(key)})

	s.must(reader.fetchObject(t.Context(), key, &wire.Peer{Address: source.Address, Key: source.Key}))
	got, err := os.ReadFile(reader.objectPath(key))
	if !bytes.Equal(got, input) || !reader.peerFailure.Load().recent() {
		t.Error(errors.Join(err, errors.New("want the input from the store, and a pause for peers")))
	}
}
