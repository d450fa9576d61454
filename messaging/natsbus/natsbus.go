// Package natsbus implements messaging.Bus with NATS core subjects. It does not use JetStream; for that, use Conn.
// Each daemon has one Bus.
//
// Message bodies are not copied: Publish writes them to the connection's buffer before it returns, and a handler gets
// the slice of the client library. Each subscription has one goroutine, which exits at Stop or Close. Config has the
// limits.
//
// Speed on 2 cores with the server in the same process: a message of 200 bytes takes 1.3 us to its handler, and 5
// allocations. A request takes 17 us, or 98 us over loopback TCP. This package has the benchmarks.
package natsbus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/messaging"
)

// Bus is one connection. It is safe for concurrent use.
type Bus struct {
	nc      *nats.Conn
	cfg     Config
	done    chan struct{} // closed when the connection is closed for good
	denials denials
	sockets sockets // unused with Config.InProcess

	// These are only used if there are several servers.
	position atomic.Pointer[position]
	first    *Bus                // that this one follows, or nil; see ConnectBeside
	second   atomic.Pointer[Bus] // that follows this one

	mu     sync.Mutex
	closed bool
	loops  sync.WaitGroup // goroutines of all subscriptions, also of stopped ones, followNearest and watchSilence
}

var _ messaging.Bus = (*Bus)(nil)

// Connect connects to one of the servers. It fails if none responds, so that a daemon with a wrong address does not
// start. After that, the bus reconnects for as long as it takes.
func Connect(cfg Config, log *slog.Logger) (*Bus, error) { return connect(cfg, log, nil) }

// connect makes a connection that follows first, unless that is nil.
func connect(cfg Config, log *slog.Logger, first *Bus) (*Bus, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("natsbus connect: %w", err)
	}
	b := &Bus{cfg: cfg, done: make(chan struct{}), first: first}
	opts, err := cfg.options(log, &b.denials)
	if err != nil {
		return nil, err
	}
	opts = append(opts, nats.ClosedHandler(func(nc *nats.Conn) {
		if err := nc.LastError(); err != nil {
			log.Error("NATS connection closed for good", "err", err)
		}
		close(b.done)
	}), nats.ReconnectHandler(func(nc *nats.Conn) {
		log.Info("NATS connection restored", "url", nc.ConnectedUrlRedacted())
		b.connected(nc)
	}))
	urls, choosing := b.choice()
	nc, err := nats.Connect(strings.Join(urls, ","), append(opts, choosing...)...)
	if err != nil {
		return nil, fmt.Errorf("natsbus connect %s: %w: %w",
			strings.Join(redact(cfg.URLs), ","), api.ErrUnavailable, explain(err))
	}
	b.nc = nc
	b.connected(nc)
	if cfg.hasChoice() && first == nil {
		b.loops.Go(func() { b.followNearest(log) })
	}
	if cfg.InProcess == nil {
		b.loops.Go(func() { b.watchSilence(log) })
	}
	return b, nil
}

// choice returns the URLs, and the options with which the library chooses among them.
func (b *Bus) choice() (urls []string, opts []nats.Option) {
	switch {
	case !b.cfg.hasChoice():
		urls = b.cfg.URLs
	case b.first != nil:
		urls, opts = b.first.following(&b.cfg)
	default:
		urls, opts = b.cfg.byDistance()
	}
	b.sockets.dialer.Timeout = b.cfg.ConnectTimeout
	return urls, append(opts, nats.SetCustomDialer(&b.sockets))
}

// explain adds a hint to an error during the TLS handshake. A server that rejects the client's certificate closes the
// connection, and its reason may or may not arrive.
func explain(err error) error {
	closed := errors.Is(err, io.EOF) || errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.ECONNRESET)
	if errors.Is(err, nats.ErrTLS) && closed {
		return fmt.Errorf("%w (does the server require another client certificate? See tls.cert and tls.key)", err)
	}
	return err
}

// redact hides user names and passwords in URLs.
func redact(urls []string) []string {
	out := slices.Clone(urls)
	for i, u := range out {
		if at := strings.LastIndexByte(u, '@'); at >= 0 {
			out[i] = "xxx@" + u[at+1:]
		}
	}
	return out
}

// Conn returns the connection, for JetStream and the object store. Do not close it.
func (b *Bus) Conn() *nats.Conn { return b.nc }

// Cuts counts how often the connection was lost. If it does not change, no message was lost on the way to this bus.
func (b *Bus) Cuts() uint64 {
	connected := b.nc.IsConnected() // first, so that a connection that comes back now is not overlooked
	n := b.nc.Stats().Reconnects
	if !connected {
		n++
	}
	return n
}

// Done is closed when the connection is closed for good: after Close, or when the server has closed it for a reason
// that a new connection does not remove. A daemon should then stop.
func (b *Bus) Done() <-chan struct{} { return b.done }

// Publish implements messaging.Bus.
func (b *Bus) Publish(subject string, data []byte) error {
	if err := b.nc.Publish(subject, data); err != nil {
		return wrap("publish", subject, err)
	}
	return nil
}

// Send implements messaging.Bus.
func (b *Bus) Send(subject, back string, data []byte) error {
	if err := b.nc.PublishRequest(subject, back, data); err != nil {
		return wrap("send", subject, err)
	}
	return nil
}

// Request implements messaging.Bus.
func (b *Bus) Request(ctx context.Context, subject string, data []byte) ([]byte, error) {
	ctx, cancel := b.bounded(ctx)
	defer cancel()
	m, err := b.nc.RequestWithContext(ctx, subject, data)
	if err != nil {
		return nil, wrap("request", subject, err)
	}
	return m.Data, nil
}

// Flush implements messaging.Bus.
func (b *Bus) Flush(ctx context.Context) error {
	ctx, cancel := b.bounded(ctx)
	defer cancel()
	if err := b.nc.FlushWithContext(ctx); err != nil {
		return wrap("flush", b.nc.Opts.Name, err)
	}
	return nil
}

func (b *Bus) bounded(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, b.cfg.RequestTimeout)
}

// Close implements messaging.Bus. Waiting messages are still handled, for at most Config.DrainTimeout.
func (b *Bus) Close() error {
	b.mu.Lock()
	if b.closed {
		b.mu.Unlock()
		return nil
	}
	b.closed = true
	b.mu.Unlock()

	timer := time.NewTimer(b.cfg.DrainTimeout)
	defer timer.Stop()
	if err := b.nc.Drain(); err != nil {
		b.nc.Close() // there is no connection, so there is nothing to wait for
	}
	finished := make(chan struct{})
	go func() {
		<-b.done
		b.loops.Wait()
		close(finished)
	}()
	select {
	case <-finished:
		return nil
	case <-timer.C:
		b.nc.Close() // the goroutine above then exits with the last handler
		return fmt.Errorf("natsbus close: %w: handlers still run after %v", api.ErrDeadline, b.cfg.DrainTimeout)
	}
}

// wrap adds one of this project's errors to an error of the client library, and then hides the library's text.
func wrap(verb, what string, err error) error {
	kind, why := err, ""
	switch {
	case errors.Is(err, nats.ErrNoResponders):
		kind, why = messaging.ErrNoResponders, "not connected"
	case errors.Is(err, nats.ErrConnectionClosed), errors.Is(err, nats.ErrConnectionDraining),
		errors.Is(err, nats.ErrInvalidConnection):
		kind, why = messaging.ErrClosed, "the daemon is stopping"
	case errors.Is(err, nats.ErrBadSubject), errors.Is(err, nats.ErrBadQueueName):
		kind = api.ErrInvalid
	case errors.Is(err, nats.ErrMaxPayload):
		kind = api.ErrTooLarge
	case errors.Is(err, nats.ErrReconnectBufExceeded):
		kind, why = api.ErrOverloaded, "the connection to NATS is down"
	case errors.Is(err, nats.ErrDisconnected):
		kind, why = api.ErrUnavailable, "the connection to NATS is down"
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, nats.ErrTimeout):
		kind, why = api.ErrDeadline, "no reply in time"
	case errors.Is(err, context.Canceled):
		kind = api.ErrCanceled
	}
	if kind == err {
		return fmt.Errorf("natsbus %s %s: %w", verb, what, err)
	}
	err = fmt.Errorf("natsbus %s %s: %w: %w", verb, what, kind, err)
	return api.Hide(err, cmp.Or(why, kind.Error()))
}
