package jsstore_test

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/objectstore/jsstore"
	"github.com/rubato-faas/rubato/internal/objectstore/storetest"
	"github.com/rubato-faas/rubato/internal/testkit/natstest"
)

// between opens a store whose requests pass through a function, and the answers to each request through another one.
// That one returns whether an answer arrives.
func between(
	t *testing.T, nc *nats.Conn, pass func(request *nats.Msg) (arrives func(answer *nats.Msg) bool),
) *jsstore.Store {
	t.Helper()
	_, err := nc.Subscribe("between.>", func(m *nats.Msg) {
		to, arrives := m.Reply, pass(m)
		m.Subject, m.Reply = "$JS.API"+strings.TrimPrefix(m.Subject, "between"), nc.NewInbox()
		if _, err := nc.Subscribe(m.Reply, func(a *nats.Msg) {
			if a.Subject = to; arrives(a) {
				_ = nc.PublishMsg(a)
			}
		}); err != nil {
			t.Error(err)
		}
		_ = nc.PublishMsg(m)
	})
	if err != nil {
		t.Fatal(err)
	}
	js, err := jetstream.NewWithAPIPrefix(nc, "between")
	if err != nil {
		t.Fatal(err)
	}
	return open(t, js, func(c *jsstore.Config) { c.ChunkBytes = 1 << 10 })
}

func TestReadersGetSeveralChunksAtOnce(t *testing.T) {
	t.Parallel()
	want := storetest.Bytes(1, 100<<10)
	all := func(*nats.Msg) bool { return true }
	lost := func(which int) func(*nats.Msg) func(*nats.Msg) bool {
		return func(m *nats.Msg) func(*nats.Msg) bool {
			n := 0
			return func(*nats.Msg) bool { n++; return n != which || !bytes.Contains(m.Data, []byte("batch")) }
		}
	}
	for _, c := range []struct {
		name     string
		requests int // at most
		answers  func(request *nats.Msg) (arrives func(*nats.Msg) bool)
	}{
		{"a server that can", 30, func(*nats.Msg) func(*nats.Msg) bool { return all }},
		{"a server before 2.11", 100, func(m *nats.Msg) func(*nats.Msg) bool {
			m.Data = bytes.Replace(m.Data, []byte(`"batch"`), []byte(`"unknown"`), 1)
			return all
		}},
		{"the first chunk of each answer is lost", 100, lost(1)},
		{"the third chunk of each answer is lost", 60, lost(3)},
	} {
		t.Run(c.name, func(t *testing.T) {
			var requests atomic.Int64
			s := between(t, dial(t, natstest.Start(t).ClientURL()).Conn(), func(m *nats.Msg) func(*nats.Msg) bool {
				if !strings.Contains(m.Subject, ".DIRECT.GET.") {
					return all
				}
				requests.Add(1)
				return c.answers(m)
			})
			if _, err := s.Put(t.Context(), "k", bytes.NewReader(want)); err != nil {
				t.Fatal(err)
			}
			r, _, err := s.Get(t.Context(), "k")
			if err != nil {
				t.Fatal(err)
			}
			defer r.Close()
			if got, err := io.ReadAll(r); err != nil || !bytes.Equal(got, want) {
				t.Errorf("read %d bytes, %v", len(got), err)
			}
			if n := requests.Load(); n == 0 || n > int64(c.requests) {
				t.Errorf("100 chunks took %d requests, want at most %d", n, c.requests)
			}
		})
	}
}

func TestReadAvoidsASilentReplica(t *testing.T) {
	t.Parallel()
	var ignored atomic.Int64
	s := between(t, dial(t, natstest.Start(t).ClientURL()).Conn(), func(m *nats.Msg) func(*nats.Msg) bool {
		direct := strings.Contains(m.Subject, ".DIRECT.GET.")
		if direct {
			ignored.Add(1)
		}
		return func(*nats.Msg) bool { return !direct }
	})
	want := storetest.Bytes(1, 10<<10)
	if _, err := s.Put(t.Context(), "k", bytes.NewReader(want)); err != nil {
		t.Fatal(err)
	}
	s.SetOpTimeout(time.Second)
	r, _, err := s.Get(t.Context(), "k")
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if got, err := io.ReadAll(r); err != nil || !bytes.Equal(got, want) {
		t.Errorf("read %d of %d bytes, %v", len(got), len(want), err)
	}
	if n := ignored.Load(); n != 1 {
		t.Errorf("the silent replica got %d requests, want 1", n)
	}
}

func TestReadResumesAfterATimeout(t *testing.T) {
	t.Parallel()
	var cut atomic.Bool
	s := between(t, dial(t, natstest.Start(t).ClientURL()).Conn(), func(*nats.Msg) func(*nats.Msg) bool {
		return func(*nats.Msg) bool { return !cut.Load() }
	})
	want := storetest.Bytes(1, 100<<10)
	if _, err := s.Put(t.Context(), "k", bytes.NewReader(want)); err != nil {
		t.Fatal(err)
	}
	r, _, err := s.Get(t.Context(), "k")
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	var got bytes.Buffer
	if _, err := io.CopyN(&got, r, 10_000); err != nil {
		t.Fatal(err)
	}
	cut.Store(true)
	timeout := s.SetOpTimeout(10 * time.Millisecond)
	if _, err := io.Copy(&got, r); !errors.Is(err, api.ErrDeadline) {
		t.Fatalf("without a link: %v", err)
	}
	cut.Store(false)
	s.SetOpTimeout(timeout)
	if _, err := io.Copy(&got, r); err != nil || !bytes.Equal(got.Bytes(), want) {
		t.Errorf("read %d of %d bytes, %v", got.Len(), len(want), err)
	}
}
