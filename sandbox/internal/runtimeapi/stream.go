package runtimeapi

import (
	"bytes"
	"encoding/base64"
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/sandbox"
	"github.com/rubato-faas/rubato/sandbox/internal/stage"
)

// stream passes a result on while it arrives. The function waits until its caller has all of it.
func (s *Server) stream(w http.ResponseWriter, r *http.Request) {
	done := make(chan struct{})
	body := stage.NewStream(trailerReader{r}, func() { close(done) })
	first, complete, err := body.Start()
	const withHead = "application/vnd.awslambda.http-integration-response"
	for err == nil && !complete && r.Header.Get("Content-Type") == withHead &&
		!bytes.Contains(first, []byte(api.StreamSeparator)) && len(first) < api.InlineBytes {
		var b []byte
		if b, err = body.Next(time.Second); errors.Is(err, io.EOF) {
			complete, err = true, nil
		}
		first = append(first, b...)
	}
	o := Outcome{Result: sandbox.Result{Payload: first}}
	switch reported, failed := errors.AsType[*functionError](err); {
	case failed:
		o.Result = sandbox.Result{FunctionError: reported.doc}
	case err != nil:
		o.Err = truncated(err)
	case !complete:
		o.Rest = body
	}
	if o.Rest == nil {
		_ = body.Close() // it was read, or is broken
	}
	if !s.calls.finish(r.PathValue("id"), o) {
		_ = body.Close()
		rejectUnknown(w)
		return
	}
	select {
	case <-done:
	case <-s.stop:
		_ = body.Close()
	}
	accepted(w)
}

// trailerReader reads a streamed result. If the trailers report that the function failed, it ends with a functionError.
type trailerReader struct{ r *http.Request }

func (t trailerReader) Close() error { return t.r.Body.Close() }

func (t trailerReader) Read(b []byte) (int, error) {
	n, err := t.r.Body.Read(b)
	if errors.Is(err, io.EOF) && t.r.Trailer.Get(errorType) != "" {
		return n, &functionError{trailerError(t.r)}
	}
	return n, err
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
