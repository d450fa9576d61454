package spool

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/broker"
)

// maxReads limits the batches that one Fetch reads from the stream, so that a backlog of small ones starts at once.
const maxReads = 128

// span is a stored batch, with the records before it that have none.
type span struct {
	messages  []broker.Message
	footprint int
	// seq is the sequence of its last record, and next and written are that record's.
	seq           uint64
	next, written int64
}

// reader is the part of a Log that Fetch and Commit use.
type reader struct {
	// Fetch has read the records up to the sequence seq, which have the messages below offset.
	seq    uint64
	offset int64
	// returned is the offset after the last message that Fetch has returned. It is below offset if records are missing.
	returned int64
	// cache has the newest batches that are not fetched, up to broker.FetchBytes.
	cache      []span
	cacheBytes int
	// fetched has the batches that are not committed, without their messages. Their next is returned as it was then.
	fetched []span
}

func (l *Log) cacheLocked(s span) {
	l.cache, l.cacheBytes = append(l.cache, s), l.cacheBytes+s.footprint
	for l.cacheBytes > broker.FetchBytes {
		l.evictLocked()
	}
}

func (l *Log) evictLocked() {
	l.cacheBytes -= l.cache[0].footprint
	l.cache[0], l.cache = span{}, l.cache[1:]
}

// Fetch implements broker.Consumer.
func (l *Log) Fetch(ctx context.Context) ([]broker.Message, error) {
	var all []broker.Message
	for size, reads := 0, 0; len(all) == 0 || size < broker.FetchBytes && reads < maxReads; {
		var s span
		var behind bool
		err := l.await(ctx, func() bool {
			if behind = l.offset < l.next; len(l.cache) > 0 && l.cache[0].messages[0].Offset == l.offset {
				s = l.cache[0]
			}
			return behind || len(all) > 0
		})
		if err == nil && behind && s.messages == nil {
			reads++
			s, err = l.read(ctx)
		}
		if len(all) > 0 && (err != nil || !behind || s.footprint > broker.FetchBytes) {
			break
		} else if err != nil {
			return nil, cmp.Or(ctx.Err(), context.Cause(l.ctx), err)
		}
		l.update(func() { all = append(all, l.advanceLocked(s)...) })
		size += s.footprint
	}
	return all, nil
}

// advanceLocked moves the reader beyond a span, and returns its messages that are not committed.
func (l *Log) advanceLocked(s span) []broker.Message {
	messages := s.messages
	for len(messages) > 0 && messages[0].Offset < l.offset {
		messages = messages[1:]
	}
	if len(messages) > 0 {
		l.returned = s.next
	}
	l.seq, l.offset, l.readErr = s.seq, max(l.offset, s.next), nil
	for len(l.cache) > 0 && l.cache[0].next <= l.offset {
		l.evictLocked()
	}
	l.fetched = append(l.fetched, span{seq: s.seq, next: l.returned, written: s.written})
	l.releaseLocked()
	return messages
}

// read reads the next batch from the stream. It skips a batch that a failed writer has left incomplete, and the rest of
// a purged one.
func (l *Log) read(ctx context.Context) (span, error) {
	ctx, cancel := tasks.CancelOn(ctx, l.ctx.Done())
	defer cancel()
	var chunks [][]byte
	for seq := l.seq; ; {
		l.mu.Lock()
		end := span{seq: l.head, next: l.next, written: l.written}
		l.mu.Unlock()
		m, err := l.get(ctx, seq+1)
		if err != nil {
			return span{}, err
		}
		r, err := decodeRecord(m.Data)
		if seq = m.Sequence; errors.Is(err, errVersion) {
			l.fail(err)
			return span{}, err
		} else if err != nil {
			l.log.Error("skipping a corrupt record of the spool: its messages are lost", "sequence", seq)
			if chunks = nil; seq == end.seq {
				return end, nil
			}
			continue
		}
		if r.chunks > 0 {
			if r.index != int64(len(chunks)) {
				chunks = nil
			}
			if r.index == int64(len(chunks)) {
				chunks = append(chunks, r.data)
			}
		}
		complete := r.chunks > 0 && r.chunks == int64(len(chunks))
		if !complete && r.next <= l.offset {
			continue
		}
		// The writer may not know yet that its record is stored. Another writer's record fails this log.
		if err := l.await(ctx, func() bool { return seq <= l.head || r.writer != l.writer }); err != nil {
			return span{}, err
		} else if seq > end.seq && r.writer != l.writer {
			l.fail(errReplaced)
			return span{}, errReplaced
		}
		if !complete && r.index == 0 && r.chunks > 0 { // earlier batches are missing, and this one is read again
			return span{seq: seq - 1, next: r.next, written: r.written}, nil
		}
		s := span{seq: seq, next: r.next, written: r.written}
		if complete {
			if s.messages, err = decodeBatch(slices.Concat(chunks...), r.next); err != nil {
				l.log.Error("skipping a corrupt batch of the spool: its messages are lost", "sequence", seq)
			}
		}
		for i := range s.messages {
			s.footprint += footprint(&s.messages[i])
		}
		return s, nil
	}
}

// get returns the log's first record from a sequence on. There is one unless the log was deleted.
func (l *Log) get(ctx context.Context, seq uint64) (m *jetstream.RawStreamMsg, err error) {
	err = l.retry(ctx, &l.readErr, func(ctx context.Context) (err error) {
		m, err = l.stream.GetMsg(ctx, seq, jetstream.WithGetMsgSubject(l.prefix+recordsToken))
		if errors.Is(err, jetstream.ErrMsgNotFound) {
			return errReplaced
		}
		return err
	})
	if err != nil {
		return nil, l.store.unavailable(err)
	}
	return m, nil
}

// Commit implements broker.Consumer. It frees space even if it cannot store the position.
func (l *Log) Commit(ctx context.Context, positions []broker.Position) error {
	var next int64
	l.update(func() {
		for _, p := range positions {
			l.committed = max(l.committed, min(p.Next, l.returned))
		}
		next = l.committed
		l.releaseLocked()
	})
	tasks.Notify(l.work)
	var problem error
	err := l.await(ctx, func() bool {
		if l.saved < next {
			problem = l.writeErr
		}
		return l.saved >= next || problem != nil
	})
	return cmp.Or(err, problem)
}

// releaseLocked frees the batches whose messages are all committed.
func (l *Log) releaseLocked() {
	for len(l.fetched) > 0 && l.fetched[0].next <= l.committed {
		l.floor, l.freed = max(l.floor, l.fetched[0].seq+1), max(l.freed, l.fetched[0].written)
		l.fetched = l.fetched[1:]
	}
	if l.committed == l.next && (l.writing == nil || l.writing.stored == 0) { // includes abandoned chunks
		l.floor, l.freed = max(l.floor, l.head), l.written
	}
	tasks.Notify(l.purges)
}
