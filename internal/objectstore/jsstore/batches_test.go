package jsstore_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"sync/atomic"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/rubato-faas/rubato/internal/base/pace"
	"github.com/rubato-faas/rubato/internal/objectstore/jsstore"
	"github.com/rubato-faas/rubato/internal/objectstore/storetest"
	"github.com/rubato-faas/rubato/internal/testkit/natstest"
)

// singleWrites counts the writes that wait for their own round trip.
type singleWrites struct {
	jetstream.JetStream
	count atomic.Int64
}

func (s *singleWrites) PublishMsg(
	ctx context.Context, m *nats.Msg, o ...jetstream.PublishOpt,
) (*jetstream.PubAck, error) {
	s.count.Add(1)
	return s.JetStream.PublishMsg(ctx, m, o...)
}

func TestUploadsOverALinkGoInBatches(t *testing.T) {
	js := &singleWrites{JetStream: natstest.JetStream(t)}
	s := open(t, js, func(c *jsstore.Config) { c.Link, c.ChunkBytes = new(pace.Window), 1<<10 })
	for _, size := range []int{0, 1, 2 << 10, 200<<10 + 1} {
		js.count.Store(0)
		key, want := fmt.Sprint("k", size), storetest.Bytes(1, size)
		if _, err := s.Create(t.Context(), key, bytes.NewReader(want)); err != nil {
			t.Fatal(err)
		}
		body, _, err := s.Get(t.Context(), key)
		if err != nil {
			t.Fatal(err)
		}
		got, err := io.ReadAll(body)
		if err != nil || !bytes.Equal(got, want) || js.count.Load() > 3 {
			t.Errorf("read %d of %d bytes (%v), after %d single writes", len(got), size, err, js.count.Load())
		}
	}
}
