package jsstore

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/rubato-faas/rubato/internal/base/stall"
	"github.com/rubato-faas/rubato/internal/objectstore"
)

// Get implements objectstore.Store. ctx limits the whole read, not only the opening.
func (s *Store) Get(ctx context.Context, key string) (io.ReadCloser, objectstore.Info, error) {
	record := s.meta
	if objectstore.IsArtifact(key) {
		record = s.artifact
	}
	asked := time.Now()
	oi, err := record(ctx, key)
	if err != nil {
		return nil, objectstore.Info{}, wrap("get", key, err)
	}
	if s.cfg.Link != nil {
		s.cfg.Link.RoundTrip(time.Since(asked))
	}
	in, err := info(oi)
	if err != nil {
		return nil, objectstore.Info{}, err
	}
	ctx, cancel := context.WithCancel(ctx)
	return &reader{
		ctx: ctx, cancel: cancel, store: s, info: in, sum: sha256.New(),
		subject: s.chunkSubject(oi), seq: 1, left: in.Bytes, chunks: int(oi.Chunks),
	}, in, nil
}

// reader reads the chunks of one object. It is not safe for concurrent use, except for Close.
type reader struct {
	ctx     context.Context
	cancel  context.CancelFunc
	store   *Store
	info    objectstore.Info
	subject string
	sum     hash.Hash

	seq    uint64                    // sequence in the stream from which the next chunk is searched
	chunks int                       // number of chunks that were not fetched yet
	ahead  []*jetstream.RawStreamMsg // chunks that were fetched, but not checked yet
	left   int64                     // bytes that were not checked yet
	chunk  []byte                    // bytes that were checked and not read yet
	err    error                     // the error, or io.EOF, that ended the read

	got   int       // number of chunks that the last request has got
	asked time.Time // when it was sent
	// leaderOnly is set after a timeout: the silent replica would get a share of the next requests, too.
	leaderOnly bool
}

var _ io.WriterTo = (*reader)(nil)

// Read implements io.Reader. After io.EOF, the object was complete and correct.
func (r *reader) Read(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	if err := r.fill(); err != nil {
		return 0, err
	}
	n := copy(p, r.chunk)
	r.chunk = r.chunk[n:]
	return n, nil
}

// WriteTo implements io.WriterTo. So io.Copy writes whole chunks and needs no buffer.
func (r *reader) WriteTo(w io.Writer) (int64, error) {
	var total int64
	for {
		switch err := r.fill(); {
		case errors.Is(err, io.EOF):
			return total, nil
		case err != nil:
			return total, err
		}
		n, err := w.Write(r.chunk)
		total += int64(n)
		r.chunk = r.chunk[n:]
		if err != nil {
			return total, err
		}
	}
}

// Close ends the read.
func (r *reader) Close() error {
	r.cancel()
	return nil
}

// fill takes the next chunk if r.chunk is empty. At the end it checks the digest and returns io.EOF.
func (r *reader) fill() error {
	if len(r.chunk) > 0 || r.err != nil {
		return r.err
	}
	if r.left == 0 {
		r.err = io.EOF
		if got := hex.EncodeToString(r.sum.Sum(nil)); got != r.info.Digest {
			r.err = fmt.Errorf("jsstore read %s: digest %s, want %s", r.info.Key, got, r.info.Digest)
		}
		return r.err
	}
	if r.err = r.ctx.Err(); r.err != nil {
		r.err = wrap("read", r.info.Key, r.err)
		return r.err
	}
	if len(r.ahead) == 0 {
		if err := r.fetch(); err != nil {
			return err // not final: the next call requests the same chunk again
		}
	}
	stall.Progress(r.ctx)
	m := r.ahead[0]
	r.ahead = r.ahead[1:]
	if len(m.Data) == 0 || int64(len(m.Data)) > r.left {
		r.err = fmt.Errorf("jsstore read %s: chunk of %d bytes with %d left", r.info.Key, len(m.Data), r.left)
		return r.err
	}
	r.chunk = m.Data
	r.left -= int64(len(m.Data))
	r.sum.Write(m.Data)
	return nil
}

// Chunks reads up to n chunks and maxBytes of an object, but at least one chunk. It begins at a cursor that it has
// returned, or at 0. It keeps no state, so the caller must verify the digest.
func (s *Store) Chunks(
	ctx context.Context, key string, cursor uint64, n, maxBytes int,
) (_ objectstore.Info, data []byte, next uint64, _ error) {
	body, info, err := s.Get(ctx, key)
	if err != nil {
		return info, nil, 0, err
	}
	defer body.Close()
	r := body.(*reader)
	r.seq = max(cursor, 1)
	if info.Bytes > 0 {
		err = r.fetchUpTo(max(min(n, r.chunks, maxBytes/s.cfg.ChunkBytes), 1))
	}
	for i, chunk := range r.ahead {
		if i > 0 && len(data)+len(chunk.Data) > maxBytes {
			break
		}
		data = append(data, chunk.Data...)
		next = chunk.Sequence + 1
	}
	return info, data, next, err
}
