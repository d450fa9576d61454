package tasks

import (
	"context"
	"sync"
	"sync/atomic"
)

// maxIdleWorkers is how many goroutines of a Workers wait for a further function. Others exit.
const maxIdleWorkers = 16

// Workers runs functions concurrently, in goroutines that have run others before: a new one would grow its stack again.
type Workers struct {
	ctx   context.Context
	group *sync.WaitGroup
	work  chan func()
	idle  atomic.Int32
}

// NewWorkers returns workers that belong to group. Idle ones exit when ctx is done.
func NewWorkers(ctx context.Context, group *sync.WaitGroup) *Workers {
	return &Workers{ctx: ctx, group: group, work: make(chan func())}
}

// Go runs f without waiting for a worker.
func (w *Workers) Go(f func()) {
	select {
	case w.work <- f:
	default:
		w.start(f)
	}
}

func (w *Workers) start(f func()) {
	w.group.Go(func() {
		for ; f != nil; f = w.next() {
			f()
		}
	})
}

// next returns nil if the worker is not needed.
func (w *Workers) next() (f func()) {
	defer w.idle.Add(-1)
	if w.idle.Add(1) <= maxIdleWorkers {
		select {
		case f = <-w.work:
		case <-w.ctx.Done():
		}
	}
	return f
}
