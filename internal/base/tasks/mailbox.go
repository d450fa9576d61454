package tasks

import (
	"context"
	"fmt"
	"runtime/debug"
	"sync"
)

// Mailbox gives messages to a handler, one at a time and in order, so the handler can own a core without a lock.
// An owner goroutine calls Drain whenever Ready has a value. Run saves the switch to that goroutine: if the handler is
// free, the sender calls it.
type Mailbox[T any] struct {
	ctx    context.Context
	limit  int
	handle func(*T)
	ready  chan struct{}
	done   chan struct{}

	mu      sync.Mutex
	queue   []T
	space   chan struct{} // nil unless a sender waits; closed when the queue is taken
	started bool          // Drain has been called
	busy    bool          // a goroutine owns the handler, and the fields below
	closed  bool

	batch  []T
	left   int  // messages of batch after the current one
	closes bool // the handler has called Close
}

// NewMailbox returns a mailbox whose senders wait while it has limit messages, until ctx is done. handle must not keep
// its argument.
func NewMailbox[T any](ctx context.Context, limit int, handle func(*T)) *Mailbox[T] {
	return &Mailbox[T]{ctx: ctx, limit: limit, handle: handle, ready: make(chan struct{}, 1), done: make(chan struct{})}
}

// Send queues a message. It returns false if the mailbox is closed, or if ctx is done while it is full.
func (b *Mailbox[T]) Send(m T) bool {
	b.mu.Lock()
	for len(b.queue) >= b.limit && !b.closed {
		if b.space == nil {
			b.space = make(chan struct{})
		}
		space := b.space
		if b.mu.Unlock(); !Await(b.ctx, space) {
			return false
		}
		b.mu.Lock()
	}
	defer b.mu.Unlock()
	return b.queueLocked(m)
}

// Post queues a message without waiting for space, so something else must limit such messages. It returns false if the
// mailbox is closed.
func (b *Mailbox[T]) Post(m T) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.queueLocked(m)
}

// Run handles a message on this goroutine if nothing is ahead of it, and otherwise queues it. It never waits for space,
// so handlers can call it, and something else must limit such messages. The caller must hold no lock that the handler
// takes. It returns false if the mailbox is closed.
func (b *Mailbox[T]) Run(m T) bool {
	b.mu.Lock()
	if b.busy || b.closed || !b.started || len(b.queue) > 0 {
		defer b.mu.Unlock()
		return b.queueLocked(m)
	}
	b.busy, b.batch = true, append(b.batch, m)
	b.mu.Unlock()
	b.handleBatch()
	return true
}

func (b *Mailbox[T]) queueLocked(m T) bool {
	if b.closed {
		return false
	}
	if b.queue = append(b.queue, m); !b.busy {
		Notify(b.ready)
	}
	return true
}

// Ready has a value when messages wait for Drain.
func (b *Mailbox[T]) Ready() <-chan struct{} { return b.ready }

// Drain handles the messages that wait now. Nothing is handled before its first call.
func (b *Mailbox[T]) Drain() {
	b.mu.Lock()
	if b.started = true; b.busy || b.closed { // whoever is busy makes it ready again
		b.mu.Unlock()
		return
	}
	b.busy, b.batch, b.queue = true, b.queue, b.batch
	b.wakeSendersLocked()
	b.mu.Unlock()
	b.handleBatch()
}

func (b *Mailbox[T]) wakeSendersLocked() {
	if b.space != nil {
		close(b.space)
		b.space = nil
	}
}

func (b *Mailbox[T]) handleBatch() {
	defer crashOnPanic()
	for i := 0; i < len(b.batch) && !b.closes; i++ {
		b.left = len(b.batch) - 1 - i
		b.handle(&b.batch[i])
	}
	clear(b.batch)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.batch, b.busy = b.batch[:0], false
	if b.closes {
		b.queue = nil
		b.wakeSendersLocked()
		close(b.done)
	} else if len(b.queue) > 0 {
		Notify(b.ready)
	}
}

// crashOnPanic keeps a sender, such as an HTTP server, from recovering a handler's panic: its state may be broken.
func crashOnPanic() {
	if v := recover(); v != nil {
		go panic(fmt.Sprintf("%v\n\n%s", v, debug.Stack()))
		select {}
	}
}

// Len returns how many messages wait. Only the handler may call it.
func (b *Mailbox[T]) Len() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.left + len(b.queue)
}

// Close drops the messages that wait, and rejects further ones. Only the handler may call it.
func (b *Mailbox[T]) Close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed, b.closes = true, true
}

// Done is closed when the handler has returned after Close. Its state then belongs to the owner.
func (b *Mailbox[T]) Done() <-chan struct{} { return b.done }
