package jsstore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/rubato-faas/rubato/api"
)

// A reader requests several chunks at once, so that it is also fast over a link with a long round trip. It begins with
// one. Then it requests as many as it can receive and use within batchDuration, but at most maxBatchChunks. So a slow
// reader holds little memory. On a slow link, other messages do not wait long behind chunks. Among them are the pings
// that tell whether the link works.
const (
	maxBatchChunks = 8
	batchDuration  = 500 * time.Millisecond
)

// maxReads limits how many chunks of a bucket are in transit to its readers. If few slots are free, a request asks for
// fewer chunks. If none is free, readers wait. A server closes a connection to which it must send more than 64 MiB. The
// chunks of three buckets have 48 MiB with the default ChunkBytes.
const maxReads = 64

// If the leader cannot be asked, a missing chunk is read again, because the replica may lag. So it takes some time
// until a reader learns that its object was replaced. A request that times out has the same number of attempts.
const (
	chunkAttempts   = 4
	chunkRetryDelay = 10 * time.Millisecond // doubled each time: 70 ms in total
)

// fetch gets the next chunks, at least one. It asks any replica, and the leader if that replica lacks the next chunk
// or does not reply.
func (r *reader) fetch() error {
	n, err := r.reserve()
	if err != nil {
		return wrap("read", r.info.Key, err)
	}
	defer func() {
		for range n {
			<-r.store.reads
		}
	}()
	link := r.store.cfg.Link
	if link == nil {
		return r.fetchUpTo(n)
	}
	chunkBytes := int(r.left) / max(r.chunks, 1)
	ticket, allowed, err := link.Acquire(r.ctx, chunkBytes, n)
	if err != nil {
		return wrap("read", r.info.Key, err)
	}
	err = r.fetchUpTo(allowed)
	ticket.Done(len(r.ahead) * chunkBytes)
	return err
}

func (r *reader) fetchUpTo(n int) error {
	for attempt := 1; ; attempt++ {
		ctx, cancel := context.WithTimeout(r.ctx, r.store.cfg.OpTimeout)
		chunks, err := r.request(ctx, n)
		cancel()
		// Over a site's link, a timeout more likely means congestion, and the caller decides when to resume.
		timedOut := errors.Is(err, context.DeadlineExceeded) && r.ctx.Err() == nil
		if timedOut && r.store.cfg.Link == nil && attempt < chunkAttempts {
			r.leaderOnly = r.store.leader != nil
			continue
		}
		asked := errors.Is(err, jetstream.ErrMsgNotFound) && r.store.leader != nil
		if asked {
			var m *jetstream.RawStreamMsg
			m, err = r.store.read(r.ctx, r.one)
			chunks = []*jetstream.RawStreamMsg{m}
		}
		if err == nil {
			r.ahead, r.got, r.chunks = chunks, len(chunks), r.chunks-len(chunks)
			r.seq = chunks[len(chunks)-1].Sequence + 1
			return nil
		}
		if !errors.Is(err, jetstream.ErrMsgNotFound) {
			return wrap("read", r.info.Key, err)
		}
		if asked || attempt == chunkAttempts {
			return fmt.Errorf("jsstore read %s: %w: replaced or deleted while it was read", r.info.Key, api.ErrNotFound)
		}
		if !backOff(r.ctx, attempt) {
			return wrap("read", r.info.Key, r.ctx.Err())
		}
	}
}

// reserve decides how many chunks to request, and takes an in-transit slot for each. It waits only for the first slot.
func (r *reader) reserve() (n int, err error) {
	most := int(time.Duration(r.got) * batchDuration / max(1, time.Since(r.asked)))
	most = min(most, maxBatchChunks, r.chunks)
	r.asked = time.Now()
	select {
	case r.store.reads <- struct{}{}:
	case <-r.ctx.Done():
		return 0, r.ctx.Err()
	}
	for n = 1; n < most; n++ {
		select {
		case r.store.reads <- struct{}{}:
		default:
			return n, nil
		}
	}
	return n, nil
}

// one gets the first chunk at or after r.seq.
func (r *reader) one(ctx context.Context, from jetstream.Stream) (*jetstream.RawStreamMsg, error) {
	return from.GetMsg(ctx, r.seq, jetstream.WithGetMsgSubject(r.subject))
}

// request gets up to n chunks from any replica. If something fails after the first one, it returns those that it has.
// NATS servers before 2.11 reply with a single chunk.
func (r *reader) request(ctx context.Context, n int) (chunks []*jetstream.RawStreamMsg, err error) {
	if r.leaderOnly {
		m, err := r.one(ctx, r.store.leader)
		return []*jetstream.RawStreamMsg{m}, err
	}
	has := r.store.stream.CachedInfo().Config
	if n == 1 || !has.AllowDirect {
		m, err := r.one(ctx, r.store.stream)
		return []*jetstream.RawStreamMsg{m}, err
	}
	body, err := json.Marshal(map[string]any{"seq": r.seq, "next_by_subj": r.subject, "batch": n})
	if err != nil {
		return nil, err
	}
	nc := r.store.js.Conn()
	sub, err := nc.ChanSubscribe(nc.NewInbox(), make(chan *nats.Msg, n+1)) // SubscribeSync would take 512 KiB
	if err != nil {
		return nil, err
	}
	defer func() { _ = sub.Unsubscribe() }()
	if err := nc.PublishRequest(apiPrefix(r.store.js)+"DIRECT.GET."+has.Name, sub.Subject, body); err != nil {
		return nil, err
	}
	for before := "0"; len(chunks) < n; {
		m, err := sub.NextMsgWithContext(ctx)
		if err == nil {
			err = failure(m, before)
		}
		if err != nil && len(chunks) == 0 {
			return nil, err
		}
		if err != nil {
			break
		}
		before = m.Header.Get(jetstream.SequenceHeader)
		seq, err := strconv.ParseUint(before, 10, 64)
		if err != nil {
			return nil, fmt.Errorf("reply without a sequence: %w", err)
		}
		chunks = append(chunks, &jetstream.RawStreamMsg{Sequence: seq, Data: m.Data})
		if m.Header.Get(prevSequenceHeader) == "" {
			break
		}
	}
	return chunks, nil
}

// prevSequenceHeader is the header with the sequence of the previous chunk in a batched reply, or 0.
const prevSequenceHeader = "Nats-Last-Sequence"

// failure returns an error if a reply is not the chunk that follows the one with the sequence before. Chunks may be
// lost when the connection changes.
func failure(m *nats.Msg, before string) error {
	switch status := m.Header.Get("Status"); status {
	case "":
		if last := m.Header.Get(prevSequenceHeader); last != "" && last != before {
			return jetstream.ErrMsgNotFound
		}
		return nil
	case "404", "204": // 204 is the end of a batch
		return jetstream.ErrMsgNotFound
	default:
		return fmt.Errorf("NATS replies %s %s", status, m.Header.Get("Description"))
	}
}
