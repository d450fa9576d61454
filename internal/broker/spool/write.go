package spool

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/broker"
)

const (
	// maxUnstoredBytes limits the messages in memory that wait for a write. From there on, Wait blocks.
	maxUnstoredBytes = broker.FetchBytes
	// maxChunkBytes limits the data of a record, and a batch of several messages. A larger message takes several records.
	maxChunkBytes = 512 << 10
	// recordBytes is about what a record takes besides its data: subject, NATS headers and state.
	recordBytes = 256
	// fullInterval is how often a full log checks for space that others have freed.
	fullInterval = 250 * time.Millisecond
)

// batch has the messages that were added during the previous write.
type batch struct {
	messages  []broker.Message
	footprint int
	bytes     int64    // in the stream
	chunks    [][]byte // the encoding
	stored    int      // the number of chunks
}

// Wait blocks while too many added messages are not stored yet, which lasts while the spool is full.
func (l *Log) Wait(ctx context.Context) error {
	return l.await(ctx, func() bool { return l.unstored < maxUnstoredBytes })
}

// Add queues a message, and assigns its offset later. Call Wait before reading it into memory.
func (l *Log) Add(m *broker.Message) {
	l.mu.Lock()
	l.queue = append(l.queue, *m)
	l.unstored += footprint(m)
	l.mu.Unlock()
	tasks.Notify(l.work)
}

// write appends records until the log stops. A committed position travels with the next chunk, if there is one.
func (l *Log) write() {
	for l.ctx.Err() == nil {
		b, full := l.admit()
		if b != nil {
			if l.append(b) {
				continue
			}
			full = true
		}
		var unsaved bool
		l.update(func() { l.full, unsaved = full, l.saved < l.committed })
		if unsaved && l.append(nil) {
			continue
		}
		var again <-chan time.Time
		if full || unsaved {
			again = time.After(fullInterval)
		}
		select {
		case <-l.work:
		case <-again:
		case <-l.ctx.Done():
		}
	}
}

// admit returns the batch to write. Without one, full says whether messages wait for space.
func (l *Log) admit() (b *batch, full bool) {
	l.mu.Lock()
	b, queue, used := l.writing, l.queue, l.written-l.freed // Add only appends to the queue
	l.mu.Unlock()
	if b != nil || len(queue) == 0 {
		return b, false
	}
	limit := maxChunkBytes
	if payload := int(l.store.js.Conn().MaxPayload()); payload > 2*recordBytes {
		limit = min(limit, payload-recordBytes)
	}
	n, size := 1, footprint(&queue[0])
	for ; n < len(queue) && size+footprint(&queue[n]) <= limit; n++ {
		size += footprint(&queue[n])
	}
	if used >= l.store.cfg.MaxSourceBytes || l.store.overShare(l.tenant, int64(size)) {
		return nil, true
	}
	if err := l.store.checkSpace(); err != nil {
		l.update(func() { l.spaceErr = l.store.unavailable(err) })
		return nil, true
	}
	b = &batch{messages: slices.Clone(queue[:n]), footprint: size}
	data := make([]byte, 0, size)
	for i := range b.messages {
		data = appendMessage(data, &b.messages[i])
	}
	b.chunks = slices.Collect(slices.Chunk(data, limit))
	b.bytes = int64(len(data) + len(b.chunks)*recordBytes)
	l.update(func() { l.queue, l.writing, l.spaceErr = slices.Delete(l.queue, 0, n), b, nil })
	return b, false
}

// append writes a record with the next chunk of b, which may be nil. It returns false if the record is rejected.
func (l *Log) append(b *batch) bool {
	l.mu.Lock()
	r, head := record{writer: l.writer, state: l.state}, l.head
	l.mu.Unlock()
	completes := b != nil && b.stored == len(b.chunks)-1
	if b != nil {
		r.index, r.chunks, r.data = int64(b.stored), int64(len(b.chunks)), b.chunks[b.stored]
	}
	if completes {
		r.next, r.written = r.next+int64(len(b.messages)), r.written+b.bytes
	}
	data := r.encode()
	var seq uint64
	if l.retry(l.ctx, &l.writeErr, func(ctx context.Context) (err error) {
		seq, err = l.publish(ctx, head, data)
		return err
	}) != nil {
		return false
	}
	if completes {
		l.stored(len(b.messages))
	}
	l.update(func() {
		l.head, l.saved, l.writeErr = seq, r.committed, nil
		if b != nil {
			b.stored, l.full = b.stored+1, false
		}
		if completes {
			for i := range b.messages {
				b.messages[i].Offset = l.next + int64(i)
			}
			l.next, l.written, l.writing, l.unstored = r.next, r.written, nil, l.unstored-b.footprint
			l.cacheLocked(span{messages: b.messages, footprint: b.footprint, seq: seq, next: r.next, written: r.written})
		}
		l.releaseLocked()
	})
	return true
}

// publish appends a record after the one with the sequence head. It succeeds if an earlier attempt has done so.
func (l *Log) publish(ctx context.Context, head uint64, data []byte) (seq uint64, err error) {
	subject := l.prefix + recordsToken
	ack, err := l.store.js.PublishMsg(ctx, &nats.Msg{Subject: subject, Data: data},
		jetstream.WithExpectLastSequencePerSubject(head))
	if err == nil {
		return ack.Sequence, nil
	} else if codeOf(err) != jetstream.JSErrCodeStreamWrongLastSequence {
		return 0, err
	}
	switch m, err := last(ctx, l.stream, subject); {
	case err != nil:
		return 0, err
	case m.Sequence == head:
		return 0, errInFlight
	case bytes.Equal(m.Data, data):
		return m.Sequence, nil
	}
	return 0, errReplaced
}
