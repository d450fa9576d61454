package jsstore

import (
	"context"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// MetaSubject is where a key's record lies.
func MetaSubject(s *Store, key string) string { return s.metaSubject(key) }

// Wrap gives an error its kind.
var Wrap = wrap

// SetOpTimeout replaces Config.OpTimeout, and returns the previous one.
func (s *Store) SetOpTimeout(d time.Duration) (previous time.Duration) {
	previous, s.cfg.OpTimeout = s.cfg.OpTimeout, d
	return previous
}

// TimeOutPurges makes the next n purges fail as if the server had not replied.
func (s *Store) TimeOutPurges(n int) { s.stream = &slowPurges{s.stream, n} }

type slowPurges struct {
	jetstream.Stream
	left int
}

func (s *slowPurges) Purge(ctx context.Context, what ...jetstream.StreamPurgeOpt) error {
	if s.left == 0 {
		return s.Stream.Purge(ctx, what...)
	}
	s.left--
	return context.DeadlineExceeded
}
