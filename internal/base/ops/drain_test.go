package ops

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"
)

// A server that is about to stop waits until its clients have closed their connections, but not long. It does not wait
// if all are silent.
func TestLeaveWaitsForRecentClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := drainer{idle: map[net.Conn]bool{}}
		h := p.handler(http.NotFoundHandler())
		asksToClose := func() bool {
			w := httptest.NewRecorder()
			h.ServeHTTP(w, httptest.NewRequest("GET", "/", nil))
			return w.Header().Get("Connection") == "close"
		}
		if asksToClose() {
			t.Error("asks a client to close its connection before it leaves")
		}
		took := func() time.Duration {
			began := time.Now()
			p.drain()
			return time.Since(began)
		}
		old, recent := &net.TCPConn{}, &net.TCPConn{}
		p.note(old, http.StateIdle)
		<-time.After(drainTimeout)
		if d := took(); d != 0 {
			t.Errorf("waits %v for a silent client", d)
		}
		p.note(recent, http.StateActive) // so its client's next request takes the old connection
		gone := time.AfterFunc(drainTimeout/2, func() {
			if !asksToClose() {
				t.Error("does not ask a client to close its connection")
			}
			p.note(old, http.StateClosed)
		})
		if d := took(); gone.Stop() || d >= drainTimeout {
			t.Errorf("waited %v for a client that left after %v", d, drainTimeout/2)
		}
		p.note(recent, http.StateActive)
		p.note(recent, http.StateIdle)
		if d := took(); d != drainTimeout {
			t.Errorf("waited %v for a client that stays, want %v", d, drainTimeout)
		}
	})
}

// A client that is asked to disconnect must not get a new connection, since the shutdown would drop its next request.
func TestDrainingServerAcceptsNoConnection(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	served := make(chan error, 1)
	go func() { served <- Serve(ctx, ln, http.NotFoundHandler(), DefaultLimits()) }()
	idle, err := net.Dial("tcp", ln.Addr().String()) // keeps the server draining
	if err != nil {
		t.Fatal(err)
	}
	for open := true; open; stop() {
		resp, err := http.Head("http://" + ln.Addr().String())
		if err != nil {
			break // on a slow host, the server may be gone already
		}
		_ = resp.Body.Close()
		open = !resp.Close
	}
	late, err := net.Dial("tcp", ln.Addr().String())
	if err == nil {
		_ = late.Close()
		t.Error("the server accepts a connection while it drains")
	}
	_ = idle.Close()
	err = <-served
	if err != nil {
		t.Error(err)
	}
}
