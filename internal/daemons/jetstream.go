package daemons

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/broker/spool"
	"github.com/rubato-faas/rubato/internal/daemons/servers"
	"github.com/rubato-faas/rubato/internal/objectstore/jsstore"
)

// minNATS is the oldest supported NATS server. Older ones do not have sync_interval, nor the time in StreamInfo.
const minNATS = "2.10.0"

// checkVersion rejects a server that is too old. Such a server would accept asynchronous calls but never deliver them.
func checkVersion(version string) error {
	if version == "" {
		return nil // the connection is lost again; the next request waits for it
	}
	if slices.Compare(numbers(version), numbers(minNATS)) < 0 {
		return fmt.Errorf("%w: NATS server %s is too old: want %s or later", api.ErrUnavailable, version, minNATS)
	}
	return nil
}

// numbers returns the numbers of a version like "2.10.0-beta.1": 2, 10 and 0.
func numbers(version string) (out []int) {
	version, _, _ = strings.Cut(version, "-")
	for part := range strings.SplitSeq(version, ".") {
		n, err := strconv.Atoi(part)
		if err != nil {
			break
		}
		out = append(out, n)
	}
	return out
}

// attemptTimeout limits the first attempt to open something in JetStream. Each further attempt waits this much longer,
// because the server may be busy. openTimeout limits all attempts together.
const attemptTimeout = time.Second

// storageRetries is how often a daemon retries when NATS reports too little storage. Daemons that start together all
// try to create a missing stream. NATS checks its storage limit before it notices that the stream exists by now, so it
// can reject the slower daemon, whose retry then finds the stream. One attempt creates at most two streams.
const storageRetries = 2

// openWithRetry opens something in JetStream, or creates it if it is missing. It retries f while JetStream does not
// reply. In a cluster, a new stream does not reply before it has a leader, and earlier requests are lost.
func openWithRetry(ctx context.Context, log *slog.Logger, what string, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, openTimeout)
	defer cancel()
	timeout, logged := attemptTimeout, time.Time{}
	retriesLeft := storageRetries
	for {
		attempt, cancel := context.WithTimeout(ctx, timeout)
		err := f(attempt)
		cancel()
		if isOutOfStorage(err) && retriesLeft > 0 {
			retriesLeft--
			tasks.Sleep(ctx, retryInterval)
			continue
		}
		if err == nil || !isTransient(err) {
			return err
		}
		if ctx.Err() != nil && errors.As(err, new(*jetstream.APIError)) {
			return err
		}
		if ctx.Err() != nil {
			return fmt.Errorf("%w: open %s: JetStream did not reply within %v (a majority of the NATS servers must run "+
				"and reach each other): %w", api.ErrUnavailable, what, openTimeout, err)
		}
		if time.Since(logged) > logInterval {
			log.Info("JetStream does not reply yet, retrying", "for", what, "err", err)
			logged = time.Now()
		}
		timeout += attemptTimeout
		tasks.Sleep(ctx, retryInterval)
	}
}

// AwaitBucket opens a bucket for a command line tool, without creating it. A cluster that has just started may not have
// the bucket yet: AwaitBucket then writes a line to progress, and waits as long as a daemon does.
func AwaitBucket(
	ctx context.Context, js jetstream.JetStream, cfg jsstore.Config, progress io.Writer,
) (store *jsstore.Store, err error) {
	announce := sync.OnceFunc(func() {
		fmt.Fprintf(progress, "waiting up to %v for the stream OBJ_%s ...\n", openTimeout, cfg.Bucket)
	})
	missing := false
	what := "bucket " + cfg.Bucket
	err = openWithRetry(ctx, slog.New(slog.DiscardHandler), what, func(attempt context.Context) (err error) {
		if store, err = jsstore.Open(attempt, js, cfg); isTransient(err) {
			missing = missing || errors.Is(err, jetstream.ErrStreamNotFound)
			announce()
		}
		return err
	})
	if err != nil && missing {
		return nil, fmt.Errorf("%w: NATS has no stream OBJ_%s yet. The coordinators create it, or at an edge site its "+
			"servers: start them, then try again", api.ErrUnavailable, cfg.Bucket)
	}
	return store, err
}

// logInterval is how often a daemon logs that JetStream does not reply.
const logInterval = 10 * time.Second

// retryInterval is the time between two attempts.
const retryInterval = 250 * time.Millisecond

// Error codes of NATS servers that are still forming a cluster, or where another daemon is just creating a stream.
const (
	noStream     jetstream.ErrorCode = 10059
	noPeers      jetstream.ErrorCode = 10005
	notAvailable jetstream.ErrorCode = 10008
)

// noStorage is the error code for a stream whose maximum size exceeds what NATS has not yet reserved.
const noStorage jetstream.ErrorCode = 10047

func isOutOfStorage(err error) bool {
	rejected, ok := errors.AsType[*jetstream.APIError](err)
	return ok && rejected.ErrorCode == noStorage
}

// isTransient reports whether an error means that JetStream is not ready, so that a retry may help.
func isTransient(err error) bool {
	if rejected, ok := errors.AsType[*jetstream.APIError](err); ok {
		return slices.Contains([]jetstream.ErrorCode{noPeers, notAvailable, noStream}, rejected.ErrorCode)
	}
	for _, e := range []error{context.DeadlineExceeded, nats.ErrTimeout, nats.ErrNoResponders,
		jetstream.ErrNoStreamResponse, nats.ErrDisconnected} {
		if errors.Is(err, e) {
			return true
		}
	}
	return false
}

// stores adds three things to JetStream:
//
// It rejects writes while the disks of embedded servers are full, because the servers would not reply.
//
// It notices streams that no longer store anything. After a disk error, a NATS server keeps a stream closed until the
// server restarts. It does not report this: it only stops acknowledging messages. A slow server
// causes timeouts, too, so these only make a stream a suspect: see confirm.
//
// It limits how many chunks of objects are in transit to the server. Each upload has one.
type stores struct {
	jetstream.JetStream
	nc    *nats.Conn
	disks servers.Disks

	mu     sync.Mutex
	writes map[string]chan struct{} // by stream: an element for each chunk in transit to the server
	silent map[string]silence       // by stream
}

// silence counts the consecutive messages that a stream did not acknowledge.
type silence struct {
	times  int
	conn   uint64    // number of reconnects at that time; after a restart of the server, the stream may work again
	since  time.Time // when the first of them was sent
	closed bool      // set by confirm
}

// maxChunks limits the chunks of one bucket in transit to the server. Each bucket has its own limit, so that one that
// is stuck does not block the others. jsstore has the same limit for reading.
const maxChunks = 64

// A stream is closed if silentAfter messages in a row were not acknowledged, and it has stored nothing for closedAfter
// since the first one. One upload, or one asynchronous call, sends that many.
const (
	silentAfter = 3
	closedAfter = 10 * time.Second
)

func newStores(js jetstream.JetStream) *stores {
	return &stores{
		JetStream: js, nc: js.Conn(), silent: map[string]silence{}, writes: map[string]chan struct{}{},
	}
}

// semaphore returns the semaphore for chunks to a stream.
func (s *stores) semaphore(stream string) chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.writes[stream] == nil {
		s.writes[stream] = make(chan struct{}, maxChunks)
	}
	return s.writes[stream]
}

// PublishMsg implements jetstream.JetStream.
func (s *stores) PublishMsg(
	ctx context.Context, m *nats.Msg, opts ...jetstream.PublishOpt,
) (*jetstream.PubAck, error) {
	if err := s.disks.Check(servers.SpaceFull); err != nil {
		return nil, err
	}
	if strings.HasPrefix(m.Subject, "$O.") {
		semaphore := s.semaphore(streamOf(m.Subject))
		select {
		case semaphore <- struct{}{}:
			defer func() { <-semaphore }()
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	start := time.Now()
	ack, err := s.JetStream.PublishMsg(ctx, m, opts...)
	s.observeAck(m.Subject, time.Since(start), err)
	if errors.Is(err, context.DeadlineExceeded) && s.isClosed(ctx, streamOf(m.Subject)) {
		err = fmt.Errorf("%w: %s (%w)", api.ErrNoSpace, storesNothing(streamOf(m.Subject)), api.Hide(err, "timeout"))
	}
	return ack, err
}

// confirmTimeout is how long a write that has timed out waits to learn the cause.
const confirmTimeout = time.Second

// isClosed reports whether a stream no longer stores anything. It works after the deadline of ctx.
func (s *stores) isClosed(ctx context.Context, stream string) bool {
	if !slices.Contains(s.closed(), stream) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), confirmTimeout)
		defer cancel()
		s.confirm(ctx, closedAfter)
	}
	return slices.Contains(s.closed(), stream)
}

func storesNothing(streams ...string) string {
	return fmt.Sprintf("NATS stores nothing in %s: was its disk full? Free disk space, then restart the NATS server",
		strings.Join(streams, ", "))
}

// KeyValue implements jetstream.JetStream.
func (s *stores) KeyValue(ctx context.Context, bucket string) (jetstream.KeyValue, error) {
	kv, err := s.JetStream.KeyValue(ctx, bucket)
	if err != nil {
		return nil, err
	}
	return &records{kv, s}, nil
}

// records is a key-value bucket that reports unacknowledged writes.
type records struct {
	jetstream.KeyValue
	s *stores
}

// Create implements jetstream.KeyValue.
func (r *records) Create(
	ctx context.Context, key string, value []byte, opts ...jetstream.KVCreateOpt,
) (uint64, error) {
	start := time.Now()
	rev, err := r.KeyValue.Create(ctx, key, value, opts...)
	r.s.observeAck("$KV."+r.Bucket()+"."+key, time.Since(start), err)
	return rev, err
}

// minAckWait is how long a message must wait before it counts as unacknowledged. Some callers give up earlier, which
// says nothing about the stream.
const minAckWait = time.Second

// observeAck records whether the server acknowledged a message.
func (s *stores) observeAck(subject string, took time.Duration, err error) {
	stream := streamOf(subject)
	s.mu.Lock()
	defer s.mu.Unlock()
	var rejected *jetstream.APIError
	switch {
	case err == nil, errors.As(err, &rejected):
		delete(s.silent, stream)
	case took >= minAckWait && errors.Is(err, context.DeadlineExceeded) && s.nc.IsConnected():
		now := s.nc.Stats().Reconnects
		was := s.silent[stream]
		if was.times == 0 || was.conn != now {
			was = silence{conn: now, since: time.Now().Add(-took)}
		}
		was.times++
		s.silent[stream] = was
	}
}

// confirm asks the server about the streams that have been silent for minAge. A slow server does not reply, or has
// stored the messages after their senders gave up. A partitioned one has no quorum. Only a stream that replies, has a
// quorum and has stored nothing is closed.
func (s *stores) confirm(ctx context.Context, minAge time.Duration) {
	s.mu.Lock()
	suspects := maps.Clone(s.silent)
	s.mu.Unlock()
	for name, was := range suspects {
		if was.times < silentAfter || time.Since(was.since) < minAge {
			continue
		}
		stream, err := s.Stream(ctx, name) // has the client's default timeout
		s.mu.Lock()
		switch is := s.silent[name]; {
		case !is.since.Equal(was.since): // acknowledged meanwhile
		case err != nil && is.closed:
		case err != nil || !stalled(stream.CachedInfo(), time.Since(was.since)):
			delete(s.silent, name)
		default:
			is.closed = true
			s.silent[name] = is
		}
		s.mu.Unlock()
	}
}

// replicaTimeout is the silence after which a stream's replica counts as unreachable. It replies to a heartbeat every
// second.
const replicaTimeout = closedAfter / 2

// stalled reports whether a stream has stored nothing for d, although it has a quorum and its leader has not changed.
func stalled(info *jetstream.StreamInfo, d time.Duration) bool {
	since, c := info.TimeStamp.Add(-d), info.Cluster // by the server's clock
	switch {
	case info.State.LastTime.After(since):
		return false
	case info.Config.Replicas <= 1:
		return true
	case c == nil || c.Leader == "" || c.LeaderSince != nil && c.LeaderSince.After(since):
		return false
	}
	reachable := 1 // the leader
	for _, r := range c.Replicas {
		if !r.Offline && r.Active > 0 && r.Active < replicaTimeout { // 0 if it has never replied
			reachable++
		}
	}
	return 2*reachable > info.Config.Replicas
}

// closed returns the names of the streams that no longer store anything, sorted.
func (s *stores) closed() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.nc.Stats().Reconnects
	var out []string
	for name, is := range s.silent {
		if is.closed && is.conn == now {
			out = append(out, name)
		}
	}
	slices.Sort(out)
	return out
}

// streamOf returns the stream that stores a subject.
func streamOf(subject string) string {
	parts := strings.SplitN(subject, ".", 4)
	switch {
	case len(parts) < 3:
		return subject
	case parts[0] == "$O":
		return "OBJ_" + parts[1]
	case parts[0] == "$KV":
		return "KV_" + parts[1]
	case parts[1] == "s":
		return spool.StreamName(parts[2])
	}
	return "rb_async_" + parts[2]
}
