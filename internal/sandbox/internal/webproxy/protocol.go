package webproxy

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"time"
)

// probeTimeout limits the wait for a server that ignores the end of an empty connection, or is busy.
const probeTimeout = time.Second

// roundTrip uses HTTP/1.1, except for gRPC and for a server that has shown that it speaks only HTTP/2.
func (p *Proxy) roundTrip(ctx context.Context, r *Request) (*http.Response, error) {
	req := r.http.WithContext(ctx)
	if !r.grpc && r.body != nil { // a streamed body cannot be sent twice
		p.probe(ctx)
	}
	if r.grpc || p.http2Only.Load() {
		return p.http2.RoundTrip(req)
	}
	resp, err := p.http1.RoundTrip(req)
	if err == nil {
		p.known.Store(true)
		return resp, nil
	}
	if isHTTP2Frame(err) {
		p.http2Only.Store(true)
		p.known.Store(true)
	}
	// The error is another one if the frame arrives before the request is sent, or if the server resets the connection.
	switch p.probe(ctx); {
	case !p.http2Only.Load():
		return nil, err
	case r.body != nil:
		return nil, errors.New("the server speaks only HTTP/2, which it gets from now on: send the request again")
	case req.GetBody != nil:
		req.Body, _ = req.GetBody() // from memory
	}
	return p.http2.RoundTrip(req)
}

// isHTTP2Frame recognizes the error of net/http about a response that begins with the length of a short frame. The
// server has not processed the request then.
func isHTTP2Frame(err error) bool {
	return strings.Contains(err.Error(), `malformed HTTP response "\x00\x00`)
}

// probe finds out the server's protocol, unless it is known. It sends no request, which the application would see, but
// an empty connection. A server for HTTP/1.1 closes that. One for only HTTP/2 first sends its SETTINGS frame.
func (p *Proxy) probe(ctx context.Context) {
	if p.known.Load() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	const settings = 4 // the type of a frame, which follows three bytes of length
	var frame [4]byte
	if err := p.readEmpty(ctx, frame[:]); err == nil && frame[0] == 0 && frame[3] == settings {
		p.http2Only.Store(true)
		p.known.Store(true)
	}
}

// Accepts reports whether the server closes an empty connection, or writes to it. A connection that it never accepts is
// reset when it exits.
func (p *Proxy) Accepts(ctx context.Context) bool {
	err := p.readEmpty(ctx, make([]byte, 1))
	return err == nil || errors.Is(err, io.EOF)
}

// readEmpty fills b from a connection on which it sends nothing.
func (p *Proxy) readEmpty(ctx context.Context, b []byte) error {
	conn, err := p.dial(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })() // interrupts the read
	if err := closeWrite(conn); err != nil {
		return err
	}
	_, err = io.ReadFull(conn, b)
	return err
}
