package asyncq

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/testkit/natstest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/zonesched/async"
)

// store queues a call as a gateway of 0.4.0 does: without a notification.
func (b *bed) store(id string) (seq uint64) {
	b.t.Helper()
	data, err := wire.Encode(&wire.Invoke{Call: *call(id)})
	b.must(err)
	ack, err := b.q.js.Publish(b.ctx, b.q.subject(lane("t"), "t", id), data)
	b.must(err)
	return ack.Sequence
}

// countingStream counts the reads of messages. It misses the one at hidden until that is reset.
type countingStream struct {
	jetstream.Stream
	reads, hidden atomic.Uint64
}

func (s *countingStream) GetMsg(
	ctx context.Context, seq uint64, o ...jetstream.GetMsgOpt,
) (*jetstream.RawStreamMsg, error) {
	if s.reads.Add(1); seq == s.hidden.Load() {
		return nil, jetstream.ErrMsgNotFound
	}
	return s.Stream.GetMsg(ctx, seq, o...)
}

func (b *bed) countReads() *countingStream {
	s := &countingStream{Stream: b.q.stream}
	b.q.stream = s
	return s
}

func limitOne(s *async.Settings) { s.MaxRunning = new(1) }

func TestCallsAreListedInOrderAcrossGaps(t *testing.T) {
	b := newBedAt(t, scheduler(t), func(c *Config) { c.Zone = "edge" })
	var ids []string
	for i := range 3 * batchSpan {
		if id := fmt.Sprint("i", i); i < 40 || i > 2*batchSpan && i%7 == 0 {
			b.accept(id)
			ids = append(ids, id)
		} else {
			b.must(b.q.stream.DeleteMsg(b.ctx, b.store(id)))
		}
	}
	l := b.lead(nil, limitOne)
	b.accept("announced")
	b.store("unannounced")
	l.expect(append(ids, "announced", "unannounced")...)
	b.empty()
}

// A new leader does not read a backlog to its end before it finds the calls that were accepted during the failover.
func TestNewestInheritedCallsAreReadEarly(t *testing.T) {
	t.Parallel()
	b := newBed(t, nil)
	for i := range 3 * batchSpan {
		b.store(fmt.Sprint("i", i))
	}
	ctx, cancel := context.WithCancel(b.ctx)
	defer cancel()
	var batches []string
	b.q.Read(ctx, func(ev *async.Event) int {
		if ev.Kind == async.EvQueued {
			batches = append(batches, fmt.Sprint(ev.Messages[0].Seq, " ", ev.Preview))
		}
		if ev.Kind == async.EvScanned {
			cancel()
		}
		return 3 * batchSpan
	})
	if got, want := fmt.Sprint(batches), "[1 false 513 true 257 false 513 false]"; got != want {
		t.Errorf("batches %s, want %s", got, want)
	}
}

func TestWaitingCallsAreNotReadAgain(t *testing.T) {
	t.Parallel()
	const calls = 100
	b := newBed(t, func(c *Config) { c.MaxRunning, c.AckWait = 4, time.Millisecond })
	for i := range calls {
		b.accept(fmt.Sprint("i", i))
	}
	stream := b.countReads()
	polls, err := b.q.js.Conn().SubscribeSync("$JS.API.STREAM.INFO.rb_async_z")
	b.must(err)
	b.lead(policies{"f": {Retries: 2}}, func(s *async.Settings) { s.MaxRunning = new(0) })
	for range 4 {
		_, err := polls.NextMsgWithContext(b.ctx)
		b.must(err)
	}
	if n := stream.reads.Load(); n > calls+4 {
		t.Errorf("%d reads, want one for each call, and one more for the oldest 4", n)
	}
}

// A leader of 0.4.0 has parked some calls in its consumer. After a rollback, that consumer delivers what is left.
func TestLeadersOfBothReleasesShareAQueue(t *testing.T) {
	t.Parallel()
	b := newBed(t, nil)
	old, err := b.q.stream.CreateConsumer(b.ctx, jetstream.ConsumerConfig{
		Durable: "leader3", FilterSubject: "rb.q.z.3.>", AckPolicy: jetstream.AckExplicitPolicy, MaxAckPending: -1,
	})
	b.must(err)
	b.accept("parked")
	b.accept("undelivered")
	m, err := old.Next(jetstream.FetchContext(b.ctx))
	b.must(err)
	b.must(m.NakWithDelay(time.Hour))

	l := b.lead(nil)
	l.expect("parked", "undelivered")
	b.empty()
	l.stop()
	b.accept("later")
	if m, err = old.Next(jetstream.FetchContext(b.ctx)); err != nil || idOf(m.Subject()) != "later" {
		t.Errorf("the consumer delivers %v, %v", m, err)
	}
}

func TestUnlistedCallsAreFound(t *testing.T) {
	t.Parallel()
	b := newBed(t, nil)
	stream := b.countReads()
	stream.hidden.Store(b.store("missed"))
	l := b.lead(nil)
	polltest.Until(t, "the stream was read", func() bool { return stream.reads.Load() > 0 })
	b.store("twice")
	b.store("twice")
	l.expect("twice")
	stream.hidden.Store(0)
	l.expect("missed")
	b.empty()
	if len(l.runs) > 0 {
		t.Error("the second copy of a call runs")
	}
}

// The server restarts, first with its data and then without.
func TestReadOutlivesRestartsOfTheServer(t *testing.T) {
	t.Parallel()
	dir, port := t.TempDir(), server.RANDOM_PORT
	start := func() *server.Server {
		return natstest.Start(t, func(o *server.Options) { o.StoreDir, o.Port = dir, port })
	}
	s := start()
	port = s.Addr().(*net.TCPAddr).Port
	nc, err := nats.Connect(s.ClientURL(), nats.ReconnectWait(10*time.Millisecond), nats.MaxReconnects(-1))
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	js, err := jetstream.New(nc)
	if err != nil {
		t.Fatal(err)
	}
	b := newBedAt(t, js, nil)
	l := b.lead(nil)
	for i, next := range []string{dir, t.TempDir(), ""} {
		id := fmt.Sprint("i", i)
		b.accept(id)
		l.expect(id)
		if b.empty(); next == "" {
			break
		}
		s.Shutdown()
		s.WaitForShutdown()
		reconnects := nc.Stats().Reconnects
		dir = next
		s = start()
		polltest.Until(t, "the client has reconnected", func() bool {
			return nc.Stats().Reconnects > reconnects && nc.IsConnected()
		})
		_, err := Open(b.ctx, js, b.q.bodies, b.q.cfg, b.q.log)
		b.must(err)
	}
}

// A stream that is created again reuses its sequences.
func TestRemoveSparesAnotherCallAtItsSequence(t *testing.T) {
	t.Parallel()
	b := newBed(t, nil)
	b.must(b.q.remove(b.ctx, &async.Message{Seq: b.store("new"), Call: call("old"), ReadAt: time.Now().Add(-seqTTL)}))
	if _, pending, err := b.result("new"); !pending {
		t.Errorf("the new call is gone: %v", err)
	}
}
