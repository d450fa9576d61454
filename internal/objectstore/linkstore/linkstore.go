// Package linkstore is a bucket on the other side of a joined site's link. No JetStream subject crosses that link, so
// it asks package siterelay for objects by key. It reads objects and stores small ones; it lists and deletes nothing.
// Schedulers use it. Store is safe for concurrent use.
package linkstore

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/pace"
	"github.com/rubato-faas/rubato/internal/base/stall"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/messaging"
)

// Store is one bucket of a site, or of the hub.
type Store struct {
	Bus    messaging.Bus
	Site   string
	Bucket wire.Bucket
	// Link paces the reads, and Timeout limits each round trip.
	Link    *pace.Window
	Timeout time.Duration
}

var _ objectstore.Store = (*Store)(nil)

// chunkBytes is the usual size of a chunk.
const chunkBytes = 256 << 10

// RangeBytes is the smallest read, and the pace.Window.Min that suits a Store. It takes 0.5 s at 256 kbit/s.
const RangeBytes = 16 << 10

func (s *Store) request(ctx context.Context, req *wire.ObjectRequest) (*wire.ObjectReply, error) {
	ctx, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	req.Bucket = s.Bucket
	reply := &wire.ObjectReply{}
	b, err := wire.Encode(req)
	if err == nil {
		b, err = s.Bus.Request(ctx, wire.SubjectObjects(s.Site), b)
	}
	if errors.Is(err, messaging.ErrNoResponders) {
		return reply, fmt.Errorf("%w: there is no link to %s", api.ErrUnavailable, s.Site)
	}
	if err == nil {
		err = wire.Decode(b, reply)
	}
	return reply, cmp.Or(err, reply.Code.Err(reply.Message))
}

func infoOf(key string, r *wire.ObjectReply) objectstore.Info {
	return objectstore.Info{Key: key, Bytes: r.Bytes, Digest: r.Digest, Stored: time.UnixMilli(r.StoredMs)}
}

// Stat implements objectstore.Store.
func (s *Store) Stat(ctx context.Context, key string) (objectstore.Info, error) {
	asked := time.Now()
	reply, err := s.request(ctx, &wire.ObjectRequest{Key: key})
	if err == nil {
		s.Link.RoundTrip(time.Since(asked))
	}
	return infoOf(key, reply), err
}

// Get implements objectstore.Store.
func (s *Store) Get(ctx context.Context, key string) (io.ReadCloser, objectstore.Info, error) {
	info, err := s.Stat(ctx, key)
	if err != nil {
		return nil, info, err
	}
	return io.NopCloser(&reader{ctx: ctx, store: s, info: info, left: info.Bytes, sum: sha256.New()}), info, nil
}

// Put implements objectstore.Store, for objects of up to wire.MaxObjectData.
func (s *Store) Put(ctx context.Context, key string, r io.Reader) (objectstore.Info, error) {
	data, err := io.ReadAll(io.LimitReader(r, wire.MaxObjectData+1))
	if err != nil {
		return objectstore.Info{}, err
	}
	if len(data) > wire.MaxObjectData {
		return objectstore.Info{}, fmt.Errorf("%w: %s: want at most %d bytes", api.ErrTooLarge, key, wire.MaxObjectData)
	}
	reply, err := s.request(ctx, &wire.ObjectRequest{Key: key, Data: data})
	return infoOf(key, reply), err
}

// Create implements objectstore.Store, and always fails.
func (s *Store) Create(context.Context, string, io.Reader) (objectstore.Info, error) {
	return objectstore.Info{}, api.ErrConfined
}

// Delete implements objectstore.Store, and always fails.
func (s *Store) Delete(context.Context, string) error { return api.ErrConfined }

// Page implements objectstore.Store, and always fails.
func (s *Store) Page(context.Context, string, string, int) ([]objectstore.Info, bool, error) {
	return nil, false, api.ErrConfined
}

// Each implements objectstore.Store, and always fails.
func (s *Store) Each(context.Context, string, func(objectstore.Info)) error { return api.ErrConfined }

// reader reads one object. After an error, the next Read repeats the request, which any relay can serve.
type reader struct {
	ctx    context.Context
	store  *Store
	info   objectstore.Info
	sum    hash.Hash
	cursor uint64
	offset int
	left   int64 // bytes that were not fetched yet
	unread []byte
}

func (r *reader) Read(p []byte) (int, error) {
	if len(r.unread) == 0 {
		if err := r.fetch(); err != nil {
			return 0, err
		}
	}
	n := copy(p, r.unread)
	r.unread = r.unread[n:]
	return n, nil
}

func (r *reader) fetch() error {
	if r.left <= 0 {
		if got := hex.EncodeToString(r.sum.Sum(nil)); got != r.info.Digest {
			return fmt.Errorf("linkstore read %s: digest %s, want %s", r.info.Key, got, r.info.Digest)
		}
		return io.EOF
	}
	most := min(r.left+RangeBytes-1, wire.MaxObjectData) / RangeBytes
	ticket, ranges, err := r.store.Link.Acquire(r.ctx, int(min(r.left, RangeBytes)), int(most))
	if err != nil {
		return api.ContextErr(r.ctx)
	}
	allowed := ranges * RangeBytes
	req := &wire.ObjectRequest{Key: r.info.Key, Cursor: r.cursor, Offset: r.offset, Length: allowed}
	req.Chunks = max((r.offset+allowed)/chunkBytes, 1)
	if int64(allowed) >= r.left { // the last chunk is shorter
		req.Chunks++
	}
	reply, err := r.store.request(r.ctx, req)
	ticket.Done(len(reply.Data))
	if err != nil {
		return err
	}
	if reply.Digest != r.info.Digest || len(reply.Data) == 0 || int64(len(reply.Data)) > r.left {
		return fmt.Errorf("linkstore read %s: %w: replaced while it was read", r.info.Key, api.ErrNotFound)
	}
	stall.Progress(r.ctx)
	r.sum.Write(reply.Data)
	r.left -= int64(len(reply.Data))
	r.unread = reply.Data
	r.cursor = reply.Cursor
	r.offset = reply.Offset
	return nil
}
