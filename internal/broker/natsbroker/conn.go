package natsbroker

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/nats-io/nkeys"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/broker"
)

const (
	// connectTimeout limits the attempt at one address, with its handshakes.
	connectTimeout = 10 * time.Second
	// operationTimeout limits the requests of one Check, Open, Delete or Commit, if the caller does not.
	operationTimeout = 30 * time.Second
	// A connection is closed after maxPings pings without a reply. Replies wait behind messages on a slow link.
	pingInterval = 10 * time.Second
	maxPings     = 3
)

// minVersion is the oldest server that is accepted. Earlier ones can skip a message of a consumer with several subjects
// if it does not fit into a pull request.
var minVersion = []int{2, 10, 17}

// conn is one TCP connection to a server.
type conn struct {
	nc     *nats.Conn
	js     jetstream.JetStream
	socket net.Conn
	// alive is canceled with the reason when the connection closes, or when the server denies a permission.
	alive context.Context
	// closed is closed by the client's last callback.
	closed chan struct{}
}

// connect tries the addresses in order. They share ctx's time, so that a silent one does not hide the others.
func connect(ctx context.Context, e *broker.Endpoint) (*conn, error) {
	login, err := credentials(e)
	if err != nil {
		return nil, err
	}
	failure := invalid("the broker has no address")
	for i, address := range e.Addresses {
		timeout := connectTimeout
		if deadline, ok := ctx.Deadline(); ok {
			timeout = min(timeout, time.Until(deadline)/time.Duration(len(e.Addresses)-i))
		}
		attempt, cancel := context.WithTimeout(ctx, timeout)
		c, err := connectTo(attempt, e, address, login)
		cancel()
		if err == nil {
			return c, nil
		}
		// A wrong password says more than another server that is down.
		if err = explainConnect(err); i == 0 || !errors.Is(failure, api.ErrInvalid) {
			failure = err
		}
	}
	return nil, failure
}

func credentials(e *broker.Endpoint) (nats.Option, error) {
	if e.CredentialsFile == "" {
		if e.User == "" {
			return nats.Token(e.Password), nil
		}
		return nats.UserInfo(e.User, e.Password), nil
	}
	file, err := os.ReadFile(e.CredentialsFile)
	if err != nil {
		return nil, invalid("the broker's credentials file cannot be read: %v", errors.Unwrap(err)) // without the path
	}
	if _, err := nkeys.ParseDecoratedUserNKey(file); err != nil {
		return nil, invalid("the broker's credentials file has no user's seed: want a .creds file")
	}
	return nats.UserCredentialBytes(file), nil
}

// dialed gives the client the only connection that it may use.
type dialed struct{ socket net.Conn }

func (d dialed) Dial(_, _ string) (net.Conn, error) { return d.socket, nil }

func connectTo(ctx context.Context, e *broker.Endpoint, address string, login nats.Option) (*conn, error) {
	socket, err := e.Dial(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	alive, fail := context.WithCancelCause(context.Background())
	c := &conn{socket: socket, alive: alive, closed: make(chan struct{})}
	options := []nats.Option{
		login, nats.Name("rubato"), nats.Timeout(connectTimeout),
		nats.SetCustomDialer(dialed{socket}), nats.SkipHostLookup(), nats.IgnoreDiscoveredServers(), nats.NoReconnect(),
		nats.PingInterval(pingInterval), nats.MaxPingsOutstanding(maxPings),
		nats.ErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) {
			if errors.Is(err, nats.ErrPermissionViolation) {
				fail(explain(err))
			}
		}),
		nats.ClosedHandler(func(nc *nats.Conn) {
			fail(errClosed(nc.LastError()))
			close(c.closed)
		}),
	}
	if e.TLS != nil {
		options = append(options, nats.Secure(e.TLS.Clone()))
	}
	stop := context.AfterFunc(ctx, func() { _ = socket.Close() }) // the handshake takes no context
	c.nc, err = nats.Connect("nats://"+address, options...)
	inTime := stop()
	switch {
	case err == nil && inTime:
		err = c.setUp()
	case !inTime:
		err = errors.New("no reply in time: is this the client port of a NATS server?")
	}
	if err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

func (c *conn) setUp() (err error) {
	version := make([]int, 3)
	_, err = fmt.Sscanf(c.nc.ConnectedServerVersion(), "%d.%d.%d", &version[0], &version[1], &version[2])
	if err == nil && slices.Compare(version, minVersion) < 0 {
		return invalid("the NATS server has version %d.%d.%d: want %d.%d.%d or later",
			version[0], version[1], version[2], minVersion[0], minVersion[1], minVersion[2])
	}
	c.js, err = jetstream.New(c.nc)
	return err
}

func (c *conn) close() {
	_ = c.socket.Close() // first, because a blocked write holds the client's lock
	if c.nc != nil {
		c.nc.Close()
		<-c.closed
	}
}

// do runs requests, and explains their error. A request that lacks a permission gets no reply; do interrupts it.
func (c *conn) do(ctx context.Context, requests func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, operationTimeout)
	defer cancel()
	defer context.AfterFunc(c.alive, cancel)()
	err := requests(ctx)
	if err != nil && c.alive.Err() != nil {
		return context.Cause(c.alive)
	}
	return explain(err)
}
