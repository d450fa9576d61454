// Package membus implements messaging.Bus in memory, for tests of several daemons. It has the wildcards, groups
// and limited buffers of NATS.
//
// A Hub is the server. Connect gives each participant its own Bus. Each subscription has one goroutine, which exits at
// Stop or Close. Config can make the hub lose or delay messages. The package works in testing/synctest bubbles. It is
// safe for concurrent use.
package membus

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/messaging"
)

// inboxPrefix is the prefix of reply subjects.
const inboxPrefix = "_INBOX."

// Config has the limits of a Hub, and its fault injection.
type Config struct {
	// MaxPayload limits one message (default 1 MiB, as in NATS).
	MaxPayload int
	// PendingMsgs limits the messages that wait for a slow handler, for each subscription (default 65536). Further
	// messages are dropped and counted.
	PendingMsgs int
	// RequestTimeout limits a Request whose context has no deadline (default 10s).
	RequestTimeout time.Duration
	// CloseTimeout is how long Close waits for messages and handlers (default 5s).
	CloseTimeout time.Duration
	// Drop, if set, makes the hub lose each message for which it returns true. It also gets the replies to requests,
	// with the subject _INBOX.*. Several goroutines may call it at once.
	Drop func(subject string) bool
	// Delay, if set, returns how long a message waits in each subscription. Later messages wait behind it, so the order
	// does not change. Replies to requests are not delayed.
	Delay func(subject string) time.Duration
}

// DefaultConfig has the limits of NATS and no faults.
func DefaultConfig() Config {
	return Config{
		MaxPayload: 1 << 20, PendingMsgs: 1 << 16, RequestTimeout: 10 * time.Second, CloseTimeout: 5 * time.Second,
	}
}

// Validate reports all errors at once.
func (c *Config) Validate() error {
	var errs []error
	if c.MaxPayload < 1 || c.PendingMsgs < 1 {
		errs = append(errs, fmt.Errorf("%w: membus: max payload %d, pending messages %d: want at least 1",
			api.ErrInvalid, c.MaxPayload, c.PendingMsgs))
	}
	if c.RequestTimeout <= 0 || c.CloseTimeout <= 0 {
		errs = append(errs, fmt.Errorf("%w: membus: request timeout %v, close timeout %v: want more than 0",
			api.ErrInvalid, c.RequestTimeout, c.CloseTimeout))
	}
	return errors.Join(errs...)
}

// Hub is the server. It has no goroutine and need not be closed.
type Hub struct {
	cfg   Config
	inbox atomic.Uint64
	turn  atomic.Uint64 // counts messages to groups, which go to the members round-robin
	lost  atomic.Uint64 // messages lost by Config.Drop

	// mu guards the tables below. Lock order: Hub.mu before subscription.mu.
	mu      sync.RWMutex
	exact   map[string][]*subscription
	wild    []*subscription
	waiting map[string]chan []byte // requests that wait for their reply, by inbox
}

// NewHub makes a hub.
func NewHub(cfg Config) (*Hub, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("membus new: %w", err)
	}
	return &Hub{cfg: cfg, exact: map[string][]*subscription{}, waiting: map[string]chan []byte{}}, nil
}

// Connect makes a bus for one participant.
func (h *Hub) Connect() *Bus { return &Bus{hub: h, subs: map[*subscription]struct{}{}} }

// Bus is the connection of one participant to a Hub.
type Bus struct {
	hub *Hub

	mu     sync.Mutex // lock order: Bus.mu before Hub.mu
	subs   map[*subscription]struct{}
	closed bool
	gone   uint64 // messages dropped by subscriptions that were stopped
	loops  sync.WaitGroup
}

var _ messaging.Bus = (*Bus)(nil)

// Publish implements messaging.Bus. Each receiver gets its own copy of the data.
func (b *Bus) Publish(subject string, data []byte) error {
	_, err := b.publish(&messaging.Msg{Subject: subject, Data: data})
	return err
}

// Send implements messaging.Bus.
func (b *Bus) Send(subject, back string, data []byte) error {
	n, err := b.publish(&messaging.Msg{Subject: subject, Reply: back, Data: data})
	if err == nil && n == 0 {
		_, err = b.publish(&messaging.Msg{Subject: back})
	}
	return err
}

// publish returns the number of receivers, also if the message was lost by Config.Drop.
func (b *Bus) publish(m *messaging.Msg) (int, error) {
	if err := b.hub.check(m); err != nil {
		return 0, err
	}
	if b.isClosed() {
		return 0, fmt.Errorf("membus publish %s: %w", m.Subject, messaging.ErrClosed)
	}
	return b.hub.deliver(m), nil
}

func (b *Bus) isClosed() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.closed
}

func (h *Hub) check(m *messaging.Msg) error {
	if m.Subject == "" || strings.ContainsAny(m.Subject, " \t\r\n") || strings.ContainsAny(m.Reply, " \t\r\n") {
		return fmt.Errorf("membus publish %q: %w: bad subject", m.Subject, api.ErrInvalid)
	}
	if len(m.Data) > h.cfg.MaxPayload {
		return fmt.Errorf("membus publish %s: %w: %d bytes, want at most %d",
			m.Subject, api.ErrTooLarge, len(m.Data), h.cfg.MaxPayload)
	}
	return nil
}

// Request implements messaging.Bus.
func (b *Bus) Request(ctx context.Context, subject string, data []byte) ([]byte, error) {
	h := b.hub
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, h.cfg.RequestTimeout)
		defer cancel()
	}
	inbox := inboxPrefix + strconv.FormatUint(h.inbox.Add(1), 36)
	reply := make(chan []byte, 1) // only the first reply counts
	h.mu.Lock()
	h.waiting[inbox] = reply
	h.mu.Unlock()
	defer func() {
		h.mu.Lock()
		delete(h.waiting, inbox)
		h.mu.Unlock()
	}()

	n, err := b.publish(&messaging.Msg{Subject: subject, Reply: inbox, Data: data})
	if err != nil {
		return nil, err
	}
	if n == 0 {
		return nil, fmt.Errorf("membus request %s: %w", subject, messaging.ErrNoResponders)
	}
	select {
	case data := <-reply:
		return data, nil
	case <-ctx.Done():
	}
	kind := api.ErrCanceled
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		kind = api.ErrDeadline
	}
	return nil, fmt.Errorf("membus request %s: %w: %w", subject, kind, ctx.Err())
}

// Flush implements messaging.Bus. It has nothing to do: when Publish returns, the receivers have the message.
func (b *Bus) Flush(ctx context.Context) error {
	if b.isClosed() {
		return fmt.Errorf("membus flush: %w", messaging.ErrClosed)
	}
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("membus flush: %w: %w", api.ErrCanceled, err)
	}
	return nil
}

// Close implements messaging.Bus. Waiting messages are still handled, for at most Config.CloseTimeout.
func (b *Bus) Close() error {
	b.mu.Lock()
	b.closed = true
	for s := range b.subs {
		b.hub.remove(s)
		b.gone += s.end(false)
	}
	clear(b.subs)
	b.mu.Unlock()

	finished := make(chan struct{})
	go func() {
		b.loops.Wait()
		close(finished)
	}()
	timer := time.NewTimer(b.hub.cfg.CloseTimeout)
	defer timer.Stop()
	select {
	case <-finished:
		return nil
	case <-timer.C: // the goroutine above exits with the last handler
		return fmt.Errorf("membus close: %w: handlers still run after %v", api.ErrDeadline, b.hub.cfg.CloseTimeout)
	}
}

// Dropped returns the number of messages that slow handlers of this participant have lost.
func (b *Bus) Dropped() uint64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	n := b.gone
	for s := range b.subs {
		n += s.drops()
	}
	return n
}

// Lost returns the number of messages that Config.Drop has lost.
func (h *Hub) Lost() uint64 { return h.lost.Load() }
