package natsbroker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/rubato-faas/rubato/internal/broker"
)

const (
	pullPrefix = jetstream.DefaultAPIPrefix + "CONSUMER.MSG.NEXT."
	// pullBytes is the size of a pull request. With two at a time, the server sends while the next is on its way.
	pullBytes = broker.FetchBytes / 2
	// largePullBytes is the size of a request for one message that exceeds pullBytes. No message exceeds this.
	largePullBytes = 1 << 30
	// pullMessages is never reached before pullBytes is. The server may have a lower limit.
	pullMessages = 1 << 16
	pullTimeout  = 30 * time.Second
)

// consumer reads one durable consumer. It makes its own pull requests: the client's iterators retry after a loss, and
// cannot pass a message that exceeds their limit of bytes.
type consumer struct {
	conn    *conn
	durable jetstream.Consumer
	// pullSubject takes the requests, which have at most batch messages. inbox receives the replies.
	pullSubject, inbox string
	batch              int
	starts             topicStarts
	// usable is canceled by fail, with the error of Fetch.
	usable context.Context
	fail   context.CancelCauseFunc
	// arrived wakes Fetch.
	arrived chan struct{}
	watcher sync.WaitGroup

	mu sync.Mutex
	// buffer has what Fetch returns next. buffered is its size, and requested what the server may still send, both in
	// bytes as the server counts them.
	buffer              []broker.Message
	buffered, requested int
	// large means that the next message exceeds pullBytes.
	large bool
	// received counts the deliveries, and total also those that wait at the server.
	received, total uint64
	// unacked has the messages that are not committed, in order. last and committed are the highest stream sequences
	// that were received and committed.
	unacked         []delivery
	last, committed uint64
	drops           *dropDetector
	// pollErr is the error of the latest poll.
	pollErr error
}

// delivery is a message's stream sequence, and the subject that acknowledges it.
type delivery struct {
	sequence uint64
	reply    string
}

func (d Driver) consume(conn *conn, st *stream, durable jetstream.Consumer) (*consumer, error) {
	info := durable.CachedInfo()
	c := &consumer{
		conn: conn, durable: durable, pullSubject: pullPrefix + info.Stream + "." + info.Name,
		// Two tokens, like the inboxes of requests, whose permission is verified.
		inbox: conn.nc.NewInbox() + ".pull",
		batch: cmp.Or(info.Config.MaxRequestBatch, pullMessages), arrived: make(chan struct{}, 1), total: info.NumPending,
		starts: startsOf(&info.Config), drops: newDropDetector(st, info),
	}
	sub, err := conn.nc.Subscribe(c.inbox, c.receive)
	if err != nil {
		return nil, err
	}
	if err := sub.SetPendingLimits(-1, -1); err != nil { // the requests are the limit
		return nil, err
	}
	c.usable, c.fail = context.WithCancelCause(conn.alive)
	c.pull()
	c.watcher.Go(func() { c.watch(d) })
	return c, nil
}

// pull requests as much as the read-ahead allows.
func (c *consumer) pull() {
	for c.usable.Err() == nil {
		messages, bytes := c.reserve()
		if bytes == 0 {
			return
		}
		request := fmt.Appendf(nil, `{"batch":%d,"max_bytes":%d,"expires":%d}`, messages, bytes, pullTimeout)
		if err := c.conn.nc.PublishRequest(c.pullSubject, c.inbox, request); err != nil {
			c.fail(errClosed(err))
		}
	}
}

// reserve returns the limits of the next pull request, or zeros.
func (c *consumer) reserve() (messages, bytes int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch used := c.buffered + c.requested; {
	case c.large && used == 0:
		messages, bytes, c.large = 1, largePullBytes, false
	case !c.large && used+pullBytes <= broker.FetchBytes:
		messages, bytes = c.batch, pullBytes
	}
	c.requested += bytes
	return messages, bytes
}

// receive handles the replies to pull requests, one at a time.
func (c *consumer) receive(m *nats.Msg) {
	handle := c.add
	if m.Reply == "" {
		handle = c.settle
	}
	if err := handle(m); err != nil {
		c.fail(err)
	}
	c.pull()
}

// add buffers a message, unless one before it is missing.
func (c *consumer) add(m *nats.Msg) error {
	meta, err := m.Metadata()
	if err != nil {
		return explain(err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	repeated := meta.Sequence.Stream <= c.last
	if meta.Sequence.Consumer != c.received+1 || repeated != (meta.NumDelivered > 1) {
		return errLostMessage
	}
	c.received++
	c.total = c.received + meta.NumPending
	c.requested = max(c.requested-m.Size(), 0)
	if repeated { // after ackWait
		return nil
	}
	c.last = meta.Sequence.Stream
	c.drops.received(c.last)
	if !c.starts.wants(m.Subject, c.last) {
		return explain(c.conn.nc.Publish(m.Reply, nil))
	}
	c.unacked = append(c.unacked, delivery{c.last, m.Reply})
	c.buffer, c.buffered = append(c.buffer, message(m, meta)), c.buffered+m.Size()
	select {
	case c.arrived <- struct{}{}:
	default:
	}
	return nil
}

// settle handles the status that completes a pull request. Only one that has used all its bytes gets none.
func (c *consumer) settle(m *nats.Msg) error {
	status, description := m.Header.Get("Status"), m.Header.Get("Description")
	unused, err := strconv.Atoi(m.Header.Get("Nats-Pending-Bytes"))
	switch {
	case status == "503":
		return errNoResponder
	case description == "Consumer Deleted":
		return errDeleted
	case err != nil:
		return unavailable("the NATS server has canceled a pull request: %q", status+" "+description)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.requested = max(c.requested-unused, 0)
	c.large = c.large || unused == pullBytes && description == "Message Size Exceeds MaxBytes"
	return nil
}

func message(m *nats.Msg, meta *nats.MsgMetadata) broker.Message {
	out := broker.Message{Offset: int64(meta.Sequence.Stream), Topic: m.Subject, Value: m.Data, Time: meta.Timestamp}
	if cut := len(m.Data) - broker.MaxValueBytes; cut > 0 {
		out.Value, out.CutBytes = slices.Clone(m.Data[:broker.MaxValueBytes]), int64(cut)
	}
	if len(m.Header) > 0 {
		for _, key := range slices.Sorted(maps.Keys(m.Header)) {
			for _, value := range m.Header[key] {
				out.Headers = append(out.Headers, broker.Header{Key: key, Value: []byte(value)})
			}
		}
	}
	return out
}

func (c *consumer) Fetch(ctx context.Context) ([]broker.Message, error) {
	for c.usable.Err() == nil {
		c.mu.Lock()
		messages := c.buffer
		c.buffer, c.buffered = nil, 0
		c.mu.Unlock()
		if len(messages) > 0 {
			c.pull()
			return messages, nil
		}
		select {
		case <-c.arrived:
		case <-c.usable.Done():
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return nil, context.Cause(c.usable)
}

func (c *consumer) Commit(ctx context.Context, positions []broker.Position) error {
	var next int64
	for _, p := range positions {
		next = max(next, p.Next)
	}
	c.mu.Lock()
	n, _ := slices.BinarySearchFunc(c.unacked, uint64(next), func(d delivery, next uint64) int {
		return cmp.Compare(d.sequence, next)
	})
	handled := c.unacked[:n] // add only appends
	c.mu.Unlock()
	if n == 0 {
		return nil
	}
	if err := c.conn.do(ctx, func(ctx context.Context) error { return c.acknowledge(ctx, handled) }); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.committed, c.unacked = handled[n-1].sequence, c.unacked[n:]
	return nil
}

// acknowledge waits only for the last acknowledgement, because the server handles them in order.
func (c *consumer) acknowledge(ctx context.Context, handled []delivery) error {
	for _, d := range handled[:len(handled)-1] {
		if err := c.conn.nc.Publish(d.reply, nil); err != nil {
			return err
		}
	}
	_, err := c.conn.nc.RequestWithContext(ctx, handled[len(handled)-1].reply, nil)
	if errors.Is(err, nats.ErrNoResponders) {
		return errNoResponder
	}
	return err
}

func (c *consumer) State() broker.State {
	c.mu.Lock()
	defer c.mu.Unlock()
	failure := context.Cause(c.usable)
	if err := cmp.Or(failure, c.pollErr); err != nil {
		return broker.State{Err: err, Failed: failure != nil, Unfetched: -1}
	}
	return broker.State{Unfetched: int64(max(c.total, c.received)-c.received) + int64(len(c.buffer))}
}

func (c *consumer) Close() {
	c.fail(errClosed(nil))
	c.conn.close()
	c.watcher.Wait()
}
