package noded

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cenkalti/backoff/v7"
	"golang.org/x/time/rate"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/nodeagent/peers"
	"github.com/rubato-faas/rubato/internal/objectstore"
)

// files keeps a node's objects, artifacts and layers on disk, and fetches them. It is safe for concurrent use.
type files struct {
	dir            string
	store, results objectstore.Store // see Deps
	timeout        time.Duration     // of a fetch without progress
	link           *rate.Limiter     // in bytes, shared by all fetches; nil if there is no limit
	log            *slog.Logger
	failures       rate.Sometimes // limits logHidden
	freeing        sync.WaitGroup // see remove

	peers       *peers.Node                 // nil without a listener
	peerFailure atomic.Pointer[peerFailure] // the latest one
	storeKbps   atomic.Int64                // see wire.Heartbeat.StoreMbps

	mu sync.Mutex
	// layerUsers has the digests of artifacts, by the digest of a layer that their functions need. The core does not
	// know layers: they are added and removed with these artifacts.
	layerUsers map[string]map[string]bool
	partials   map[string]*partial // by the final path
}

// newFiles starts with empty caches, so that a node never uses a file that is only partly written.
func newFiles(cfg *Config, deps *Deps, log *slog.Logger) (*files, error) {
	for _, d := range []string{"objects", "artifacts"} {
		dir := filepath.Join(cfg.Dir, d)
		if err := os.RemoveAll(dir); err != nil {
			return nil, fmt.Errorf("noded clear %s: %w", d, err)
		}
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return nil, fmt.Errorf("noded make %s: %w", d, err)
		}
	}
	f := &files{
		dir: cfg.Dir, store: deps.Store, results: deps.Results, timeout: cfg.FetchTimeout, log: log,
		layerUsers: map[string]map[string]bool{}, failures: rate.Sometimes{Interval: time.Second},
		partials: map[string]*partial{},
	}
	if cfg.Node.LinkMbps > 0 {
		f.link = rate.NewLimiter(rate.Limit(cfg.Node.LinkMbps*1e6/8), linkChunk)
	}
	return f, nil
}

func (f *files) objectPath(key string) string {
	sum := sha256.Sum256([]byte(key))
	return filepath.Join(f.dir, "objects", hex.EncodeToString(sum[:]))
}

func (f *files) artifactPath(digest string) string { return filepath.Join(f.dir, "artifacts", digest) }

// layerPath returns where package sandbox expects a layer.
func (f *files) layerPath(digest string) string {
	return filepath.Join(f.artifactPath("layers"), digest)
}

// fetchObject tries source first, unless that is nil.
func (f *files) fetchObject(ctx context.Context, key string, source *wire.Peer) error {
	o := api.Object{Key: key}
	tenant, name, digest, err := o.Split()
	if err != nil {
		return err
	}
	from, stored := f.store, objectstore.ObjectKey(tenant, name)
	if o.Place() != "" {
		from, stored = f.results, objectstore.CopyKey(key)
	}
	if source != nil && !f.peerFailure.Load().recent() {
		how := fetchOptions{source: source, minMbps: f.minPeerMbps(), ifStoreIsFaster: true}
		err := f.download(ctx, fetch{from, stored, digest, f.objectPath(key), 0o444, how})
		if err == nil {
			return nil
		}
		if errors.Is(err, errSlow) {
			f.notePeerFailure(source, err)
		}
	}
	return f.download(ctx, fetch{from, stored, digest, f.objectPath(key), 0o444, fetchOptions{}})
}

// fetchArtifact makes the file executable, since the process runtime links it.
func (f *files) fetchArtifact(ctx context.Context, fn *api.Function, how fetchOptions) error {
	key := objectstore.ArtifactKey(fn.Tenant, fn.Artifact)
	return f.download(ctx, fetch{f.store, key, fn.Artifact, f.artifactPath(fn.Artifact), 0o555, how})
}

// fetchLayers makes sure that fn's layers are on disk. Call it before each use: the artifact can be older than the
// layers, if only these have changed.
func (f *files) fetchLayers(ctx context.Context, fn *api.Function, how fetchOptions) error {
	for _, l := range fn.Layers {
		f.mu.Lock()
		if f.layerUsers[l.Artifact] == nil {
			f.layerUsers[l.Artifact] = map[string]bool{}
		}
		f.layerUsers[l.Artifact][fn.Artifact] = true
		f.mu.Unlock()
		path := f.layerPath(l.Artifact)
		if _, err := os.Stat(path); err == nil {
			continue
		}
		err := os.MkdirAll(filepath.Dir(path), 0o700)
		if err == nil {
			key := objectstore.ArtifactKey(fn.Tenant, l.Artifact)
			err = f.download(ctx, fetch{f.store, key, l.Artifact, path, 0o444, how})
		}
		if err != nil {
			return fmt.Errorf("layer %s: %w", l.Name, err)
		}
	}
	return nil
}

// dropArtifact removes an artifact, and the layers that only it needed.
func (f *files) dropArtifact(digest string) {
	f.remove(f.artifactPath(digest))
	f.mu.Lock()
	defer f.mu.Unlock()
	for layer, users := range f.layerUsers {
		if delete(users, digest); len(users) == 0 {
			delete(f.layerUsers, layer)
			f.remove(f.layerPath(layer))
		}
	}
}

// remove runs on the loop. Freeing the blocks of a large file takes long, and happens when its last descriptor is
// closed: so one stays open, and is closed in the background.
func (f *files) remove(path string) {
	if file, err := os.Open(path); err == nil {
		defer f.freeing.Go(func() { _ = file.Close() })
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		f.log.Warn("cannot remove a file", "err", err)
	}
}

// payload reads a payload that was too large for a message.
func (f *files) payload(ctx context.Context, inv *api.Invocation) (_ []byte, err error) {
	defer func() { f.logHidden(err) }()
	store, key := f.results, inv.PayRef
	if inv.Async && inv.PayPlace == "" {
		store = f.store
	}
	r, info, err := get(ctx, store, key)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	if info.Bytes > objectstore.MaxBodyBytes || info.Bytes > api.MaxPayloadBytes && inv.ModelOwner == "" {
		return nil, fmt.Errorf("%w: %d bytes", api.ErrTooLarge, info.Bytes)
	}
	body := bytes.NewBuffer(make([]byte, 0, info.Bytes))
	err = copyLimited(ctx, body, r, f.link)
	return body.Bytes(), err
}

// logHidden logs what an error of a store does not tell the caller, at most once per second.
func (f *files) logHidden(err error) {
	if api.IsHidden(err) && !errors.Is(err, api.ErrCanceled) {
		f.failures.Do(func() { f.log.Warn("request to the object store failed", "err", err) })
	}
}

// get opens a stored object. If the object is not found, get retries: it may have been stored a moment ago, and the
// replica that replies may lag. Without its input, the call would fail.
func get(ctx context.Context, store objectstore.Store, key string) (_ io.ReadCloser, info objectstore.Info, _ error) {
	r, err := backoff.Retry(ctx, func() (r io.ReadCloser, err error) {
		if r, info, err = store.Get(ctx, key); err != nil && !errors.Is(err, api.ErrNotFound) {
			err = backoff.Permanent(err)
		}
		return r, err
	}, backoff.WithMaxTries(getAttempts), backoff.WithBackOff(&backoff.ExponentialBackOff{
		InitialInterval: getInterval, RandomizationFactor: 0.25, Multiplier: 3, MaxInterval: time.Second,
	}))
	return r, info, backoff.LastError(err)
}

// Limits of get. The pauses are about 20, 60, 180 and 540 ms.
const (
	getInterval = 20 * time.Millisecond
	getAttempts = 5
)
