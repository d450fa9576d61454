// Package natsbroker is the broker.Driver for a user's NATS JetStream server, never the cluster's own. Topics are
// subjects of one stream, and offsets are its sequences.
//
// The position is the acknowledgement floor of a durable pull consumer, named CLIENTID@RANDOM. Each Open creates a new
// one at the position of its predecessor, and then deletes that. So what was not committed comes first and in order,
// which redelivery does not guarantee, and a replaced Consumer can neither pull nor acknowledge. A work queue allows
// only one consumer per subject, but holds exactly what was not committed: there, the predecessor is deleted first.
//
// A Consumer repairs nothing, and never reconnects. When the connection or a message is lost, Fetch fails, and the
// caller opens another.
package natsbroker

import (
	"context"
	"time"

	"github.com/rubato-faas/rubato/internal/broker"
)

// Driver has no state. Its zero value is ready, and safe for concurrent use.
type Driver struct {
	// Tests set these to replace the constants of the same names.
	pollInterval, keepAliveInterval time.Duration
}

var _ broker.Driver = Driver{}

// Check also verifies the permissions, and that the stream accepts the source's consumer.
func (Driver) Check(ctx context.Context, s *broker.Subscription) error {
	c, err := connect(ctx, &s.Endpoint)
	if err != nil {
		return err
	}
	defer c.close()
	return c.do(ctx, func(ctx context.Context) error {
		_, err := inspect(ctx, c, s)
		return err
	})
}

// Open starts a work queue at its first message, whatever s.Earliest says.
func (d Driver) Open(ctx context.Context, s *broker.Subscription) (broker.Consumer, error) {
	c, err := connect(ctx, &s.Endpoint)
	if err != nil {
		return nil, err
	}
	var opened *consumer
	err = c.do(ctx, func(ctx context.Context) error {
		st, err := inspect(ctx, c, s)
		if err != nil {
			return err
		}
		durable, err := st.takeOver(ctx)
		if err != nil {
			return err
		}
		opened, err = d.consume(c, st, durable)
		return err
	})
	if err != nil {
		c.close()
		return nil, err
	}
	return opened, nil
}

// Delete deletes the source's consumers from the streams that have its topics now. Those in others expire.
func (Driver) Delete(ctx context.Context, s *broker.Subscription) error {
	c, err := connect(ctx, &s.Endpoint)
	if err != nil {
		return err
	}
	defer c.close()
	return c.do(ctx, func(ctx context.Context) error {
		for _, topic := range s.Topics {
			names, err := streamsOf(ctx, c, topic)
			if err != nil {
				return err
			}
			for _, name := range names {
				st, err := readStream(ctx, c, s, name)
				if err != nil {
					return err
				}
				if err := st.deleteConsumers(ctx, st.own); err != nil {
					return err
				}
			}
		}
		return nil
	})
}
