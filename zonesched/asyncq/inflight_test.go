package asyncq

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"net"
	"net/url"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/freeport"
	"github.com/rubato-faas/rubato/internal/objectstore/memstore"
	"github.com/rubato-faas/rubato/internal/testkit/natstest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// pair is a cluster of two NATS servers whose replication can be paused. Writes then stay in flight at the leader, as
// they do just after a machine has stopped.
type pair struct {
	servers []*server.Server
	queues  []*Queue // one at each server
	paused  sync.RWMutex
}

func newPair(t *testing.T) *pair {
	p := &pair{}
	var addrs []*net.TCPAddr
	var routes []*url.URL
	for range 2 {
		free, err := freeport.Address()
		if err != nil {
			t.Fatal(err)
		}
		addr, err := net.ResolveTCPAddr("tcp", free)
		if err != nil {
			t.Fatal(err)
		}
		addrs, routes = append(addrs, addr), append(routes, &url.URL{Scheme: "nats", Host: p.proxy(t, free)})
	}
	for i, addr := range addrs {
		p.servers = append(p.servers, natstest.Start(t, func(o *server.Options) {
			o.ServerName, o.Routes = fmt.Sprint("s", i), routes
			o.Cluster = server.ClusterOpts{
				Name: "pair", Host: addr.IP.String(), Port: addr.Port, Advertise: routes[i].Host, PoolSize: -1,
			}
		}))
	}
	polltest.Until(t, "JetStream has a leader", func() bool {
		return slices.ContainsFunc(p.servers, func(s *server.Server) bool { return len(s.JetStreamClusterPeers()) == 2 })
	})
	cfg := DefaultConfig()
	cfg.Zone, cfg.Replicas = "z", 2
	for _, s := range p.servers {
		nc, err := nats.Connect("", nats.InProcessServer(s))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(nc.Close)
		js, err := jetstream.New(nc)
		if err != nil {
			t.Fatal(err)
		}
		polltest.Until(t, "the queue is open", func() bool { // a new cluster can lose requests
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			defer cancel()
			q, err := Open(ctx, js, memstore.New(1<<20), cfg, slog.New(slog.DiscardHandler))
			if err == nil {
				p.queues = append(p.queues, q)
			}
			return err == nil
		})
	}
	return p
}

// proxy forwards connections to an address, and returns its own.
func (p *pair) proxy(t *testing.T, to string) string {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = ln.Close() })
	forward := func(dst, src net.Conn) {
		_, _ = io.Copy(pausable{dst, &p.paused}, src)
		_ = dst.Close()
	}
	go func() {
		for {
			in, err := ln.Accept()
			if err != nil {
				return
			}
			out, err := net.Dial("tcp", to)
			if err != nil {
				_ = in.Close()
				continue
			}
			go forward(in, out)
			go forward(out, in)
		}
	}()
	return ln.Addr().String()
}

type pausable struct {
	w      io.Writer
	paused *sync.RWMutex
}

func (p pausable) Write(b []byte) (int, error) {
	p.paused.RLock()
	defer p.paused.RUnlock()
	return p.w.Write(b)
}

// pause stops replication, and returns the queue at the leader of a stream. conflict resumes replication when it has
// seen the error with this code twice: the client has then retried.
func (p *pair) pause(t *testing.T, stream string, code jetstream.ErrorCode) (q *Queue, conflict func(error)) {
	polltest.Until(t, stream+" has a leader", func() bool {
		for i, s := range p.servers {
			if s.JetStreamIsStreamLeader(server.DEFAULT_GLOBAL_ACCOUNT, stream) {
				q = p.queues[i]
			}
		}
		return q != nil
	})
	p.paused.Lock()
	resume, seen := sync.OnceFunc(p.paused.Unlock), 0
	t.Cleanup(resume)
	return q, func(err error) {
		if e, ok := errors.AsType[*jetstream.APIError](err); ok && e.ErrorCode == code {
			if seen++; seen == 2 {
				resume()
			}
		}
	}
}

// publisher passes the outcome of each publish through a function.
type publisher struct {
	jetstream.JetStream
	outcome func(error) error
}

func (p publisher) PublishMsg(
	ctx context.Context, m *nats.Msg, opts ...jetstream.PublishOpt,
) (*jetstream.PubAck, error) {
	ack, err := p.JetStream.PublishMsg(ctx, m, opts...)
	return ack, p.outcome(err)
}

// creator shows the outcome of each Create to a function.
type creator struct {
	jetstream.KeyValue
	outcome func(error)
}

func (c creator) Create(ctx context.Context, key string, v []byte, opts ...jetstream.KVCreateOpt) (uint64, error) {
	seq, err := c.KeyValue.Create(ctx, key, v, opts...)
	c.outcome(err)
	return seq, err
}

// While a write waits for its quorum, the server rejects a second one with a conflict. That is not the outcome.
func TestWritesInFlightAreWaitedFor(t *testing.T) {
	t.Parallel()
	p := newPair(t)
	t.Run("a call", func(t *testing.T) {
		q, conflict := p.pause(t, "rb_async_z", 10158)
		q.js = publisher{q.js, func(err error) error { conflict(err); return err }}
		if _, err := q.js.PublishAsync(q.subject(lane("t"), "t", "i1"), nil, jetstream.WithMsgID("i1")); err != nil {
			t.Fatal(err)
		}
		q.usage.at = time.Now().Add(time.Hour) // a recount would wait for the paused replica
		if err := q.Accept(t.Context(), call("i1")); err != nil {
			t.Fatalf("the call is rejected, but will run: %v", err)
		}
		if info, err := q.stream.Info(t.Context()); err != nil || info.State.Msgs != 1 {
			t.Errorf("want one call in the queue: %+v, %v", info, err)
		}
	})
	t.Run("a record", func(t *testing.T) {
		q, conflict := p.pause(t, "KV_rb_records_z", 10164)
		q.records = creator{q.records, conflict}
		first, err := wire.Encode(&wire.Response{ID: "i1", Code: api.CodeCanceled})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := q.js.PublishAsync("$KV.rb_records_z."+recordKey("t", "i1"), first); err != nil {
			t.Fatal(err)
		}
		if written, err := q.createRecord(t.Context(), "t", "i1", &wire.Response{ID: "i1"}); written || err != nil {
			t.Fatalf("written %v, %v: want the first record to win", written, err)
		}
		if r, err := q.record(t.Context(), "t", "i1"); r.Response == nil || r.Response.Code != api.CodeCanceled {
			t.Errorf("the call would leave the queue before it has a record: %+v, %v", r, err)
		}
	})
}

// uncommitted replies to the first publishes as NATS 2.10 does if it knows their message ID, but has stored nothing.
type uncommitted struct {
	jetstream.JetStream
	times int
}

func (u *uncommitted) PublishMsg(
	ctx context.Context, m *nats.Msg, opts ...jetstream.PublishOpt,
) (*jetstream.PubAck, error) {
	if u.times--; u.times >= 0 {
		return &jetstream.PubAck{Duplicate: true}, nil
	}
	return u.JetStream.PublishMsg(ctx, m, opts...)
}

func TestDuplicateWithoutASequenceIsNotAccepted(t *testing.T) {
	t.Parallel()
	b := newBed(t, nil)
	js := &uncommitted{b.q.js, 2}
	b.q.js = js
	b.accept("i1")
	if _, pending, err := b.q.Result(b.ctx, "t", "i1"); !pending {
		t.Errorf("an accepted call is not in the queue: %v", err)
	}
	js.times = math.MaxInt
	ctx, cancel := context.WithTimeout(b.ctx, 3*retryInterval)
	defer cancel()
	if err := b.q.Accept(ctx, call("i2")); !errors.Is(err, api.ErrUnavailable) {
		t.Errorf("a call that is never committed: %v", err)
	}
}

// The leader of the stream stores a call and fails before its reply. An election follows.
func TestAcceptOutlastsAnElection(t *testing.T) {
	t.Parallel()
	b := newBed(t, nil)
	errs := append([]error{context.DeadlineExceeded}, slices.Repeat([]error{jetstream.ErrNoStreamResponse}, 4)...)
	b.q.js = publisher{b.q.js, func(err error) error {
		if len(errs) > 0 {
			err, errs = errs[0], errs[1:]
		}
		return err
	}}
	b.accept("i1")
	if info, err := b.q.stream.Info(b.ctx); err != nil || info.State.Msgs != 1 {
		t.Errorf("want one call in the queue: %+v, %v", info, err)
	}
}
