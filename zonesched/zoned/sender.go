package zoned

import (
	"context"
	"sync/atomic"

	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/messaging"
)

// offloadShare is the loop's busy share from which the sender works on its own goroutine.
const offloadShare = 0.1

// sender encodes and publishes the loop's messages to nodes and callers, in order. That is over a quarter of the work
// for a call, and need not hold up the next decision. A quiet loop does it itself, which saves a goroutine switch.
//
// The order matters: a cancellation must follow its dispatch, and a node may get the acknowledgement of a completion
// only after the response has been published. If the queue is full, the loop waits, as it would for the bus.
type sender struct {
	queue   *tasks.Mailbox[outgoing]
	offload atomic.Bool
}

// outgoing is a function, or else a message.
type outgoing struct {
	do      func()
	subject string
	message any
}

func newSender(conn *messaging.Conn) *sender {
	s := &sender{}
	s.queue = tasks.NewMailbox(context.Background(), mailboxSize, func(o *outgoing) {
		if o.do != nil {
			o.do()
		} else {
			conn.Send(o.subject, o.message)
		}
	})
	return s
}

// start starts the sender's goroutine. stop sends what is queued, and waits for it.
func (s *sender) start() (stop func()) {
	s.queue.Drain()
	go func() {
		for {
			select {
			case <-s.queue.Ready():
				s.queue.Drain()
			case <-s.queue.Done():
				return
			}
		}
	}()
	return func() {
		s.queue.Send(outgoing{do: s.queue.Close})
		<-s.queue.Done()
	}
}

// Send is messaging.Conn.Send.
func (s *sender) Send(subject string, message any) {
	s.enqueue(outgoing{subject: subject, message: message})
}

func (s *sender) enqueue(o outgoing) {
	if s.offload.Load() {
		s.queue.Send(o)
	} else {
		s.queue.Run(o)
	}
}
