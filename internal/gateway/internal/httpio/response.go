package httpio

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strconv"
	"time"
	"unicode/utf8"
)

// StatusClientClosed is nginx's status for a client that disconnected before the response.
const StatusClientClosed = 499

// IsJSON also checks for UTF-8, because json.Valid accepts strings with any bytes.
func IsJSON(b []byte) bool { return utf8.Valid(b) && json.Valid(b) }

// ContentHeaders describes a body of JSON or bytes. The length lets a client that is still sending its own body see
// where the response ends.
func ContentHeaders(h http.Header, size int64, asJSON bool) {
	contentType := "application/octet-stream"
	if asJSON {
		contentType = "application/json"
	}
	h.Set("Content-Type", contentType)
	h.Set("Content-Length", strconv.FormatInt(size, 10))
}

// WriteError responds with an error in JSON. 429 and 503 always have Retry-After.
func WriteError(w http.ResponseWriter, status int, body []byte, retryMs int64) {
	if status == http.StatusTooManyRequests || status == http.StatusServiceUnavailable {
		w.Header().Set("Retry-After", strconv.FormatInt(max((retryMs+999)/1000, 1), 10))
	}
	ContentHeaders(w.Header(), int64(len(body)), true)
	w.WriteHeader(status)
	_, _ = w.Write(body) // fails only if the caller has disconnected
}

// JSON responds with a value. With status 204 it sends none.
func (p Pacer) JSON(w http.ResponseWriter, status int, v any) (err error) {
	if status == http.StatusNoContent {
		w.WriteHeader(status)
		return nil
	}
	b, _ := v.(json.RawMessage) // Marshal would copy it twice
	if b == nil {
		b, err = json.Marshal(v)
	}
	if err == nil {
		p.Bytes(w, status, append(b, '\n'), true)
	}
	return err
}

// Bytes responds with a body from memory.
func (p Pacer) Bytes(w http.ResponseWriter, status int, b []byte, asJSON bool) {
	ContentHeaders(w.Header(), int64(len(b)), asJSON)
	w.WriteHeader(status)
	_ = p.Send(w, bytes.NewReader(b)) // fails only if the caller has disconnected or is too slow
}

// Send writes a response body.
func (p Pacer) Send(w http.ResponseWriter, body io.Reader) error {
	out := p.Writer(w)
	_, err := io.Copy(out, body)
	return errors.Join(err, out.deadline(time.Time{}))
}

// Writer writes a response body. The client must read at minRate, because it occupies a request as a sender does.
type Writer struct {
	w    io.Writer
	conn *http.ResponseController
	clock
}

// Writer begins a response body.
func (p Pacer) Writer(w http.ResponseWriter) *Writer {
	return &Writer{w: w, conn: http.NewResponseController(w), grace: p.Grace}
}

func (p *Writer) deadline(at time.Time) error {
	return connError("response", p.conn.SetWriteDeadline(at))
}

// chunkBytes is how much of a response is written under one deadline.
const chunkBytes = 64 << 10

func (p *Writer) Write(b []byte) (sent int, err error) {
	for sent < len(b) && err == nil { // in chunks, each with a new deadline
		began, n := time.Now(), 0
		if err = p.deadline(p.until(began)); err == nil {
			n, err = p.w.Write(b[sent:min(len(b), sent+chunkBytes)])
			p.moved(began, n)
			sent += n
		}
	}
	return sent, err
}

// Flush sends what the server has buffered. The body may then pause for any time.
func (p *Writer) Flush() error {
	if err := connError("response", p.conn.Flush()); err != nil {
		return err
	}
	return p.deadline(time.Time{}) // with HTTP/2, a deadline also resets a stream that is idle
}
