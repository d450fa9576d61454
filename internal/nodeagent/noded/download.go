package noded

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/stall"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/nodeagent/peers"
	"github.com/rubato-faas/rubato/internal/objectstore"
)

// fetch is one file to download.
type fetch struct {
	store  objectstore.Store
	key    string
	digest string // or its beginning
	path   string
	mode   os.FileMode
	fetchOptions
}

// fetchOptions are zero for a plain download from the store.
type fetchOptions struct {
	source   *wire.Peer    // sends the bytes; the store still gives their size and digest
	timeout  time.Duration // without progress, if that is below files.timeout
	received *atomic.Int64 // counts the bytes
	minMbps  float64       // see wire.Download
	// ifStoreIsFaster: below minMbps, it gives up only if the store proves to be faster than source.
	ifStoreIsFaster bool
}

// partial is a file that is being downloaded. Peers read it while it grows.
type partial struct {
	file     *os.File
	received *atomic.Int64
	done     chan struct{}
	err      error // set before done is closed
}

func (p *partial) Write(b []byte) (int, error) {
	p.received.Add(int64(len(b)))
	return p.file.Write(b)
}

// download makes sure that a file is on disk. It appears only when it is complete and verified. If another download of
// it is in progress, this one waits, and makes its own attempt if that fails.
func (f *files) download(ctx context.Context, x fetch) error {
	for {
		p, own, err := f.begin(&x)
		switch {
		case p == nil:
			return err
		case own:
			return f.finish(p, &x, f.receive(ctx, &x, p))
		case !tasks.Await(ctx, p.done):
			return api.ContextErr(ctx)
		}
	}
}

// begin returns nil if the file exists.
func (f *files) begin(x *fetch) (_ *partial, own bool, _ error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if p := f.partials[x.path]; p != nil {
		return p, false, nil
	}
	if _, err := os.Stat(x.path); err == nil {
		return nil, false, nil
	}
	file, err := os.CreateTemp(filepath.Dir(x.path), ".fetch-*")
	if err != nil {
		return nil, false, err
	}
	p := &partial{file: file, received: cmp.Or(x.received, new(atomic.Int64)), done: make(chan struct{})}
	f.partials[x.path] = p
	return p, true, nil
}

func (f *files) finish(p *partial, x *fetch, err error) error {
	p.err = errors.Join(err, p.file.Chmod(x.mode), p.file.Close())
	if p.err == nil {
		p.err = os.Rename(p.file.Name(), x.path)
	}
	if p.err != nil {
		_ = os.Remove(p.file.Name()) // the next start empties the directory
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.partials, x.path)
	close(p.done)
	return p.err
}

func (f *files) receive(ctx context.Context, x *fetch, p *partial) (err error) {
	attempt, giveUp := context.WithCancelCause(ctx)
	defer giveUp(nil)
	timeout := min(cmp.Or(x.timeout, f.timeout), f.timeout)
	ctx, cancel := stall.WithTimeout(attempt, timeout)
	defer cancel()
	defer func() {
		if err != nil && errors.Is(context.Cause(attempt), errSlow) {
			err = errSlow
		} else if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
			err = fmt.Errorf("%w: no progress for %v (fetch_timeout): %w", api.ErrDeadline, timeout, err)
		}
		f.logHidden(err)
	}()
	started := time.Now()
	r, info, err := get(ctx, x.store, x.key) // this reads only the record
	if err != nil {
		return err
	}
	defer r.Close()
	if !strings.HasPrefix(info.Digest, x.digest) {
		return fmt.Errorf("%w: %s was replaced: its digest is %s, not %s", api.ErrNotFound, x.key, info.Digest,
			x.digest)
	}
	if x.minMbps > 0 {
		before := p.received.Load() // an order counts all its files together
		defer tasks.Background(attempt, func(ctx context.Context) {
			if f.awaitSlow(ctx, x, info.Bytes, func() int64 { return p.received.Load() - before }) {
				giveUp(errSlow)
			}
		})()
	}
	if x.source != nil {
		return f.receiveFromPeer(ctx, x, info, p)
	}
	err = copyLimited(ctx, p, r, f.link)
	if err == nil && info.Bytes >= wire.LargeBytes {
		f.storeKbps.Store(info.Bytes * 8000 / max(time.Since(started).Microseconds(), 1))
	}
	return err
}

func (f *files) receiveFromPeer(parent context.Context, x *fetch, want objectstore.Info, w io.Writer) error {
	if f.peers == nil {
		return fmt.Errorf("%w: this node has no peers", api.ErrUnavailable)
	}
	ctx, cancel := stall.WithTimeout(parent, peers.Timeout)
	defer cancel()
	sum := sha256.New()
	body, err := f.peers.Get(ctx, x.source, filepath.Base(x.path))
	if err == nil {
		defer body.Close()
		limited := http.MaxBytesReader(nil, stall.Reader(ctx, body), want.Bytes)
		err = copyLimited(ctx, io.MultiWriter(w, sum), limited, f.link)
	}
	if err == nil && hex.EncodeToString(sum.Sum(nil)) != want.Digest {
		err = errors.New("its bytes have the wrong digest")
	}
	if err != nil && parent.Err() == nil {
		f.notePeerFailure(x.source, err)
	}
	return err
}

func (f *files) notePeerFailure(source *wire.Peer, err error) {
	f.peerFailure.Store(&peerFailure{source: *source, at: time.Now(), slow: errors.Is(err, errSlow)})
	f.failures.Do(func() { f.log.Warn("cannot fetch from another node", "source", source.Node, "err", err) })
}

// open is peers.Deps.Open.
func (f *files) open(ctx context.Context, path string) (io.ReadCloser, error) {
	f.mu.Lock()
	p := f.partials[path]
	f.mu.Unlock()
	if p == nil {
		return os.Open(path)
	}
	file, err := os.Open(p.file.Name())
	return &follower{ReadCloser: file, ctx: ctx, of: p}, err
}

// follower reads a partial. It ends with io.EOF only once that is verified.
type follower struct {
	io.ReadCloser
	ctx context.Context
	of  *partial
}

// followInterval is the most that each level of a tree adds to a download.
const followInterval = 5 * time.Millisecond

func (r *follower) Read(b []byte) (int, error) {
	for {
		complete := isClosed(r.of.done)
		if complete && r.of.err != nil {
			return 0, fmt.Errorf("%w: the download has failed", api.ErrUnavailable)
		}
		n, err := r.ReadCloser.Read(b)
		if complete || !errors.Is(err, io.EOF) {
			return n, err
		}
		if !tasks.Sleep(r.ctx, followInterval) {
			return 0, r.ctx.Err()
		}
	}
}
