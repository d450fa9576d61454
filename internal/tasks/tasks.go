// Package tasks has the concurrency helpers of daemons: a group of goroutines with a common lifetime, and waits that a
// context interrupts. Cores do not use it. Everything here is safe for concurrent use.
package tasks

import (
	"context"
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
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// Every calls f at each interval until ctx is done.
func Every(ctx context.Context, interval time.Duration, f func()) {
	t := time.NewTicker(interval)
	defer t.Stop()
	for {
		select {
		case <-t.C:
			f()
		case <-ctx.Done():
			return
		}
	}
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
