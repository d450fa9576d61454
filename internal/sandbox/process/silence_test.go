package process

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox"
	"github.com/rubato-faas/rubato/internal/sandbox/internal/runtimeapi"
	"github.com/rubato-faas/rubato/internal/sandbox/internal/stage"
)

// pollServer is the sandbox of an HTTP server in virtual time. The server responds after the duration in the query, and
// stops work on a disconnect. Its response to /stream never completes.
type pollServer struct {
	*webServer
	t      *testing.T
	method string
	open   atomic.Int32 // requests
}

type pipeListener struct {
	runtimeapi.Listener
	conns chan net.Conn
}

func (l pipeListener) Dial(context.Context, int) (net.Conn, error) {
	client, server := net.Pipe()
	l.conns <- server
	return client, nil
}

func (l pipeListener) Accept() (net.Conn, error) {
	if c := <-l.conns; c != nil {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (l pipeListener) Close() error {
	l.conns <- nil
	return nil
}

func (s *pollServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.open.Add(1)
	defer s.open.Add(-1)
	d, _ := time.ParseDuration(r.URL.RawQuery)
	select {
	case <-time.After(d):
	case <-r.Context().Done():
		return
	}
	_, _ = io.WriteString(w, "ok")
	if r.URL.Path == "/stream" {
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	}
}

// get hangs up after 4 s.
func (s *pollServer) get(target string) (*sandbox.Result, error) {
	ctx, cancel := context.WithCancel(s.t.Context())
	defer cancel()
	defer time.AfterFunc(4*time.Second, cancel).Stop()
	return s.Invoke(ctx, &sandbox.Call{HTTP: &api.HTTPRequest{Method: s.method, Target: target}})
}

// leave abandons n requests, one after the other.
func (s *pollServer) leave(n int, target string) {
	s.t.Helper()
	for range n {
		if _, err := s.get(target); !errors.Is(err, api.ErrCanceled) || !sandbox.IsRecoverable(err) {
			s.t.Fatalf("an abandoned request: %v", err)
		}
	}
}

func (s *pollServer) wantOpen(want int32) {
	s.t.Helper()
	synctest.Wait()
	if got := s.open.Load(); got != want {
		s.t.Fatalf("%d requests are open, want %d", got, want)
	}
}

func (s *pollServer) wantResponse() {
	s.t.Helper()
	if res, err := s.get("/"); err != nil || string(res.Payload) != "ok" {
		s.t.Fatalf("%+v, %v", res, err)
	}
}

func (s *pollServer) wantReplacement() {
	s.t.Helper()
	<-time.After(s.fn.Timeout)
	if _, err := s.get("/"); !errors.Is(err, sandbox.ErrNotDelivered) || sandbox.IsRecoverable(err) {
		s.t.Fatalf("a hung server stays: %v", err)
	}
}

const neverResponds = "/?1000h"

// fallSilent makes the next request a probe.
func (s *pollServer) fallSilent() {
	s.t.Helper()
	s.wantResponse()
	s.leave(9, neverResponds)
	s.wantOpen(0)
}

func TestAbandonedRequestsOfASilentServer(t *testing.T) {
	for name, scene := range map[string]func(*pollServer){
		"hung": func(s *pollServer) {
			s.fallSilent()
			s.leave(5, neverResponds)
			s.wantOpen(1)
			s.wantReplacement()
		},
		"no-replace": func(s *pollServer) {
			s.fn.NoReplace = true
			s.fallSilent()
			s.leave(100, neverResponds)
		},
		"rare disconnects": func(s *pollServer) {
			for range minAbandoned {
				<-time.After(time.Hour)
				s.leave(1, neverResponds)
				s.wantOpen(0)
			}
		},
		"long polls": func(s *pollServer) {
			s.leave(200, "/?29s")
			s.leave(200, "/stream?29s")
			s.wantResponse()
		},
		"another request succeeds": func(s *pollServer) {
			s.fallSilent()
			s.leave(1, neverResponds)
			s.wantResponse()
			s.wantOpen(0)
			<-time.After(time.Hour)
			s.leave(1, neverResponds)
		},
		"the probe's caller stays": func(s *pollServer) {
			s.fallSilent()
			res, err := s.get("/stream?1s")
			if err != nil {
				s.t.Fatal(err)
			}
			<-time.After(time.Hour)
			s.wantResponse()
			s.wantOpen(1)
			_ = res.Rest.Close()
		},
		"no first response": func(s *pollServer) {
			s.leave(70, neverResponds)
			s.wantOpen(0)
			s.leave(10, neverResponds)
			s.wantReplacement()
		},
		"eviction": func(s *pollServer) {
			s.fallSilent()
			s.leave(1, neverResponds)
			s.wantOpen(1)
			s.closing.Do(func() {}) // there is no process
			if err := s.Close(); err != nil || s.silence.hung.Load() {
				s.t.Errorf("Close has failed, or waited for the timeout: %v", err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) { withPollServer(t, api.Extras{}, scene) })
	}
}

func withPollServer(t *testing.T, extras api.Extras, scene func(*pollServer)) {
	synctest.Test(t, func(t *testing.T) {
		ln := pipeListener{conns: make(chan net.Conn)}
		fn := &api.Function{Timeout: 30 * time.Second, Extras: extras}
		b := &box{fn: fn, listener: ln, out: &output{tail: stage.NewTail(1024)}, quota: &quota{}}
		s := &pollServer{t: t, webServer: newWebServer(b), method: http.MethodGet}
		server := &http.Server{Handler: s}
		go func() { _ = server.Serve(ln) }()
		defer func() { _ = server.Close() }()
		defer synctest.Wait() // after a failure, Close would block while the server accepts a connection
		scene(s)
		s.wantOpen(0)
	})
}

const longPoll = "/poll?1000h"

func (s *pollServer) complete(target string) {
	s.t.Helper()
	_, err := s.get(target)
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *pollServer) wantSilent(want bool) {
	s.t.Helper()
	if got := s.Silent(); got != want {
		s.t.Fatalf("reported as silent: %v, want %v", got, want)
	}
}

func TestLongPollsKeepASingleServer(t *testing.T) {
	for name, history := range map[string]func(*pollServer){
		"no response yet": func(*pollServer) {},
		"another path":    (*pollServer).wantResponse,
		"another method": func(s *pollServer) {
			s.method = http.MethodPost
			s.complete("/poll")
			s.method = http.MethodGet
		},
		"slow once": func(s *pollServer) {
			s.complete("/poll")
			s.complete("/poll?2s")
			s.complete("/poll")
		},
		"abandoned once": func(s *pollServer) {
			s.leave(1, longPoll)
			s.complete("/poll")
		},
		"too many routes": func(s *pollServer) {
			for i := range maxRoutes {
				s.complete("/" + strconv.Itoa(i))
			}
			s.complete("/poll")
		},
	} {
		t.Run(name, func(t *testing.T) {
			withPollServer(t, api.Extras{SingleServer: true}, func(s *pollServer) {
				history(s)
				s.leave(5, longPoll)
				s.wantSilent(false)
				s.leave(100, longPoll)
				s.wantOpen(0)
				s.wantSilent(true)
				s.wantResponse()
				s.wantSilent(false)
			})
		})
	}
}

func TestHealthChecksReplaceAHungSingleServer(t *testing.T) {
	withPollServer(t, api.Extras{SingleServer: true}, func(s *pollServer) {
		s.fallSilent()
		s.leave(3, longPoll)
		s.leave(1, neverResponds)
		s.wantReplacement()
	})
}

func TestAnyRouteProbesOtherServers(t *testing.T) {
	withPollServer(t, api.Extras{}, func(s *pollServer) {
		s.fallSilent()
		s.leave(1, longPoll)
		s.wantSilent(false)
		s.wantReplacement()
	})
}
