package jsstore

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/dedup"
	"github.com/rubato-faas/rubato/internal/base/stall"
	"github.com/rubato-faas/rubato/internal/base/tasks"
)

// An upload sends one chunk after another, and then the record that describes them. The client library's Put is not
// used, because it sends thousands of chunks at once, out of one buffer. If the stream's leader changes, it sends them
// again when the buffer has other bytes, and reports success. And if the server cannot take so many at once, it also
// rejects those of other writers.

// begin returns the description of an empty object.
func (s *Store) begin(key string) *jetstream.ObjectInfo {
	return &jetstream.ObjectInfo{
		Bucket: s.cfg.Bucket, NUID: rand.Text(), Digest: jetstream.GetObjectDigestValue(sha256.New()),
		Name: key, Opts: &jetstream.ObjectMetaOptions{ChunkSize: uint32(s.cfg.ChunkBytes)},
	}
}

// fill writes the chunks of an object, and completes its description. After an error it removes the chunks.
func (s *Store) fill(ctx context.Context, oi *jetstream.ObjectInfo, r io.Reader) error {
	write := s.chunks
	if s.cfg.Link != nil {
		write = s.batches
	}
	err := write(ctx, oi, fullReader{ctx, r}, sha256.New())
	if err != nil {
		s.drop(ctx, oi)
	}
	return err
}

func (s *Store) chunks(ctx context.Context, oi *jetstream.ObjectInfo, r io.Reader, sum hash.Hash) error {
	m := nats.NewMsg(s.chunkSubject(oi))
	buf := make([]byte, s.cfg.ChunkBytes)
	for {
		n, end := r.Read(buf)
		if end != nil && !errors.Is(end, io.EOF) {
			return end
		}
		if m.Data = buf[:n]; n > 0 {
			if err := s.publish(ctx, m, chunkID(oi, 0)); err != nil {
				return err
			}
			stall.Progress(ctx)
			sum.Write(m.Data)
			oi.Size, oi.Chunks = oi.Size+uint64(n), oi.Chunks+1
		}
		if end != nil {
			oi.Digest = jetstream.GetObjectDigestValue(sum)
			return nil
		}
	}
}

// chunkID returns the message ID of the i-th chunk after those that oi counts.
func chunkID(oi *jetstream.ObjectInfo, i int) string {
	return fmt.Sprintf("%s/%d", oi.NUID, int(oi.Chunks)+i)
}

func (s *Store) chunkSubject(oi *jetstream.ObjectInfo) string {
	return fmt.Sprintf("$O.%s.C.%s", s.cfg.Bucket, oi.NUID)
}

// drop removes the chunks of an object. If that fails, they stay until the bucket's TTL and only take up space.
func (s *Store) drop(ctx context.Context, oi *jetstream.ObjectInfo) {
	_ = s.purge(context.WithoutCancel(ctx), jetstream.WithPurgeSubject(s.chunkSubject(oi)))
}

// record returns the message that gives an object its key.
func (s *Store) record(oi *jetstream.ObjectInfo) (*nats.Msg, error) {
	m := nats.NewMsg(s.metaSubject(oi.Name))
	m.Header.Set(jetstream.MsgRollup, jetstream.MsgRollupSubject)
	var err error
	m.Data, err = json.Marshal(oi)
	return m, err
}

// publish stores a message. It retries while the stream has no leader, does not reply, or has not committed an earlier
// attempt. The server stores a message with the same id only once.
func (s *Store) publish(ctx context.Context, m *nats.Msg, id string) error {
	started := time.Now()
	_, err := s.publishAcked(ctx, m, id)
	if err == nil {
		s.writes.RoundTrip(time.Since(started))
	}
	return err
}

// publishAcked also returns the acknowledgement, which for a duplicate has the sequence of the original.
func (s *Store) publishAcked(ctx context.Context, m *nats.Msg, id string) (*jetstream.PubAck, error) {
	for range publishAttempts {
		ack, err := s.tryPublish(ctx, m, id)
		if err == nil || rejected(err) || errors.Is(err, api.ErrNoSpace) || ctx.Err() != nil {
			return ack, err
		}
	}
	return nil, jetstream.ErrNoStreamResponse
}

// tryPublish waits up to OpTimeout for the outcome of a write.
func (s *Store) tryPublish(ctx context.Context, m *nats.Msg, id string) (*jetstream.PubAck, error) {
	ctx, cancel := context.WithTimeout(ctx, s.cfg.OpTimeout)
	defer cancel()
	for {
		ack, err := dedup.Publish(ctx, s.js, m, id,
			jetstream.WithRetryWait(republishDelay), jetstream.WithRetryAttempts(int(s.cfg.OpTimeout/republishDelay)))
		if !errors.Is(err, dedup.ErrInFlight) {
			return ack, err
		}
		if !tasks.Sleep(ctx, republishDelay) {
			return nil, ctx.Err()
		}
	}
}

// A failed leader of a stream is replaced after some seconds. With the default OpTimeout, that is within three
// attempts. republishDelay is the pause before a message is sent again.
const (
	publishAttempts = 3
	republishDelay  = 100 * time.Millisecond
)

// put writes an object and then removes the old one with the same key.
func (s *Store) put(ctx context.Context, key string, r io.Reader) (*jetstream.ObjectInfo, error) {
	old, err := s.meta(ctx, key)
	if err != nil && !errors.Is(err, jetstream.ErrObjectNotFound) {
		return nil, err
	}
	oi := s.begin(key)
	if err := s.fill(ctx, oi, r); err != nil {
		return nil, err
	}
	m, err := s.record(oi)
	if err != nil {
		return nil, err
	}
	ctx = context.WithoutCancel(ctx) // finish even if the caller has canceled: it must be clear what the key has
	if err := s.publish(ctx, m, oi.NUID); err != nil {
		if rejected(err) { // otherwise the record may exist, and then it needs its chunks
			s.drop(ctx, oi)
		}
		return nil, err
	}
	if old != nil {
		s.drop(ctx, old)
	}
	return oi, nil
}
