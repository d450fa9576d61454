// Package spool stores the messages of MQTT sources in the zone's JetStream until they are handled. It gives them what
// MQTT lacks: offsets, and a position that is committed independently of the broker's acknowledgements.
//
// A zone has one stream, and each source a Log in it: a chain of records on one subject, each written on condition that
// its predecessor is still the last. So a write can be retried, and a replaced writer cannot append. The last record is
// never deleted, and has the state of the log. docs/internals/protocol.md describes the format.
package spool

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/fair"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/broker"
)

// Config is that of a zone's spool.
type Config struct {
	Zone     string `koanf:"-"`
	Replicas int    `koanf:"-"`
	// MaxBytes is the stream's limit, which JetStream reserves from the first MQTT source on. A tenant may have
	// fair.Times times what is free. Beyond that, its messages are not acknowledged.
	MaxBytes int64 `koanf:"max_bytes" doc:"maximum size of spooled MQTT messages (per tenant: 7 times what is free)"`
	// MaxSourceBytes is the same for one source. One batch may exceed it, so that each message fits.
	MaxSourceBytes int64 `koanf:"max_source_bytes" doc:"maximum size of one source's; the broker must queue the rest"`
}

// DefaultConfig is for a single server.
func DefaultConfig() Config { return Config{Replicas: 1, MaxBytes: 1 << 30, MaxSourceBytes: 256 << 20} }

// minBytes is the smallest MaxBytes. The largest message must fit into a tenant's share.
const minBytes = 2 * broker.MaxValueBytes

// Validate reports all errors in the settings.
func (c *Config) Validate() error {
	v := api.Validator{Prefix: "spool: "}
	v.Require(c.MaxBytes >= minBytes, "max_bytes: want at least %d (%d MiB)", minBytes, minBytes>>20)
	v.Require(c.MaxSourceBytes > 0, "max_source_bytes: want more than 0")
	return v.Err()
}

// StreamName returns the name of a zone's stream.
func StreamName(zone string) string { return "rb_spool_" + zone }

// Store is a zone's spool. It is safe for concurrent use. Its errors are api.ErrInvalid if the NATS user lacks a
// permission, and otherwise api.ErrUnavailable.
type Store struct {
	cfg        Config
	js         jetstream.JetStream
	checkSpace func() error
	log        *slog.Logger

	mu       sync.Mutex       // is taken after Log.mu
	all      int64            // bytes of the open logs
	byTenant map[string]int64 // likewise
}

// New sends no request: the stream is created at first use. While checkSpace fails, the spool counts as full.
func New(js jetstream.JetStream, cfg Config, checkSpace func() error, log *slog.Logger) *Store {
	return &Store{cfg: cfg, js: js, checkSpace: checkSpace, log: log, byTenant: map[string]int64{}}
}

func (s *Store) root() string { return "rb.s." + s.cfg.Zone + "." }

// prefix begins the subjects of a source.
func (s *Store) prefix(tenant, id string) string { return s.root() + tenant + "." + id + "." }

// The last tokens of a source's subjects.
const (
	recordsToken = "log"
	filtersToken = "filters"
	probeToken   = "probe" // nothing is stored there
)

// Check creates the stream if it is missing, and tries each kind of request.
func (s *Store) Check(ctx context.Context) error {
	return s.do(ctx, func(ctx context.Context) error {
		stream, err := s.create(ctx)
		if err != nil {
			return err
		}
		probe := s.prefix("_", "_") + probeToken
		_, err = s.js.PublishMsg(ctx, &nats.Msg{Subject: probe}, jetstream.WithExpectLastSequencePerSubject(math.MaxInt64))
		if err != nil && codeOf(err) == 0 {
			return err
		}
		if _, err := last(ctx, stream, probe); err != nil {
			return err
		}
		return stream.Purge(ctx, jetstream.WithPurgeSubject(probe))
	})
}

// Delete removes all that a source has in the spool.
func (s *Store) Delete(ctx context.Context, tenant, id string) error {
	return s.ifExists(ctx, func(ctx context.Context, stream jetstream.Stream) error {
		return stream.Purge(ctx, jetstream.WithPurgeSubject(s.prefix(tenant, id)+"*"))
	})
}

// Sweep implements broker.Spooler. Without a stream, it sends one request, which schedulers have always been allowed.
func (s *Store) Sweep(ctx context.Context, exists func(tenant, id string) bool) error {
	return s.ifExists(ctx, func(ctx context.Context, stream jetstream.Stream) error {
		info, err := stream.Info(ctx, jetstream.WithSubjectFilter(s.root()+"*.*.*"))
		if err != nil {
			return err
		}
		for _, subject := range slices.Sorted(maps.Keys(info.State.Subjects)) {
			if tokens := strings.Split(strings.TrimPrefix(subject, s.root()), "."); !exists(tokens[0], tokens[1]) {
				if err := stream.Purge(ctx, jetstream.WithPurgeSubject(subject)); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

func (s *Store) ifExists(ctx context.Context, f func(context.Context, jetstream.Stream) error) error {
	return s.do(ctx, func(ctx context.Context) error {
		stream, err := s.js.Stream(ctx, StreamName(s.cfg.Zone))
		if errors.Is(err, jetstream.ErrStreamNotFound) {
			return nil
		} else if err != nil {
			return err
		}
		return f(ctx, stream)
	})
}

// create returns the stream, which it creates or adapts to the settings. It has no direct access: replicas can lag, and
// all zones may read such streams.
func (s *Store) create(ctx context.Context) (jetstream.Stream, error) {
	name := StreamName(s.cfg.Zone)
	stream, err := s.js.Stream(ctx, name)
	if errors.Is(err, jetstream.ErrStreamNotFound) {
		stream, err = s.js.CreateStream(ctx, jetstream.StreamConfig{
			Name: name, Subjects: []string{s.root() + "*.*.*"}, Storage: jetstream.FileStorage,
			Replicas: s.cfg.Replicas, MaxBytes: s.cfg.MaxBytes, Discard: jetstream.DiscardNew,
		})
		if code := codeOf(err); code == codeNoStorage || code == codeNoPeers {
			err = fmt.Errorf("NATS cannot reserve %d MiB for it: an operator must lower spool.max_bytes, or give the "+
				"servers more storage: %w", s.cfg.MaxBytes>>20, err)
		}
		return stream, err
	} else if err != nil {
		return nil, err
	}
	info := stream.CachedInfo()
	want := info.Config
	want.Replicas = s.cfg.Replicas
	if int64(info.State.Bytes) < s.cfg.MaxBytes/2 || s.cfg.MaxBytes > want.MaxBytes {
		want.MaxBytes = s.cfg.MaxBytes // a limit below the contents would delete messages
	}
	if want.Replicas != info.Config.Replicas || want.MaxBytes != info.Config.MaxBytes {
		if _, err := s.js.UpdateStream(ctx, want); err != nil {
			s.log.Warn("the spool keeps its previous size and replicas", "stream", name, "err", err)
		}
	}
	return stream, nil
}

// account adds to the bytes of a tenant.
func (s *Store) account(tenant string, bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all += bytes
	if s.byTenant[tenant] += bytes; s.byTenant[tenant] == 0 {
		delete(s.byTenant, tenant)
	}
}

// overShare reports whether further bytes exceed a tenant's share. What stays free is for the records of positions, and
// for those that are not purged yet.
func (s *Store) overShare(tenant string, bytes int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return fair.Over(s.byTenant[tenant]+bytes, s.all+bytes, s.cfg.MaxBytes)
}

// denialInterval is how often do looks for a permission violation.
const denialInterval = 50 * time.Millisecond

// do calls f until JetStream replies. NATS does not reply to a request that lacks a permission, but reports it to the
// connection. Then do returns at once.
func (s *Store) do(ctx context.Context, f func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	earlier := s.js.Conn().LastError()
	defer tasks.Background(ctx, func(ctx context.Context) {
		tasks.Every(ctx, denialInterval, func() {
			if err := s.js.Conn().LastError(); !errors.Is(err, earlier) && s.isDenial(err) {
				cancel(nats.ErrPermissionViolation)
			}
		})
	})()
	for timeout := attemptTimeout; ; timeout += attemptTimeout {
		attempt, stop := context.WithTimeout(ctx, timeout)
		err := f(attempt)
		stop()
		switch {
		case err == nil:
			return nil
		case transient(err) && tasks.Sleep(ctx, retryInterval):
		case errors.Is(context.Cause(ctx), nats.ErrPermissionViolation):
			return fmt.Errorf("%w: MQTT sources need a spool, and the NATS user of zone %s lacks the permissions for it. "+
				"An operator must run \"rubato init renew\", copy the files and restart the schedulers; or, in nats.conf, let "+
				"that user publish to %s>, $JS.API.STREAM.*.%s and $JS.API.STREAM.MSG.GET.%[4]s, and reload NATS",
				api.ErrInvalid, s.cfg.Zone, s.root(), StreamName(s.cfg.Zone))
		default:
			return s.unavailable(err)
		}
	}
}

func (s *Store) isDenial(err error) bool {
	return errors.Is(err, nats.ErrPermissionViolation) &&
		(strings.Contains(err.Error(), s.root()) || strings.Contains(err.Error(), StreamName(s.cfg.Zone)))
}

func (s *Store) unavailable(err error) error {
	return fmt.Errorf("%w: the spool of zone %s: %w", api.ErrUnavailable, s.cfg.Zone, err)
}
