package process

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"syscall"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/freeport"
	"github.com/rubato-faas/rubato/internal/sandbox"
	"github.com/rubato-faas/rubato/internal/sandbox/internal/webproxy"
)

const (
	// webPort is where web servers listen in a private network, unless their settings name a port.
	webPort = 8080
	// connectInterval is the longest pause between attempts to connect to a starting server.
	connectInterval = 5 * time.Millisecond
	// serverGrace is the minimum time between SIGTERM and SIGKILL for a web server, as on other platforms.
	serverGrace = 10 * time.Second
)

// webServer is the sandbox of a web server: calls are requests to it.
type webServer struct {
	concurrent
	proxy   *webproxy.Proxy
	silence silence
	overdue bool
}

var (
	_ sandbox.ReadyNotifier = (*webServer)(nil)
	_ sandbox.Server        = (*webServer)(nil)
)

func newWebServer(b *box) *webServer {
	s := &webServer{box: b}
	if b.fn.SingleServer {
		s.silence.routes = routes{}
	}
	s.proxy = webproxy.New(s.dial, b.fn.CallsPerSandbox(), func() {
		s.stall.progress()
		s.silence.progress()
	})
	return s
}

func (s *webServer) dial(ctx context.Context) (net.Conn, error) { return s.listener.Dial(ctx, s.port) }

// awaitListen waits until the server accepts connections.
func (s *webServer) awaitListen(ctx context.Context) error {
	look, noted := time.NewTicker(portsInterval), ""
	defer look.Stop()
	loadsFirst := s.fn.Web.Command == "" && s.fn.Interpreter != "" // the built-in servers
	listened := false
	for pause := connectInterval / 16; ; pause = min(pause*5/4, connectInterval) {
		c, err := s.dial(ctx)
		if err == nil {
			resetsEmpty := listened // and still listens
			if loadsFirst || resetsEmpty {
				return c.Close()
			}
			listened = true
			started := s.awaitAccept(ctx, c)
			if started {
				return nil
			}
		}
		select {
		case <-s.group.exited:
			return fmt.Errorf("%w (it exited before it accepted a connection on port %d)", s.crashError(), s.port)
		case <-time.After(pause):
		case <-look.C:
			if noted == "" {
				if noted = s.otherPorts(); noted != "" {
					s.out.note("rubato: " + noted + "\n")
				}
			}
		case <-ctx.Done():
			hint := fmt.Sprintf("the server does not listen on port %d, which the variable PORT names", s.port)
			return s.startTimeout(ctx, cmp.Or(s.otherPorts(), hint))
		}
	}
}

// Accepts implements sandbox.Server.
func (s *webServer) Accepts(ctx context.Context) bool { return s.proxy.Accepts(ctx) }

// Silent implements sandbox.Server.
func (s *webServer) Silent() bool { return s.silence.spared.Load() }

// Invoke sends the call as a request.
func (s *webServer) Invoke(ctx context.Context, c *sandbox.Call) (*sandbox.Result, error) {
	if s.silence.hung.Load() {
		s.out.note("rubato: the server responds to no request, and is replaced\n")
		return nil, notDelivered(fmt.Errorf("%w: the server hangs", sandbox.ErrCrashed))
	}
	if s.broken.Load() {
		return nil, sandbox.ErrBroken
	}
	dir, remove, err := s.place(c.Inputs)
	var r *webproxy.Request
	if err == nil {
		r, err = webproxy.NewRequest(c, dir)
	}
	if err != nil {
		remove()
		return nil, sandbox.Recoverable(err)
	}
	began, res := time.Now(), &sandbox.Result{}
	err = s.send(ctx, r, res, remove)
	s.silence.record(r.Route, began, err == nil && res.Rest == nil)
	switch {
	case err == nil:
		return res, nil
	case errors.Is(err, syscall.ECONNREFUSED):
		gone := fmt.Errorf("%w: the server no longer listens on port %d", sandbox.ErrCrashed, s.port)
		return res, s.quota.attribute(notDelivered(s.crashErrorOr(gone)), res)
	default:
		if ctx.Err() != nil {
			s.silence.abandon()
		}
		return res, s.quota.attribute(s.failure(ctx, err, began), res)
	}
}

// send is Proxy.Do, except that a probe stays open after ctx is done: see silence.
func (s *webServer) send(ctx context.Context, r *webproxy.Request, res *sandbox.Result, done func()) error {
	var probe context.Context
	if !s.fn.NoReplace {
		probe = s.silence.beginProbe(r.Route, s.fn.Timeout)
	}
	if probe == nil {
		return s.proxy.Do(ctx, r, res, done)
	}
	detached, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var response sandbox.Result
	returned := make(chan error)
	go func() {
		defer s.silence.endProbe(probe)
		err := s.proxy.Do(detached, r, &response, done)
		select {
		case returned <- err:
		case <-ctx.Done():
			if response.Rest != nil {
				_ = response.Rest.Close() // nobody reads it
			}
		}
	}()
	select {
	case err := <-returned:
		cancel()
		*res = response
		return err
	case <-ctx.Done():
		context.AfterFunc(probe, cancel)
		return ctx.Err()
	}
}

// Close closes idle connections and an abandoned probe, and terminates the server.
func (s *webServer) Close() error {
	s.silence.close()
	defer s.silence.probes.Wait()
	s.proxy.CloseIdle()
	return s.box.Close()
}

// hostPort returns the port of a web server that shares the node's network.
func hostPort(web *api.Web) (int, error) {
	if web.Port != 0 {
		return web.Port, nil
	}
	if port, err := freeport.Port(); err == nil {
		return port, nil
	}
	// The node's block of ports is used up. Another process may take this port before the server listens.
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return 0, err
	}
	return ln.Addr().(*net.TCPAddr).Port, ln.Close()
}
