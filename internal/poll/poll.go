// Package poll has waits that end with their context, mostly for polling and retry loops. It is not for cores, which
// have no clock.
package poll

import (
	"context"
	"iter"
	"time"
)

// Every yields at once and then after each interval, until ctx is done. Like a time.Ticker, it drops the ticks that a
// slow loop body misses.
func Every(ctx context.Context, interval time.Duration) iter.Seq[time.Time] {
	return func(yield func(time.Time) bool) {
		ticker := time.NewTicker(interval)
		defer ticker.Stop()
		for now := time.Now(); yield(now); {
			select {
			case now = <-ticker.C:
			case <-ctx.Done():
				return
			}
		}
	}
}

// Sleep waits for d. It returns false if ctx is done first.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// CancelOn returns a context that is also canceled when done is closed.
func CancelOn(ctx context.Context, done <-chan struct{}) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		select {
		case <-done:
			cancel()
		case <-ctx.Done():
		}
	}()
	return ctx, cancel
}
