package runtimeapi

import (
	"context"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// pipes is a Listener in memory.
type pipes chan net.Conn

func (p pipes) Addr() net.Addr { return &net.TCPAddr{} }
func (p pipes) Close() error   { close(p); return nil }

func (p pipes) Accept() (net.Conn, error) {
	if c, ok := <-p; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (p pipes) Dial(context.Context, int) (net.Conn, error) {
	client, server := net.Pipe()
	p <- server
	return client, nil
}

func TestConnectionOutlastsSlowImports(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ln := make(pipes)
		s := Serve(ln, &api.Function{}, 64)
		defer func() { _ = s.Close() }()
		c, _ := ln.Dial(t.Context(), 0)
		<-time.After(time.Hour)
		if _, err := io.WriteString(c, "GET /2018-06-01/runtime/invocation/next HTTP/1.0\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
		s.Invocations <- &Invocation{Done: make(chan Outcome, 1)}
	})
}
