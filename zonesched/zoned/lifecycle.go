package zoned

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/rubato-faas/rubato/zonesched/takeover"
)

// lifecycle tells how far a scheduler has started or shut down. It implements session.Lifecycle.
type lifecycle struct {
	started  atomic.Bool // the election has reported a leader, or that there is none
	leaving  atomic.Bool // the scheduler is about to shut down, and still accepts calls
	draining atomic.Bool // it accepts no new calls

	mu       sync.Mutex                // guards changes of leaving and promised
	promised atomic.Pointer[time.Time] // when it has promised to take over
}

func (l *lifecycle) Serving() bool { return l.started.Load() && !l.draining.Load() }

func (l *lifecycle) Closing() bool { return l.draining.Load() && !l.hasPromised() }

// promise keeps the scheduler from exiting before it has taken over. It fails if the scheduler is leaving already.
func (l *lifecycle) promise() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.leaving.Load() {
		return false
	}
	l.promised.Store(new(time.Now()))
	return true
}

// leave rules out further promises. One that was made still holds.
func (l *lifecycle) leave() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.leaving.Store(true)
}

// hasPromised reports whether the scheduler has just promised to take over.
func (l *lifecycle) hasPromised() bool {
	at := l.promised.Load()
	return at != nil && time.Since(*at) < takeover.OfferTTL
}
