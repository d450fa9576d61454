package daemons

import (
	"context"
	"log/slog"
	"sync"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/rubato-faas/rubato/internal/objectstore/memstore"
	"github.com/rubato-faas/rubato/internal/testkit/natstest"
	"github.com/rubato-faas/rubato/zonesched/asyncq"
)

// lateLookups finds no stream until it has tried to create that stream. A scheduler sees the same if another one
// creates each stream right after its lookup.
type lateLookups struct {
	jetstream.JetStream
	tried sync.Map
}

func (l *lateLookups) Stream(ctx context.Context, name string) (jetstream.Stream, error) {
	if _, tried := l.tried.Load(name); !tried {
		return nil, jetstream.ErrStreamNotFound
	}
	return l.JetStream.Stream(ctx, name)
}

func (l *lateLookups) CreateOrUpdateStream(ctx context.Context, cfg jetstream.StreamConfig) (jetstream.Stream, error) {
	l.tried.Store(cfg.Name, true)
	return l.CreateStream(ctx, cfg)
}

func TestSecondSchedulerOpensAQueueThatFillsNATS(t *testing.T) {
	t.Parallel()
	cfg := asyncq.DefaultConfig()
	cfg.MaxBytes = 1 << 20
	cfg.MaxRecordBytes = 1 << 20
	js := natstest.JetStream(t, func(o *server.Options) { o.JetStreamMaxStore = cfg.MaxBytes + cfg.MaxRecordBytes })
	log := slog.New(slog.DiscardHandler)
	open := func(js jetstream.JetStream, zone string) error {
		cfg.Zone = zone
		return openWithRetry(t.Context(), log, "the queue", func(ctx context.Context) error {
			_, err := asyncq.Open(ctx, js, memstore.New(1<<20), cfg, log)
			return err
		})
	}
	if err := open(js, "a"); err != nil {
		t.Fatal(err)
	}
	if err := open(&lateLookups{JetStream: js}, "a"); err != nil {
		t.Errorf("the zone's second scheduler: %v", err)
	}
	if err := open(js, "b"); !isOutOfStorage(err) {
		t.Errorf("a zone that does not fit: got %v, want the error of NATS", err)
	}
}
