package process

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// minAbandoned is how many requests in a row must be abandoned before one is kept open.
	minAbandoned = 3
	// loadTimeouts is for how many run timeouts a server may be silent before its first response, instead of one. Its
	// first request may load a model, which a replacement would have to begin again.
	loadTimeouts = 10
)

// silence finds a hung web server whose callers leave before the run timeout. Abandoned long polls look the same, so
// only a probe decides: a request that stays open without its caller. A probe can be a long poll too. A single server
// would lose its state for that, so only a request of a fast route probes it. It is safe for concurrent use.
type silence struct {
	hung   atomic.Bool // a probe has timed out
	spared atomic.Bool // since the last progress, a probe was due but its route was not fast
	probes sync.WaitGroup

	mu         sync.Mutex
	abandoned  int       // requests since the last progress
	since      time.Time // when the first of them was abandoned
	progressAt time.Time // zero before the first response
	routes     routes    // nil unless it is a single server
	closed     bool
	cancel     context.CancelFunc // of the open probe, or nil
}

// progress notes that the server has sent something, which cancels the probe.
func (s *silence) progress() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.abandoned = 0
	s.progressAt = time.Now()
	s.spared.Store(false)
	if s.cancel != nil {
		s.cancel()
	}
}

// record notes how a request has returned.
func (s *silence) record(route uint64, began time.Time, completed bool) {
	if s.routes == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.routes.add(route, began, completed)
}

// abandon notes a request whose caller has left.
func (s *silence) abandon() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.abandoned == 0 {
		s.since = time.Now()
	}
	s.abandoned++
}

// beginProbe returns nil unless the next request is to be the probe. The context lasts as long as that request is
// needed. Pass it to endProbe when the request has returned.
func (s *silence) beginProbe(route uint64, runTimeout time.Duration) (probe context.Context) {
	s.mu.Lock()
	defer s.mu.Unlock()
	tolerated := runTimeout
	if s.progressAt.IsZero() {
		tolerated *= loadTimeouts
	}
	isSuspect := s.abandoned >= minAbandoned && time.Since(s.since) >= tolerated
	if !isSuspect || s.cancel != nil || s.closed {
		return nil
	}
	if s.routes != nil && !s.routes.wasFast(route, s.progressAt) {
		s.spared.Store(true)
		return nil
	}
	s.probes.Add(1)
	probe, s.cancel = context.WithTimeout(context.Background(), runTimeout)
	return probe
}

func (s *silence) endProbe(probe context.Context) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if errors.Is(probe.Err(), context.DeadlineExceeded) {
		s.hung.Store(true)
	}
	s.cancel()
	s.cancel = nil
	s.probes.Done()
}

// close cancels the probe, and allows no more.
func (s *silence) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	if s.cancel != nil {
		s.cancel()
	}
}
