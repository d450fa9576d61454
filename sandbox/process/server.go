package process

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/sandbox"
)

const (
	// webPort is where web servers listen in a network of their own, unless they have a port of their own.
	webPort = 8080
	// connectEvery is how often a starting server is tried.
	connectEvery = 5 * time.Millisecond
	// serverGrace is the time between SIGTERM and SIGKILL for a web server, if it is not longer for all functions.
	serverGrace = 10 * time.Second
)

// server is the sandbox of a web server: calls are requests to it.
type server struct {
	together
	transport *http.Transport
}

var (
	_ sandbox.Sandbox       = (*server)(nil)
	_ sandbox.ReadyNotifier = (*server)(nil)
)

// newServer makes a box a web server.
func newServer(b *box) *server {
	s := &server{together: together{box: b}}
	s.transport = &http.Transport{
		DialContext:         func(ctx context.Context, _, _ string) (net.Conn, error) { return s.dial(ctx) },
		MaxIdleConnsPerHost: b.fn.CallsPerSandbox(), MaxConnsPerHost: b.fn.CallsPerSandbox(),
		DisableCompression: true, // bodies pass as they are
	}
	return s
}

func (s *server) dial(ctx context.Context) (net.Conn, error) {
	if inner, ok := s.lambda.listener.(*inner); ok {
		return inner.dial(ctx, s.port)
	}
	return new(net.Dialer).DialContext(ctx, "tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(s.port)))
}

// start starts the process, and waits until it accepts connections.
func (s *server) start(ctx context.Context, out sandbox.Output) error {
	env, err := s.environment()
	if err != nil {
		return err
	}
	if err := s.run(ctx, env, out); err != nil {
		return err
	}
	s.rt.watcher.add(s.box)
	for {
		c, err := s.dial(ctx)
		if err == nil {
			return c.Close()
		}
		select {
		case <-s.group.exited:
			return fmt.Errorf("%w (it ended before it listened on port %d)", s.crashError(), s.port)
		case <-time.After(connectEvery):
		case <-ctx.Done():
			if err = sandbox.StopError(ctx); errors.Is(err, api.ErrDeadline) {
				err = fmt.Errorf("%w: the server does not listen on port %d, which the variable PORT names%s",
					err, s.port, s.out.lastWords())
			}
			return err
		}
	}
}

// Invoke sends the call as a request. The server's output is not in the result, since it can belong to any call.
func (s *server) Invoke(ctx context.Context, c *sandbox.Call) (*sandbox.Result, error) {
	if s.broken.Load() {
		return nil, sandbox.ErrBroken
	}
	// The end of ctx ends the request, unless its answer goes on after this call.
	lasting, cancel := context.WithCancel(context.WithoutCancel(ctx))
	detach := context.AfterFunc(ctx, cancel)
	dir, clear, err := s.place(c.Inputs)
	end := func() {
		cancel()
		clear()
	}
	var r *http.Request
	isEvent := false
	if err == nil {
		r, isEvent, err = newRequest(lasting, c)
	}
	if err != nil {
		end()
		return nil, sandbox.Recoverable(err)
	}
	if dir != "" {
		r.Header.Set("X-Rubato-Inputs", dir)
	}
	answered := s.answered.Load()
	res := &sandbox.Result{}
	a, err := s.transport.RoundTrip(r)
	if err == nil {
		err = readAnswer(a, isEvent, c.Streams, s.rt.cfg.MaxResponseBytes, res, end)
	}
	if res.Rest == nil {
		end()
	} else if !detach() { // ctx has ended
		err = errors.Join(ctx.Err(), res.Rest.Close())
		res.Rest = nil
	}
	if err != nil {
		return res, s.quota.blame(s.lost(ctx, err, answered), res)
	}
	s.answered.Add(1)
	return res, nil
}

// Close ends the server. It gets more time than other functions, as on other platforms.
func (s *server) Close() error {
	s.transport.CloseIdleConnections()
	return s.box.Close()
}

// webEnvironment returns the variables of a web server in place of those of AWS Lambda.
func (b *box) webEnvironment() []string {
	revision := b.fn.Name + "-" + strconv.FormatUint(b.fn.Version, 10)
	return []string{
		"PORT=" + strconv.Itoa(b.port), "_HANDLER=" + b.fn.Handler,
		"K_SERVICE=" + b.fn.Name, "K_CONFIGURATION=" + b.fn.Name, "K_REVISION=" + revision,
		"RUBATO_INPUTS=" + b.seen(b.inputs.Dir()), // endLeftovers finds processes by it
	}
}

// freePort returns the port of a web server that shares the node's network.
func freePort(fn *api.Function) (int, error) {
	if fn.Web.Port != 0 {
		return fn.Web.Port, nil
	}
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return 0, err
	}
	return ln.Addr().(*net.TCPAddr).Port, ln.Close()
}
