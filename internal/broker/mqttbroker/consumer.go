package mqttbroker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/eclipse/paho.golang/packets"
	"golang.org/x/time/rate"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/broker"
	"github.com/rubato-faas/rubato/internal/broker/spool"
)

const (
	// The pause between two attempts to connect doubles from minBackoff to maxBackoff. If the broker rejects the
	// settings, it is rejectedBackoff, also for a subscription.
	minBackoff, maxBackoff, rejectedBackoff = 50 * time.Millisecond, time.Second, 10 * time.Second
	// resumeTimeout is how long Open waits for the broker if the source has subscribed before.
	resumeTimeout = 2 * time.Second
)

var (
	errConnecting = fmt.Errorf("%w: the MQTT broker has not confirmed the subscription yet", api.ErrUnavailable)
	errNotLeading = fmt.Errorf("%w: this scheduler no longer leads its zone", api.ErrUnavailable)
)

// consumer moves messages from the broker to its log, which serves Fetch and Commit.
type consumer struct {
	*spool.Log
	sub     broker.Subscription
	stop    func()
	settled chan struct{} // receives when the status is set
	lossy   rate.Sometimes

	mu     sync.Mutex
	status error
	// receipts has one element for each message that is added and not stored.
	receipts []receipt
}

// receipt says how to acknowledge a message. An identifier is valid only on its connection.
type receipt struct {
	conn *conn
	id   uint16
}

// Open implements broker.Driver. For a source that has subscribed before, it succeeds without the broker.
func (d *Driver) Open(ctx context.Context, s *broker.Subscription) (broker.Consumer, error) {
	if err := checkFilters(s.Topics); err != nil {
		return nil, err
	}
	c := &consumer{sub: *s, status: errConnecting, settled: make(chan struct{}, 1)}
	c.sub.Topics, c.lossy.Interval = widest(s.Topics), time.Minute
	var err error
	if c.Log, err = d.spool.Open(ctx, s.Tenant, s.ID, s.Log, c.acknowledge); err != nil {
		return nil, err
	}
	established := len(c.Filters()) > 0 || c.State().Unfetched > 0 // messages can precede the confirmation
	if established {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, resumeTimeout)
		defer cancel()
	}
	c.stop = tasks.Background(context.Background(), c.run)
	tasks.Await(ctx, c.settled)
	if err := c.State().Err; err != nil && !established {
		c.Close()
		return nil, err
	}
	return c, nil
}

// State implements broker.Consumer.
func (c *consumer) State() broker.State {
	s := c.Log.State()
	c.mu.Lock()
	defer c.mu.Unlock()
	s.Err = cmp.Or(s.Err, c.status)
	return s
}

// Close implements broker.Consumer.
func (c *consumer) Close() {
	c.stop()
	c.Log.Close()
}

func (c *consumer) setStatus(err error) {
	c.mu.Lock()
	c.status = err
	c.mu.Unlock()
	tasks.Notify(c.settled)
}

// run stays connected until ctx is done or the log fails.
func (c *consumer) run(ctx context.Context) {
	ctx, cancel := tasks.CancelOn(ctx, c.Done())
	defer cancel()
	backoff := minBackoff
	for first := true; ; first = false {
		began, err := time.Now(), errNotLeading
		if first || c.sub.Leads() {
			err = c.serve(ctx)
		}
		c.setStatus(err)
		if errors.Is(err, api.ErrInvalid) {
			backoff = rejectedBackoff
		} else if time.Since(began) > maxBackoff {
			backoff = minBackoff
		}
		if !tasks.Sleep(ctx, backoff/2+rand.N(backoff/2)) {
			return
		}
		backoff = min(2*backoff, maxBackoff)
	}
}

// serve receives on one connection until it is lost. While the spool is full it stops reading, so that the broker keeps
// the messages, also those with QoS 0. Pings keep the connection open.
func (c *consumer) serve(ctx context.Context) error {
	conn, err := connect(ctx, &c.sub.Endpoint, c.sub.ClientID, true)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer tasks.Background(ctx, func(ctx context.Context) {
		defer conn.close()
		tasks.Every(ctx, conn.pingInterval, func() {
			defer context.AfterFunc(ctx, conn.close)()
			if err := conn.send(&packets.Pingreq{}); err != nil {
				cancel(err)
			}
		})
	})()
	s := &session{consumer: c, conn: conn}
	wait := func() error { return c.Wait(ctx) }
	for err = s.start(); err == nil; {
		var p packet
		if p, err = conn.read(wait); err == nil && p.control != nil {
			err = s.handle(ctx, p.control)
		} else if err == nil {
			c.add(conn, &p)
		}
	}
	err = cmp.Or(context.Cause(ctx), err)
	return fmt.Errorf("%w: lost the connection to the MQTT broker: %w", api.ErrUnavailable, err)
}

func (c *consumer) add(conn *conn, p *packet) {
	if p.headersLost {
		c.lossy.Do(func() {
			c.sub.Log.Warn("dropping the properties of an MQTT message: they are malformed or too large",
				"topic", p.message.Topic, "max_bytes", maxPropertyBytes)
		})
	}
	c.mu.Lock()
	c.receipts = append(c.receipts, receipt{conn, p.id})
	c.mu.Unlock()
	c.Add(&p.message)
}

// acknowledge acknowledges the oldest messages, with one write.
func (c *consumer) acknowledge(messages int) {
	c.mu.Lock()
	conn := c.receipts[messages-1].conn // earlier connections are closed, and the broker repeats their messages
	acks := make([]byte, 0, 4*messages)
	for _, r := range c.receipts[:messages] {
		if r.conn == conn && r.id != 0 {
			acks = appendAck(acks, r.id)
		}
	}
	c.receipts = slices.Delete(c.receipts, 0, messages)
	c.mu.Unlock()
	if len(acks) > 0 && conn.write(acks, ioTimeout) != nil {
		conn.close()
	}
}
