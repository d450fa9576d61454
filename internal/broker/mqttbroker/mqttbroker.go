// Package mqttbroker is the broker.Driver for MQTT 5. A consumer has a persistent session with QoS 1. It moves each
// message to the zone's spool, and acknowledges it when it is stored there. Fetch and Commit use only the spool, so a
// slow function does not hold up the broker, which would drop its backlog.
//
// It uses the packets of paho.golang, but not its client. That one sends manual acknowledgements on a timer, searches
// all unacknowledged messages for each of them, and buffers up to Receive Maximum messages of any size.
package mqttbroker

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"

	"github.com/eclipse/paho.golang/packets"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/broker"
	"github.com/rubato-faas/rubato/internal/broker/spool"
)

// Driver is safe for concurrent use.
type Driver struct{ spool *spool.Store }

var (
	_ broker.Driver  = (*Driver)(nil)
	_ broker.Spooler = (*Driver)(nil)
)

// New returns the driver of the zone that has this spool.
func New(s *spool.Store) *Driver { return &Driver{s} }

// Check implements broker.Driver. It creates the zone's spool if the broker passes.
func (d *Driver) Check(ctx context.Context, s *broker.Subscription) error {
	if err := checkFilters(s.Topics); err != nil {
		return err
	}
	if err := probe(ctx, s); err != nil {
		return err
	}
	return d.spool.Check(ctx)
}

var errSharedSession = fmt.Errorf("%w: the MQTT broker has one session for each user or certificate, and this one is "+
	"in use, so messages would reach the wrong function. Give the source its own user (--secret), or turn off the "+
	"broker's use_username_as_clientid", api.ErrInvalid)

// probe subscribes in a temporary session. First it asks to resume the session of a random client ID. A broker that has
// one ignores client IDs, and a temporary session would discard that session's messages.
func probe(ctx context.Context, s *broker.Subscription) error {
	id := s.ClientID + "_" + rand.Text()[:8]
	c, err := connect(ctx, &s.Endpoint, id, true)
	if errors.Is(err, errHangUp) { // later it may mean that the broker restarts
		return fmt.Errorf("%w: %w", api.ErrInvalid, errHangUp)
	} else if err != nil {
		return err
	}
	c.disconnect()
	switch {
	case c.resumed && s.Stored: // its own, and its consumer reports a topic that is rejected
		return nil
	case c.resumed:
		return errSharedSession
	}
	c, err = connect(ctx, &s.Endpoint, id, false)
	if err != nil {
		return err
	}
	defer c.disconnect()
	defer context.AfterFunc(ctx, c.close)()
	filters := make([]string, len(s.Topics))
	for i, f := range s.Topics {
		filters[i], _ = unshare(f) // as a member of the group, it would take messages from the others
	}
	for part := range slices.Chunk(filters, maxFilters) {
		if err := c.subscribe(part); err != nil {
			return err
		}
	}
	return nil
}

// subscribe waits for the reply, and discards the messages before it.
func (c *conn) subscribe(filters []string) error {
	err := c.send(subscribePacket(1, filters, func(string) bool { return false }))
	for err == nil {
		var p packet
		if p, err = c.read(nil); p.control != nil {
			if ack, ok := p.control.(*packets.Suback); ok {
				_, err := subscribed(filters, ack)
				return err
			}
		}
	}
	return fmt.Errorf("%w: the MQTT broker has not confirmed the subscription: %w", api.ErrUnavailable, err)
}

// Delete implements broker.Driver. If the broker is down, it deletes the spooled messages and returns an error.
func (d *Driver) Delete(ctx context.Context, s *broker.Subscription) error {
	spoolErr := d.spool.Delete(ctx, s.Tenant, s.ID)
	c, err := connect(ctx, &s.Endpoint, s.ClientID, false) // replaces the session
	if err == nil {
		c.disconnect()
	}
	return errors.Join(spoolErr, err)
}

// Sweep implements broker.Spooler.
func (d *Driver) Sweep(ctx context.Context, exists func(tenant, id string) bool) error {
	return d.spool.Sweep(ctx, exists)
}
