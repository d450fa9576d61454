// Package httpio reads the bodies of requests and writes responses for the APIs of a gateway, at a minimum speed. It
// knows no routes and no tenants. Bodies and writers belong to the goroutine of their request, except for Body.Stop.
package httpio

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"net/http"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// minRate is the lowest speed of a body, in bytes per second, after the grace period. Without it, a slow sender could
// occupy a request and its memory for as long as it likes.
const minRate = 16 << 10

// clock limits how long the gateway waits for the client. The gateway's own time does not count.
type clock struct {
	grace, waited time.Duration
	bytes         int64 // received or sent
}

func (c *clock) until(now time.Time) time.Time {
	return now.Add(c.grace + time.Duration(float64(c.bytes)/minRate*float64(time.Second)) - c.waited)
}

func (c *clock) moved(began time.Time, n int) {
	c.bytes, c.waited = c.bytes+int64(n), c.waited+time.Since(began)
}

// Body is a request body. Reading it fails if the sender is too slow.
type Body struct {
	io.ReadCloser
	conn *http.ResponseController
	clock
	want int64 // the body's length; -1 if it is not known
	// done: the body has ended or failed, so there is nothing more to read.
	done bool
	// expecting: the sender waits until the server asks for the body (Expect: 100-continue). The first read asks.
	expecting bool
	stopped   atomic.Pointer[error] // see Stop
}

// Pacer limits how slowly clients may send requests and read responses.
type Pacer struct {
	// Grace is the time for any body. Long bodies get more, by minRate.
	Grace time.Duration
}

// Time returns how long a body of this size may take.
func (p Pacer) Time(bytes int) time.Duration {
	return p.Grace + time.Duration(bytes/minRate)*time.Second
}

// Handler gives h requests whose bodies, unless they are empty, are of type *Body. The original request keeps its body,
// because the server examines that one before it responds. If h leaves part of the body unread, the server reads up to
// serverDrains of it, under the same deadline. For more, see earlyWriter.
func (p Pacer) Handler(h http.HandlerFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Body == nil || r.Body == http.NoBody {
			h(w, r)
			return
		}
		body := &Body{
			ReadCloser: r.Body, conn: http.NewResponseController(w), grace: p.Grace, want: r.ContentLength,
			expecting: r.Header.Get("Expect") != "",
		}
		_ = body.deadline(time.Now().Add(p.Grace)) // fails if the connection is broken; then the first read fails, too
		paced := *r
		paced.Body = body
		if r.ProtoMajor == 1 { // in HTTP/2, a response may end before the request's body without harm
			w = &earlyWriter{ResponseWriter: w, body: body}
		}
		h(w, &paced)
		Drain(w)
	})
}

// deadline sets when reads fail; the zero time means never.
func (p *Body) deadline(at time.Time) error { return connError("body", p.conn.SetReadDeadline(at)) }

// connError wraps the error of an http.ResponseController. A test's httptest.ResponseRecorder supports no deadlines,
// which is no error.
func connError(what string, err error) error {
	if err == nil || errors.Is(err, http.ErrNotSupported) {
		return nil
	}
	return fmt.Errorf("%s: %w", what, err)
}

// Stop makes reads fail with err, also one that waits. Any goroutine may call it while the handler runs.
func (p *Body) Stop(err error) {
	p.stopped.Store(&err)
	_ = p.deadline(time.Unix(1, 0)) // fails if the connection is broken; then the read fails, too
}

// Stopped returns the error of Stop, or nil.
func (p *Body) Stopped() error {
	if err := p.stopped.Load(); err != nil {
		return *err
	}
	return nil
}

func (p *Body) Read(b []byte) (int, error) {
	began := time.Now()
	if err := p.deadline(p.until(began)); err != nil {
		return 0, err
	}
	if err := p.Stopped(); err != nil { // after the deadline, which may have replaced that of Stop
		return 0, err
	}
	p.expecting = false
	n, err := p.ReadCloser.Read(b)
	p.moved(began, n)
	if stopped := p.Stopped(); stopped != nil && errors.Is(err, os.ErrDeadlineExceeded) {
		return n, stopped // the sender may go on, so the body is not over
	}
	p.done = p.done || err != nil || p.bytes == p.want
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return n, fmt.Errorf("%w: the body came too slowly (%d bytes in %v): want it within %v, plus 1 s for each %d KiB",
			api.ErrInvalid, p.bytes, p.waited.Round(time.Millisecond), p.grace, minRate>>10)
	}
	if err == io.EOF || p.bytes == p.want { // from now on the server reads, to notice when the caller disconnects
		if derr := p.deadline(time.Time{}); derr != nil && err == nil {
			err = derr
		}
	}
	return n, err
}

// Limits of what the gateway still reads of a body after the response. Many clients send the whole body before they
// read the response. If the gateway closed the connection earlier, they would see a reset instead of the error.
const (
	drainBytes   = 256 << 20
	DrainTimeout = 10 * time.Second // or the grace period, if that is shorter
)

// serverDrains is how much of an unread body net/http itself reads before it responds.
const serverDrains = 256 << 10

// earlyWriter responds to a request with a body. If the response begins while serverDrains or more of the body are
// still to come, or after the body was stopped, it is sent at once, for clients that read while they send. After that,
// Drain reads the rest of the body, for clients that do not. Then the connection closes.
type earlyWriter struct {
	http.ResponseWriter
	body  *Body
	begun bool
	rest  bool // part of the body is still to be read
}

// Unwrap lets http.ResponseController find the original writer.
func (e *earlyWriter) Unwrap() http.ResponseWriter { return e.ResponseWriter }

func (e *earlyWriter) WriteHeader(status int) {
	if p := e.body; !e.begun && !p.done && !p.expecting &&
		(p.want < 0 || p.want-p.bytes >= serverDrains || p.Stopped() != nil) {
		e.rest = true
		e.Header().Set("Connection", "close")
		_ = p.conn.EnableFullDuplex() // fails only for a test's httptest.ResponseRecorder
	}
	e.begun = true
	e.ResponseWriter.WriteHeader(status)
}

func (e *earlyWriter) Write(b []byte) (int, error) {
	if !e.begun {
		e.WriteHeader(http.StatusOK)
	}
	return e.ResponseWriter.Write(b)
}

// Drain sends the complete response and then reads the rest of the request's body.
func Drain(w http.ResponseWriter) {
	e, ok := w.(*earlyWriter)
	if !ok || !e.rest {
		return
	}
	e.rest = false
	if e.body.conn.Flush() == nil && e.body.deadline(time.Now().Add(min(e.body.grace, DrainTimeout))) == nil {
		_, _ = io.CopyN(io.Discard, e.body.ReadCloser, drainBytes) // an error does not matter: the connection closes
	}
}

// ReadAll reads n bytes, or everything if n is not known. Memory grows with the bytes received, not with n: a sender
// can announce more than it sends.
func ReadAll(r io.Reader, n int64) ([]byte, error) {
	if n <= 0 {
		return io.ReadAll(r)
	}
	b := make([]byte, 0, min(n, api.InlineBytes))
	for int64(len(b)) < n {
		b = slices.Grow(b, int(min(n-int64(len(b)), max(int64(len(b)), 1))))
		k, err := io.ReadFull(r, b[len(b):min(int64(cap(b)), n)])
		if b = b[:len(b)+k]; err != nil {
			if errors.Is(err, io.EOF) {
				err = io.ErrUnexpectedEOF
			}
			return b, err
		}
	}
	return b, nil
}

// ReadError is the error of a request whose body ended too early. Unless the gateway rejected the body, the caller has
// disconnected.
func ReadError(err error) error {
	if errors.Is(err, api.ErrInvalid) || errors.Is(err, api.ErrOverloaded) {
		return err
	}
	return fmt.Errorf("%w: payload not read: %w", api.ErrCanceled, err)
}

// IsTooLarge reports whether a body has exceeded the limit of http.MaxBytesReader.
func IsTooLarge(err error) bool { return errors.As(err, new(*http.MaxBytesError)) }

// Verifier is a body with a known SHA-256. If it has another one, its reader gets an error instead of the last chunk.
type Verifier struct {
	io.ReadCloser
	Want     [sha256.Size]byte
	Length   int64                  // of the body; below 0 if it is not known
	Mismatch func(sum []byte) error // makes the error
	Err      error                  // from Mismatch

	sum  hash.Hash
	read int64
}

func (v *Verifier) Read(p []byte) (int, error) {
	if v.Err != nil {
		return 0, v.Err
	}
	if v.sum == nil {
		v.sum = sha256.New()
	}
	n, err := v.ReadCloser.Read(p)
	v.sum.Write(p[:n])
	if v.read += int64(n); err == io.EOF || v.read == v.Length {
		if sum := v.sum.Sum(nil); [sha256.Size]byte(sum) != v.Want {
			v.Err = v.Mismatch(sum)
			return 0, v.Err
		}
	}
	return n, err
}
