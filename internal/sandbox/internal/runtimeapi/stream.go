package runtimeapi

import (
	"bytes"
	"encoding/base64"
	"errors"
	"io"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/chunks"
	"github.com/rubato-faas/rubato/internal/sandbox"
)

const (
	// bufferTimeout is how long a result may take to complete, so that it need not be streamed.
	bufferTimeout = 5 * time.Millisecond
	// lingerTimeout is how long the connection of an interrupted upload stays open, so that the function can read the
	// response. If it saw a reset instead, aws-lambda-go would exit, and fail its other calls.
	lingerTimeout = time.Second
)

// isStream reports whether a function posts its result as a stream. aws-lambda-go says so only by the content type.
func isStream(r *http.Request) bool {
	return r.Header.Get("Lambda-Runtime-Function-Response-Mode") == "streaming" ||
		hasPrelude(r.Header.Get("Content-Type"))
}

// stream forwards a result as it arrives. The function waits until its caller has all of it, or has disconnected.
func (s *Server) stream(w http.ResponseWriter, r *http.Request, inv *Invocation) {
	up, closed := &upload{r: r, conn: http.NewResponseController(w)}, make(chan struct{})
	body := chunks.NewReader(up, func() { close(closed) })
	o := firstOutcome(body, r.Header.Get("Content-Type"), inv.fromURL())
	known := s.calls.finish(inv.id, o)
	if known && o.Rest != nil {
		select {
		case <-closed:
		case <-inv.abandoned:
		case <-s.stop:
		}
	}
	_ = body.Close() // cannot fail
	if up.interrupted {
		w.Header().Set("Connection", "close")
		defer s.linger(up.conn)
	}
	if known {
		accepted(w)
	} else {
		rejectUnknown(w)
	}
}

// linger sends the response, and keeps the connection open for lingerTimeout.
func (s *Server) linger(conn *http.ResponseController) {
	if conn.Flush() != nil {
		return // the function has disconnected
	}
	select {
	case <-time.After(lingerTimeout):
	case <-s.stop:
	}
}

// firstOutcome reads the beginning of a streamed result. fromURL: the result becomes an HTTP response.
func firstOutcome(body sandbox.Stream, contentType string, fromURL bool) Outcome {
	first, err := readFirst(body, hasPrelude(contentType))
	complete := errors.Is(err, io.EOF)
	// An HTTP response that has not begun can still be an error. Other callers get the bytes first, and then the error.
	if err != nil && !complete && (fromURL || len(first) == 0) {
		if reported, ok := errors.AsType[*functionError](err); ok {
			return Outcome{FunctionError: reported.doc}
		}
		return Outcome{Err: truncated(err)}
	}
	o := Outcome{Payload: first}
	if fromURL {
		if resp, ok := parseResponse(contentType, first, complete); ok {
			o.Payload = resp.streamed()
		}
	}
	if !complete {
		o.Rest = body
	}
	return o
}

// readFirst returns what arrives within bufferTimeout, and with prelude at least the prelude. The error is io.EOF if
// that is the whole result.
func readFirst(body sandbox.Stream, prelude bool) (first []byte, err error) {
	for end := time.Now().Add(bufferTimeout); err == nil && len(first) <= chunks.MaxBytes; {
		wait := time.Until(end)
		if prelude && !bytes.Contains(first, []byte(api.StreamSeparator)) {
			wait = time.Minute // the call's deadline limits the whole wait
		}
		if wait <= 0 {
			break
		}
		var b []byte
		b, err = body.Next(wait)
		first = append(first, b...)
	}
	return first, err
}

// upload is the body of a streamed result. It ends with io.EOF only if the function has completed it, and with a
// functionError if the trailers report one.
type upload struct {
	r           *http.Request
	conn        *http.ResponseController
	ended       atomic.Bool
	interrupted bool // Close came before the end, so the connection is unusable
}

func (u *upload) Read(b []byte) (int, error) {
	n, err := u.r.Body.Read(b)
	u.ended.Store(err != nil)
	if errors.Is(err, io.EOF) && u.r.Trailer.Get(errorType) != "" {
		return n, &functionError{trailerError(u.r)}
	}
	return n, err
}

// Close interrupts the upload, also a Read that waits. Closing the request's body alone would read it to its end.
func (u *upload) Close() error {
	if u.interrupted = !u.ended.Load(); u.interrupted {
		_ = u.conn.SetReadDeadline(time.Unix(1, 0)) // fails if the connection is closed; then reads fail, too
	}
	return nil
}

// trailerError returns the error document after a streamed result. It is encoded in Base64.
func trailerError(r *http.Request) []byte {
	doc, err := base64.StdEncoding.DecodeString(r.Trailer.Get("Lambda-Runtime-Function-Error-Body"))
	if err != nil {
		doc = nil
	}
	return errorDocument(doc, r.Trailer.Get(errorType))
}

// functionError is an error that a function reports.
type functionError struct{ doc []byte }

func (e *functionError) Error() string { return ErrorText(e.doc) }
