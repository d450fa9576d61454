package messaging

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/rubato-faas/rubato/api/wire"
)

// Conn is a daemon's view of a Bus: it sends and receives the messages of package wire. It is safe for concurrent use.
type Conn struct {
	bus   Bus
	local LocalBus // nil if bus is not one
	log   *slog.Logger
	ctx   context.Context
}

// NewConn returns a Conn that logs lost and invalid messages to log. ctx is the daemon's lifetime: once it is done,
// lost messages are expected, and not logged.
func NewConn(ctx context.Context, bus Bus, log *slog.Logger) *Conn {
	local, _ := bus.(LocalBus)
	return &Conn{bus: bus, local: local, log: log, ctx: ctx}
}

// Bus returns the bus, for what the other methods cannot do.
func (c *Conn) Bus() Bus { return c.bus }

// Send publishes v, a pointer to a message that must not change afterwards. An error is logged.
func (c *Conn) Send(subject string, v any) {
	if c.SendLocal(subject, v) {
		return
	}
	b, err := wire.Encode(v)
	if err == nil {
		err = c.bus.Publish(subject, b)
	}
	if err != nil && c.ctx.Err() == nil {
		c.log.Warn("cannot send a message", "subject", subject, "err", err)
	}
}

// SendLocal delivers v to a daemon of this process without encoding it, and reports whether that was possible.
func (c *Conn) SendLocal(subject string, v any) bool {
	return c.local != nil && c.local.PublishLocal(subject, v)
}

// Request sends v and decodes the reply into reply.
func (c *Conn) Request(ctx context.Context, subject string, v, reply any) error {
	b, err := wire.Encode(v)
	if err == nil {
		b, err = c.bus.Request(ctx, subject, b)
	}
	if err == nil {
		err = wire.Decode(b, reply)
	}
	return err
}

// Decode returns the message in m, which the caller may change. If it is invalid, Decode logs the reason.
func Decode[T any](c *Conn, m *Msg) (*T, bool) {
	v := new(T)
	if local, ok := m.Value.(*T); ok {
		*v = *local
		return v, true
	}
	if err := wire.Decode(m.Data, v); err != nil {
		c.log.Warn("invalid message ignored", "subject", m.Subject, "err", err)
		return nil, false
	}
	return v, true
}

// Route has the arguments of Bus.Subscribe.
type Route struct {
	Pattern, Group string
	Handler        Handler
}

// On returns a route that decodes messages for handle. Invalid ones are logged and dropped.
func On[T any](c *Conn, pattern string, handle func(*T)) Route {
	return Route{Pattern: pattern, Handler: func(m *Msg) {
		if v, ok := Decode[T](c, m); ok {
			handle(v)
		}
	}}
}

// OnRequest is like On for requests. handle gets the subject for the reply. Messages without one are dropped.
func OnRequest[T any](c *Conn, pattern string, handle func(req *T, replyTo string)) Route {
	return Route{Pattern: pattern, Handler: func(m *Msg) {
		if m.Reply == "" {
			return
		}
		if v, ok := Decode[T](c, m); ok {
			handle(v, m.Reply)
		}
	}}
}

// Subscribe subscribes to all routes, or to none. unsubscribe does not wait for running handlers.
func (c *Conn) Subscribe(routes ...Route) (unsubscribe func(), err error) {
	var subs []Subscription
	unsubscribe = func() {
		for _, s := range subs {
			if err := s.Stop(); err != nil && !errors.Is(err, ErrClosed) {
				c.log.Debug("cannot unsubscribe", "err", err)
			}
		}
	}
	for _, r := range routes {
		s, err := c.bus.Subscribe(r.Pattern, r.Group, r.Handler)
		if err != nil {
			unsubscribe()
			return nil, fmt.Errorf("subscribe to %s: %w", r.Pattern, err)
		}
		subs = append(subs, s)
	}
	return unsubscribe, nil
}
