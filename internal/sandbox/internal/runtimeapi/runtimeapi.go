// Package runtimeapi serves the AWS Lambda Runtime API 2018-06-01 to the process of one sandbox: the process polls for
// invocations and posts their results. The package starts no process. sandbox/process uses it.
//
// Sizes are in bytes. A Server is safe for concurrent use.
package runtimeapi

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// Server is the Runtime API of one process.
type Server struct {
	// Invocations delivers an invocation. A send completes when the process polls for one.
	Invocations chan *Invocation
	// InitErrors has the error document of a failed start, if the process reports one.
	InitErrors chan []byte
	// Unassigned gets a token when a pre-started interpreter asks for its function. Assignments delivers that.
	Unassigned  chan struct{}
	Assignments chan Assignment

	fn       atomic.Pointer[api.Function]
	nested   atomic.Pointer[nestedRoute]
	limit    int64 // of a result
	listener Listener
	http     *http.Server
	stop     chan struct{} // closed to abort long polls
	running  sync.RWMutex  // the server's goroutines hold it for reading; Close takes it and never releases it
	conns    atomic.Int64  // open connections
	drained  chan struct{} // gets a token when the last connection has closed
	calls    calls
}

// Assignment is the function that a pre-started interpreter loads.
type Assignment struct {
	Function *api.Function
	Env      map[string]string
}

// Serve starts a server, which owns ln. limit is the size of the largest result.
func Serve(ln Listener, fn *api.Function, limit int64) *Server {
	s := &Server{
		Invocations: make(chan *Invocation), InitErrors: make(chan []byte, 1),
		Unassigned: make(chan struct{}, 1), Assignments: make(chan Assignment),
		limit: limit, listener: ln, stop: make(chan struct{}), drained: make(chan struct{}, 1),
		calls: calls{ready: make(chan struct{}), current: map[string]*Invocation{}},
	}
	s.fn.Store(fn)
	// No timeouts: a runtime may connect before its imports, and send its first request minutes later.
	s.http = &http.Server{
		Handler: s.guard(s.routes()), ConnState: s.countConns, MaxHeaderBytes: 2 << 20, ConnContext: markAnonymous,
	}
	s.running.RLock()
	go func() {
		defer s.running.RUnlock()
		_ = s.http.Serve(ln) // returns ErrServerClosed; if the listener breaks, calls time out
	}()
	return s
}

// Close aborts all requests and waits for their handlers. Call it once.
func (s *Server) Close() error {
	close(s.stop)
	err := s.http.Close()
	s.running.Lock()
	return err
}

func (s *Server) countConns(_ net.Conn, to http.ConnState) {
	switch to {
	case http.StateNew:
		s.conns.Add(1)
	case http.StateClosed, http.StateHijacked:
		if s.conns.Add(-1) == 0 {
			offer(s.drained, struct{}{})
		}
	}
}

// offer sends v unless c is full.
func offer[T any](c chan<- T, v T) {
	select {
	case c <- v:
	default:
	}
}

// drainTimeout limits Drain, since a child that has left its process group can keep a connection open for ever.
const drainTimeout = time.Second

// Drain waits until all requests of an exited process are handled. Its last result can still be unread.
func (s *Server) Drain(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	// The server accepts connections in order. So when this one gets a response, it knows all those of the process.
	c, err := s.listener.Dial(ctx, s.listener.Addr().(*net.TCPAddr).Port)
	if err != nil {
		return // the server is closed and reads nothing more
	}
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	_, err = io.WriteString(c, "GET / HTTP/1.0\r\n\r\n")
	if err == nil {
		_, err = io.Copy(io.Discard, c)
	}
	if err = errors.Join(err, c.Close()); err != nil {
		return
	}
	for s.conns.Load() > 0 {
		select {
		case <-s.drained:
		case <-ctx.Done():
			return
		}
	}
}
