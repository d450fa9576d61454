package natsbroker

import (
	"cmp"
	"context"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

const (
	// pollInterval is how often a consumer reads its state from the server.
	pollInterval = time.Second
	// keepAliveInterval is how often a consumer shows activity, so that it does not expire. It is far below minExpiry.
	keepAliveInterval = time.Hour
	// pollTimeout is how long a poll waits before State reports an error. The consumer continues: the link may be slow.
	pollTimeout = 2 * time.Second
	// maxSuspectPolls is how many polls in a row may suggest a loss, which could also be a delay. Then Fetch fails.
	maxSuspectPolls = 4
)

// watch polls the server until the consumer fails.
func (c *consumer) watch(d Driver) {
	polls := time.NewTicker(cmp.Or(d.pollInterval, pollInterval))
	defer polls.Stop()
	keepAlives := time.NewTicker(cmp.Or(d.keepAliveInterval, keepAliveInterval))
	defer keepAlives.Stop()
	var detector lossDetector
	for {
		select {
		case <-polls.C:
			if err := c.poll(&detector); err != nil {
				c.fail(err)
			}
		case <-keepAlives.C:
			c.keepAlive()
		case <-c.usable.Done():
			return
		}
	}
}

// poll updates the state. It returns an error only if the consumer cannot continue.
func (c *consumer) poll(detector *lossDetector) error {
	c.mu.Lock()
	before := progress{received: c.received, committed: c.committed, pulling: c.requested > 0}
	c.mu.Unlock()
	ctx, cancel := context.WithTimeout(c.usable, pollTimeout)
	defer cancel()
	stream, streamErr := c.drops.stream.Info(ctx)
	info, err := c.durable.Info(ctx)
	if isDeleted(err) {
		return errDeleted
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pollErr = explain(err); c.pollErr != nil {
		return nil
	}
	c.total = info.Delivered.Consumer + info.NumPending
	if streamErr == nil && info.Delivered.Consumer <= c.received { // a message on its way is not lost
		c.drops.observe(&stream.State, info.NumPending > 0)
	}
	return detector.observe(before, info)
}

// keepAlive says that a message is in progress. A consumer that has none sends pull requests, which also count.
func (c *consumer) keepAlive() {
	c.mu.Lock()
	unacked := c.unacked
	c.mu.Unlock()
	if len(unacked) > 0 {
		_ = c.conn.nc.Publish(unacked[0].reply, []byte("+WPI")) // fails only if the connection does
	}
}

// progress is what a consumer knows before it polls. The numbers are those of consumer.
type progress struct {
	received, committed uint64
	pulling             bool
}

// lossDetector finds the losses that no later message reveals. A cluster can drop messages between its servers while
// the client stays connected.
type lossDetector struct {
	// received and floor are those of the previous poll.
	received, floor uint64
	// deliveries and acks count the consecutive polls that suggest such a loss.
	deliveries, acks int
}

func (l *lossDetector) observe(p progress, info *jetstream.ConsumerInfo) error {
	missing := info.Delivered.Consumer > p.received || p.pulling && info.NumWaiting == 0
	if l.deliveries++; !missing || p.received != l.received {
		l.deliveries = 0
	}
	floor := info.AckFloor.Stream
	if l.acks++; floor >= p.committed || info.NumAckPending == 0 || floor != l.floor {
		l.acks = 0
	}
	l.received, l.floor = p.received, floor
	switch {
	case l.deliveries >= maxSuspectPolls:
		return errLostMessage
	case l.acks >= maxSuspectPolls:
		return errLostAck
	}
	return nil
}
