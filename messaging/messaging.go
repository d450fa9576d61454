// Package messaging defines the bus between schedulers, nodes and coordinators: publish, subscribe, and request-reply.
// natsbus implements it with NATS, and membus in memory; messagingtest has the tests that both must pass. Conn adds the
// encoding that daemons use. The package has no durable queues.
//
// A message is delivered at most once. Messages of one sender on one subject keep their order. What must not be
// lost is acknowledged by the receiver, see docs/internals/protocol.md.
package messaging

import (
	"context"
	"errors"
)

// ErrNoResponders means that nobody subscribes to the subject, so the request was not delivered.
var ErrNoResponders = errors.New("no responders")

// ErrClosed means that the bus was closed.
var ErrClosed = errors.New("bus closed")

// Msg is one message. Data belongs to the handler.
type Msg struct {
	Subject string
	// Reply is the subject for the reply. It is empty if the sender wants none.
	Reply string
	Data  []byte
	// Value is what a LocalBus delivers in place of Data. It is shared: copy it before you change it.
	Value any
}

// LocalBus is a Bus that can deliver messages within this process, without encoding them.
type LocalBus interface {
	// PublishLocal returns false if nobody in this process subscribes to subject. Then publish the message. v is a
	// pointer to a message that no longer changes. The handlers may run before it returns.
	PublishLocal(subject string, v any) bool
}

// Handler receives the messages of one subscription, in order and one at a time. It must be fast: when its buffer is
// full, further messages are dropped.
type Handler func(*Msg)

// Bus is a connection to the bus. It is safe for concurrent use.
type Bus interface {
	// Publish sends data to every subscriber of subject. A nil error only means that the bus has taken the message.
	Publish(subject string, data []byte) error
	// Send is like Publish, but notifies the sender if nobody subscribes to subject: then an empty message arrives on
	// the subject back, to which the sender must subscribe.
	Send(subject, back string, data []byte) error
	// Request publishes data and waits for one reply. If nobody subscribes, it fails at once with ErrNoResponders.
	// Replies reach their requests in order of arrival, but not in order with the messages of subscriptions.
	Request(ctx context.Context, subject string, data []byte) ([]byte, error)
	// Subscribe calls h for each message whose subject matches pattern ("*" is one token, ">" is the rest). In a group
	// of subscriptions, each message goes to only one of them.
	Subscribe(pattern, group string, h Handler) (Subscription, error)
	// Flush returns when the bus has taken all messages that were published before.
	Flush(ctx context.Context) error
	// Close stops all subscriptions and waits for running handlers.
	Close() error
}

// Subscription is returned by Subscribe.
type Subscription interface {
	// Stop cancels the subscription. It does not wait for a running handler.
	Stop() error
}
