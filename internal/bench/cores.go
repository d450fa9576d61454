package bench

import (
	"bytes"
	"context"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/examples/functions/standin"
	"github.com/rubato-faas/rubato/internal/sandbox"
)

// Shared is an emulated resource whose users all slow down equally if demand exceeds its capacity: processor sharing.
type Shared struct {
	Capacity float64 // 0 means no limit

	mu            sync.Mutex
	demand, share float64
	changed       chan struct{} // closed when share changes
}

// addDemand adds to the demand. It returns the share of its demand that each user gets until the channel is closed.
func (s *Shared) addDemand(more float64) (float64, <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	share := 1.0
	if s.demand += more; s.Capacity > 0 && s.demand > s.Capacity {
		share = s.Capacity / s.demand
	}
	if share != s.share {
		if s.changed != nil {
			close(s.changed)
		}
		s.share, s.changed = share, make(chan struct{})
	}
	return share, s.changed
}

// Use waits for work that takes left if s meets its whole demand, wants. It returns the overshoot of its timers.
func (s *Shared) Use(ctx context.Context, wants float64, left time.Duration) (late time.Duration, _ error) {
	share, changed := s.addDemand(wants)
	defer s.addDemand(-wants)
	for from := time.Now(); left > 0; share, changed = s.addDemand(0) {
		select {
		case <-time.After(time.Duration(float64(left)/share) + 1):
		case <-changed:
		case <-ctx.Done():
			return 0, sandbox.StopError(ctx)
		}
		now := time.Now()
		left, from = left-time.Duration(share*float64(now.Sub(from))), now
	}
	return -left, nil
}

// computingSandbox is a stand-in application that does the work of its calls on its node's emulated cores.
type computingSandbox struct {
	sandbox.Sandbox
	cores *Shared
}

func (s *computingSandbox) Invoke(ctx context.Context, c *sandbox.Call) (*sandbox.Result, error) {
	key := []byte(`"` + strings.ToLower(standin.WorkHeader) + `":"`)
	before, rest, _ := bytes.Cut(c.Payload, key)
	value, after, _ := bytes.Cut(rest, []byte(`"`))
	ms, err := strconv.ParseFloat(string(value), 64)
	if err != nil {
		return nil, err
	}
	if _, err := s.cores.Use(ctx, 1, time.Duration(ms*float64(time.Millisecond))); err != nil {
		return nil, err
	}
	done := *c
	done.Payload = slices.Concat(before, key, []byte(`0"`), after) // so that the application does not wait again
	return s.Sandbox.Invoke(ctx, &done)
}
