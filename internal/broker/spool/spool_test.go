package spool

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"go.uber.org/goleak"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/broker"
	"github.com/rubato-faas/rubato/internal/broker/brokertest"
	"github.com/rubato-faas/rubato/internal/testkit/natstest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var discard = slog.New(slog.DiscardHandler)

// hooked lets a test replace the writes.
type hooked struct {
	jetstream.JetStream
	hook atomic.Pointer[func(r record, write func() error) error]
}

func (h *hooked) PublishMsg(
	ctx context.Context, m *nats.Msg, opts ...jetstream.PublishOpt,
) (ack *jetstream.PubAck, err error) {
	write := func() (err error) {
		ack, err = h.JetStream.PublishMsg(ctx, m, opts...)
		return err
	}
	if hook := h.hook.Load(); hook != nil {
		r, _ := decodeRecord(m.Data)
		err = (*hook)(r, write)
	} else {
		err = write()
	}
	return ack, err
}

func (h *hooked) set(hook func(record, func() error) error) { h.hook.Store(&hook) }

func newStore(js jetstream.JetStream, zone string) *Store {
	cfg := DefaultConfig()
	cfg.Zone = zone
	return New(js, cfg, func() error { return nil }, discard)
}

func setUp(t *testing.T) (*Store, *hooked) {
	t.Parallel()
	js := &hooked{JetStream: natstest.JetStream(t)}
	return newStore(js, "edge"), js
}

// source is a Log that counts what it has acknowledged.
type source struct {
	*Log
	t     *testing.T
	added int64
	acked atomic.Int64
}

func open(t *testing.T, s *Store, tenant, id string) *source {
	t.Helper()
	src := &source{t: t}
	var err error
	src.Log, err = s.Open(t.Context(), tenant, id, discard, func(n int) { src.acked.Add(int64(n)) })
	must(t, err)
	t.Cleanup(src.Close)
	return src
}

func (s *source) add(values ...string) {
	for _, v := range values {
		s.Add(&broker.Message{Topic: "t", Value: []byte(v), Time: time.Now()})
		s.added++
	}
}

// put stores each value in a batch.
func (s *source) put(values ...string) {
	s.t.Helper()
	for _, v := range values {
		s.add(v)
		polltest.Until(s.t, "it is stored", func() bool { return s.acked.Load() == s.added })
	}
}

func (s *source) drain(values ...string) {
	s.t.Helper()
	all := brokertest.Expect(s.t, s, values...)
	brokertest.CommitAfter(s.t, s, &all[len(all)-1])
}

func (s *source) awaitFull() {
	s.t.Helper()
	polltest.Until(s.t, "the spool is full", func() bool { return s.State().SpoolFull })
	if s.acked.Load() == s.added {
		s.t.Error("all messages are acknowledged")
	}
}

func records(t *testing.T, s *Store) uint64 {
	stream, err := s.js.Stream(t.Context(), StreamName(s.cfg.Zone))
	must(t, err)
	return stream.CachedInfo().State.Msgs
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// large takes three records.
var large = strings.Repeat("x", 2*maxChunkBytes)

func TestGroupCommit(t *testing.T) {
	s, js := setUp(t)
	l := open(t, s, "acme", "a")
	entered, proceed := make(chan struct{}, 1), make(chan struct{})
	js.set(func(r record, write func() error) error {
		if r.next == 1 {
			tasks.Notify(entered)
			<-proceed
		} else if r.next != 4 {
			t.Errorf("a batch ends at offset %d, although more messages wait", r.next)
		}
		return write()
	})
	l.add("a")
	<-entered
	l.add("b", "c", "d")
	if l.acked.Load() != 0 {
		t.Error("a message is acknowledged before it is stored")
	}
	close(proceed)
	polltest.Until(t, "all are stored", func() bool { return l.State().Unfetched == 4 })
	sent := js.Conn().Stats().OutMsgs
	all := brokertest.Expect(t, l, "a", "b", "c", "d")
	if requests := js.Conn().Stats().OutMsgs - sent; requests > 1 { // one may be a purge
		t.Errorf("%d requests to fetch what has just been written", requests)
	}

	brokertest.CommitAfter(t, l, &all[1]) // within a batch
	l = open(t, s, "acme", "a")
	if state := l.State(); state.Unfetched != 2 || state.SpoolBytes == 0 {
		t.Errorf("the successor has the state %+v", state)
	}
	l.drain("c", "d")
	polltest.Until(t, "only the last record is left", func() bool { return records(t, s) == 1 })
	if state := l.State(); state != (broker.State{}) {
		t.Errorf("the empty log has the state %+v", state)
	}
}

func TestUnknownOutcomes(t *testing.T) {
	s, js := setUp(t)
	l := open(t, s, "acme", "a")
	var attempts atomic.Int32
	js.set(func(_ record, write func() error) error {
		switch attempts.Add(1) % 3 {
		case 1: // the request is lost
		case 2: // the reply is lost
			_ = write()
		default:
			return write()
		}
		return context.DeadlineExceeded
	})
	l.put("a", "a")
	js.hook.Store(nil)
	l.put("b")
	open(t, s, "acme", "a").drain("a", "a", "b")
}

func TestReplacedWriter(t *testing.T) {
	s, js := setUp(t)
	old := open(t, s, "acme", "a")
	old.put("a")
	stalled, proceed := make(chan struct{}, 1), make(chan struct{})
	js.set(func(r record, write func() error) error {
		if r.writer == old.writer && r.index == 1 {
			tasks.Notify(stalled)
			<-proceed
		}
		return write()
	})
	old.add(large)
	<-stalled
	successor := open(t, s, "acme", "a")
	successor.put("b", large)
	close(proceed)
	<-old.Done()
	if _, err := old.Fetch(t.Context()); !errors.Is(err, errReplaced) || old.acked.Load() != 1 {
		t.Errorf("the old writer has acknowledged %d messages, and fetches with %v", old.acked.Load(), err)
	}
	open(t, s, "acme", "a").drain("a", "b", large)
}

func TestTenantsShare(t *testing.T) {
	s, _ := setUp(t)
	s.cfg.MaxBytes = 3 * int64(len(large))
	first, second := open(t, s, "acme", "a"), open(t, s, "acme", "b")
	first.put(large, large)
	second.add(large[:len(large)*3/4])
	second.awaitFull()
	open(t, s, "other", "c").put("fits")
	first.drain(large, large)
	second.drain(large[:len(large)*3/4])
}

// The stream has no space for the record of a new writer or of a position.
func TestFullStream(t *testing.T) {
	s, js := setUp(t)
	l := open(t, s, "acme", "a")
	l.put("a", large)
	js.set(func(record, func() error) error { return &jetstream.APIError{Code: 503, ErrorCode: 10077} })
	l = open(t, s, "acme", "a")
	l.add("b")
	l.awaitFull()
	all := brokertest.Expect(t, l, "a", large)
	if err := l.Commit(t.Context(), []broker.Position{{Next: all[1].Offset + 1}}); !errors.Is(err, api.ErrUnavailable) {
		t.Errorf("commit: %v", err)
	}
	polltest.Until(t, "only the last chunk is left", func() bool { return records(t, s) == 1 })
	l.Close()
	js.hook.Store(nil)
	l = open(t, s, "acme", "a")
	l.put("b")
	l.drain("b")
	if state := l.State(); state != (broker.State{}) {
		t.Errorf("the empty log has the state %+v", state)
	}
}

func TestLowDisk(t *testing.T) {
	s, _ := setUp(t)
	var low atomic.Bool
	s.checkSpace = func() error { return map[bool]error{true: api.ErrNoSpace}[low.Load()] }
	l := open(t, s, "acme", "a")
	l.put("a")
	low.Store(true)
	l.add("b")
	l.awaitFull()
	l.drain("a")
	if err := l.State().Err; !errors.Is(err, api.ErrNoSpace) {
		t.Errorf("the error is %v", err)
	}
	low.Store(false)
	l.drain("b")
	must(t, l.State().Err)
}

func TestSweep(t *testing.T) {
	s, js := setUp(t)
	exists := func(tenant, id string) bool { return tenant == "acme" && id == "kept" }
	must(t, s.Sweep(t.Context(), exists))
	if requests := js.Conn().Stats().OutMsgs; requests != 1 {
		t.Errorf("%d requests without a spool", requests)
	}
	for _, id := range []string{"kept", "gone"} {
		l := open(t, s, "acme", id)
		l.put(id)
		must(t, l.SetFilters(t.Context(), []string{"a/#"}))
		l.Close()
	}
	must(t, s.Sweep(t.Context(), exists))
	if gone := open(t, s, "acme", "gone"); gone.Filters() != nil || gone.State().Unfetched != 0 {
		t.Errorf("the deleted source has the filters %q and the state %+v", gone.Filters(), gone.State())
	}
	kept := open(t, s, "acme", "kept")
	kept.drain("kept")
	must(t, js.DeleteStream(t.Context(), StreamName("edge")))
	kept.add("a")
	if _, err := kept.Fetch(t.Context()); !errors.Is(err, jetstream.ErrStreamNotFound) {
		t.Errorf("without the stream: %v", err)
	}
}

// The user of zone edge can use its spool, but not that of another zone: for that, it is like one of release 0.5.0.
func TestPermissions(t *testing.T) {
	t.Parallel()
	file, err := os.ReadFile("../../../deploy/config/nats.conf")
	must(t, err)
	conf := &server.Options{}
	must(t, conf.ProcessConfigString("NATS_ADMIN: p\nNATS_EDGE_N1: p\nNATS_EDGE: p\nNATS_GLOBAL: p\n"+string(file)))
	ns := natstest.Start(t, func(o *server.Options) { o.Users = conf.Users })
	as := func(user, zone string) *Store {
		nc, err := nats.Connect(ns.ClientURL(), nats.UserInfo(user, "p"), nats.CustomInboxPrefix("_INBOX."+user),
			nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
		must(t, err)
		t.Cleanup(nc.Close)
		js, err := jetstream.New(nc)
		must(t, err)
		return newStore(js, zone)
	}
	own := as("edge", "edge")
	must(t, own.Check(t.Context()))
	open(t, own, "acme", "a").put("a")
	open(t, own, "acme", "a").drain("a")
	must(t, own.Delete(t.Context(), "acme", "a"))
	other := as("edge", "core")
	must(t, other.Sweep(t.Context(), nil))
	must(t, own.js.Conn().LastError())
	must(t, other.js.Conn().LastError())

	denied := func(what string, err error) {
		if !errors.Is(err, api.ErrInvalid) || !strings.Contains(err.Error(), "$JS.API.STREAM.MSG.GET.rb_spool_core") {
			t.Errorf("%s: %v", what, err)
		}
	}
	denied("create", other.Check(t.Context()))
	must(t, as("admin", "core").Check(t.Context()))
	denied("write", other.Check(t.Context()))
	_, err = other.Open(t.Context(), "acme", "a", discard, nil)
	denied("read", err)
	denied("purge", other.Delete(t.Context(), "acme", "a"))
}

func TestStorageLimit(t *testing.T) {
	s, _ := setUp(t)
	s.cfg.MaxBytes = 1 << 50
	if err := s.Check(t.Context()); !strings.Contains(fmt.Sprint(err), "lower spool.max_bytes") {
		t.Errorf("a spool that is too large: %v", err)
	}
	s.cfg.MaxBytes = minBytes
	open(t, s, "acme", "a").put(large)
	s.cfg.MaxBytes = maxChunkBytes // must not delete messages
	open(t, s, "acme", "a").drain(large)
}

// stored is a record of version 1, which every later release must read.
const stored = "\x01\x07\x05\x03\x90\x03\x64\x00\x01" +
	"\x01\x2a\x02\x01\x01k\x01v\x01t\x02hi" + "\x00\x2b\x00\x00\x01u\x00"

func TestFormat(t *testing.T) {
	want := []broker.Message{{
		Offset: 3, Topic: "t", Value: []byte("hi"), Headers: []broker.Header{{Key: "k", Value: []byte("v")}},
		Time: time.Unix(0, 42), Retained: true, CutBytes: 2,
	}, {Offset: 4, Topic: "u", Value: []byte{}, Time: time.Unix(0, 43)}}
	r, err := decodeRecord([]byte(stored))
	must(t, err)
	got, err := decodeBatch(r.data, r.next)
	if err != nil || !reflect.DeepEqual(got, want) || r.state != (state{5, 3, 400, 100}) {
		t.Errorf("got %+v with %+v: %v", got, r.state, err)
	}
	if _, err := decodeRecord([]byte("\x02" + stored[1:])); !errors.Is(err, errVersion) {
		t.Errorf("a newer version: %v", err)
	}
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte(stored))
	f.Add(encodeFilters([]string{"a/#", "b"}))
	f.Fuzz(func(t *testing.T, data []byte) {
		_, _ = decodeFilters(data)
		r, err := decodeRecord(data)
		if err != nil {
			return
		}
		messages, err := decodeBatch(r.data, r.next)
		if err != nil {
			return
		}
		r.data = nil
		for i := range messages {
			r.data = appendMessage(r.data, &messages[i])
		}
		again, err := decodeRecord(r.encode())
		must(t, err)
		if got, err := decodeBatch(again.data, again.next); !reflect.DeepEqual(got, messages) || again.state != r.state {
			t.Errorf("%+v has become %+v: %v", messages, got, err)
		}
	})
}
