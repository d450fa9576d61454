package jsstore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"slices"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/stall"
)

// Over a link, an upload sends several chunks before it waits for their acknowledgements, as many as Store.writes
// allows. Readers take chunks in the order of the stream. A chunk without an acknowledgement is sent again, and could
// then follow a later one of its batch. That needs a change of the stream's leader within the batch. The sequences
// reveal it, and the upload fails.

// maxUploadBatch limits a batch, and so the memory of an upload: 4 MiB with the default ChunkBytes.
const maxUploadBatch = 16

var errReordered = fmt.Errorf("%w: the upload was interrupted; retry it", api.ErrUnavailable)

// batches is chunks for a bucket at another site.
func (s *Store) batches(ctx context.Context, oi *jetstream.ObjectInfo, r io.Reader, sum hash.Hash) error {
	var queue [][]byte
	readAhead, complete := 2, false
	for !complete || len(queue) > 0 {
		stall.Progress(ctx)
		if !complete && len(queue) < readAhead {
			chunk := make([]byte, s.cfg.ChunkBytes)
			n, err := r.Read(chunk)
			complete = errors.Is(err, io.EOF)
			if err != nil && !complete {
				return err
			}
			if n > 0 {
				queue = append(queue, chunk[:n])
				sum.Write(chunk[:n])
			}
			continue
		}
		ticket, n, err := s.writes.Acquire(ctx, len(queue[0]), len(queue))
		if err != nil {
			return err
		}
		before := oi.Size
		err = s.storeBatch(ctx, oi, queue[:n])
		ticket.Done(int(oi.Size - before))
		if err != nil {
			return err
		}
		queue = slices.Delete(queue, 0, n)
		readAhead = min(2*n, maxUploadBatch)
	}
	oi.Digest = jetstream.GetObjectDigestValue(sum)
	return nil
}

// storeBatch stores chunks in order, and adds them to oi.
func (s *Store) storeBatch(ctx context.Context, oi *jetstream.ObjectInfo, chunks [][]byte) error {
	sequences := make([]uint64, len(chunks))
	if len(chunks) > 1 {
		s.sendBatch(ctx, oi, chunks, sequences)
	}
	for i, chunk := range chunks {
		if sequences[i] == 0 {
			ack, err := s.publishAcked(ctx, &nats.Msg{Subject: s.chunkSubject(oi), Data: chunk}, chunkID(oi, 0))
			if err != nil {
				return err
			}
			sequences[i] = ack.Sequence
		}
		oi.Size += uint64(len(chunk))
		oi.Chunks++
	}
	if !slices.IsSorted(sequences) {
		return errReordered
	}
	return nil
}

// sendBatch sets the sequence of each chunk that is acknowledged. It stops at any error, which the retry then reports.
func (s *Store) sendBatch(ctx context.Context, oi *jetstream.ObjectInfo, chunks [][]byte, sequences []uint64) {
	nc := s.js.Conn()
	inbox := nc.NewInbox()
	sub, err := nc.ChanSubscribe(inbox+".*", make(chan *nats.Msg, len(chunks)))
	if err != nil {
		return
	}
	defer func() { _ = sub.Unsubscribe() }()
	replies := make([]string, len(chunks))
	for i, chunk := range chunks {
		replies[i] = fmt.Sprintf("%s.%d", inbox, i)
		header := nats.Header{jetstream.MsgIDHeader: {chunkID(oi, i)}}
		err := nc.PublishMsg(&nats.Msg{Subject: s.chunkSubject(oi), Reply: replies[i], Header: header, Data: chunk})
		if err != nil {
			return
		}
	}
	for range chunks {
		limited, cancel := context.WithTimeout(ctx, s.cfg.OpTimeout)
		m, err := sub.NextMsgWithContext(limited)
		cancel()
		var ack jetstream.PubAck
		if err == nil {
			err = json.Unmarshal(m.Data, &ack)
		}
		if err != nil {
			return
		}
		if i := slices.Index(replies, m.Subject); i >= 0 {
			sequences[i] = ack.Sequence // 0 in a rejection
		}
		stall.Progress(ctx)
	}
}
