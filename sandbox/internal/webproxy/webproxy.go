// Package webproxy sends calls to a function that is a web server, as HTTP requests, and turns the responses into
// results. It starts no process. sandbox/process uses it. A Proxy is safe for concurrent use.
package webproxy

import (
	"context"
	"errors"
	"net"
	"net/http"

	"github.com/rubato-faas/rubato/sandbox"
)

// Proxy holds the connections to one server.
type Proxy struct{ transport *http.Transport }

// New returns a proxy that opens at most maxConns connections, with dial.
func New(dial func(context.Context) (net.Conn, error), maxConns int) *Proxy {
	return &Proxy{&http.Transport{
		DialContext:         func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx) },
		MaxIdleConnsPerHost: maxConns, MaxConnsPerHost: maxConns,
		DisableCompression: true, // bodies pass as they are
	}}
}

// Do sends a request and puts the response into res. ctx cancels it only until Do returns: res.Rest lasts until it is
// closed. done is called, at least once, when the exchange is over.
func (p *Proxy) Do(ctx context.Context, r *Request, res *sandbox.Result, done func()) error {
	exchange, cancel := context.WithCancel(context.WithoutCancel(ctx))
	detach := context.AfterFunc(ctx, cancel)
	finish := func() {
		cancel()
		done()
	}
	resp, err := p.transport.RoundTrip(r.http.WithContext(exchange))
	if err == nil && r.isEvent && r.streams {
		err = streamResponse(resp, res, finish)
	} else if err == nil {
		err = readResponse(resp, r.isEvent, res)
	}
	if res.Rest == nil {
		finish()
	} else if !detach() { // ctx is done
		err = errors.Join(ctx.Err(), res.Rest.Close())
		res.Rest = nil
	}
	return err
}

// CloseIdle closes the connections that are not in use.
func (p *Proxy) CloseIdle() { p.transport.CloseIdleConnections() }
