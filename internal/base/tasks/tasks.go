// Package tasks has the concurrency helpers of daemons: a group of goroutines with a common lifetime, and waits that a
// context interrupts. Cores do not use it. Everything here is safe for concurrent use.
package tasks

import (
	"context"
	"iter"
	"sync"
	"time"
)

// Group owns the goroutines of a daemon.
type Group struct {
	// Ctx is canceled by Stop. Every goroutine must return soon after.
	Ctx  context.Context
	Stop context.CancelFunc

	mu      sync.Mutex
	waiting bool
	running sync.WaitGroup
}

// NewGroup returns a group that has not been stopped.
func NewGroup() *Group {
	g := &Group{}
	g.Ctx, g.Stop = context.WithCancel(context.Background())
	return g
}

// Go runs f in a goroutine. Unlike sync.WaitGroup.Go, it may be called during Close, as message handlers do. Close does
// not wait for such a goroutine, which finds Ctx canceled.
func (g *Group) Go(f func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.waiting {
		go f()
		return
	}
	g.running.Go(f)
}

// Close stops the group and waits for its goroutines.
func (g *Group) Close() {
	g.Stop()
	g.mu.Lock()
	g.waiting = true
	g.mu.Unlock()
	g.running.Wait()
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

// Every calls f after each interval until ctx is done.
func Every(ctx context.Context, interval time.Duration, f func()) {
	if Sleep(ctx, interval) {
		for range Poll(ctx, interval) {
			f()
		}
	}
}

// Poll yields at once and then after each interval, until ctx is done. Like a time.Ticker, it drops the ticks that a
// slow loop body misses.
func Poll(ctx context.Context, interval time.Duration) iter.Seq[time.Time] {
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

// Send sends v on ch. It returns false if ctx is done first.
func Send[T any](ctx context.Context, ch chan<- T, v T) bool {
	select {
	case ch <- v:
		return true
	case <-ctx.Done():
		return false
	}
}

// Await waits until ch is closed or has a value. It returns false if ctx is done first.
func Await(ctx context.Context, ch <-chan struct{}) bool {
	select {
	case <-ch:
		return true
	case <-ctx.Done():
		return false
	}
}

// Notify sends on ch unless its buffer is full, and reports whether it did.
func Notify(ch chan<- struct{}) bool {
	select {
	case ch <- struct{}{}:
		return true
	default:
		return false
	}
}

// Background runs f in a goroutine. stop cancels its context, and waits for it.
func Background(ctx context.Context, f func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { f(ctx) })
	return func() {
		cancel()
		running.Wait()
	}
}
