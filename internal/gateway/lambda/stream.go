package lambda

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/aws/smithy-go/eventstream"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/gateway"
)

// invokeStream serves InvokeWithResponseStream: POST /2021-11-15/functions/{name}/response-streaming-invocations.
func (s *invoker) invokeStream(w http.ResponseWriter, r *http.Request, c gateway.Caller) error {
	return s.calls.Serve(w, r, c, s.readStream, s.respondStream)
}

func (s *invoker) readStream(r *http.Request, c gateway.Caller) (*api.Invocation, error) {
	switch kind := r.Header.Get("X-Amz-Invocation-Type"); kind {
	case "", "RequestResponse", "DryRun":
	default:
		return nil, fmt.Errorf("%w: header X-Amz-Invocation-Type %.80q: want RequestResponse or DryRun",
			api.ErrInvalid, kind)
	}
	inv, err := s.read(r, c)
	if inv != nil {
		inv.Streams = inv.IdemKey == "" // several callers may share the result of a key
	}
	return inv, err
}

// completion is the payload of the event InvokeComplete.
type completion struct {
	ErrorCode    string `json:",omitempty"`
	ErrorDetails string `json:",omitempty"`
	LogResult    string `json:",omitempty"`
}

// respondStream sends the result as PayloadChunk events, and then InvokeComplete.
func (s *invoker) respondStream(w http.ResponseWriter, r *http.Request, c gateway.Caller, a *wire.Response,
	inv *api.Invocation) error {
	if writeRetryable(w, c, a, inv) {
		return nil
	}
	gateway.TimingHeaders(w.Header(), a)
	w.Header().Set("X-Amz-Executed-Version", s.executedVersion(inv, a))
	w.Header().Set("Content-Type", "application/vnd.amazon.eventstream")
	w.WriteHeader(http.StatusOK)
	out := &eventWriter{FlushWriter: s.pacer.Writer(w), encoder: eventstream.NewEncoder()}

	var failure []byte
	timing, began := a.Timing, time.Now()
	if a.Code != api.CodeOK {
		failure = errorDocument(a)
	} else if err := s.copyResult(r.Context(), out, a); errors.Is(err, api.ErrFunction) {
		failure = newErrorDocument("Runtime.StreamError", err.Error())
	} else if err != nil {
		failure = newErrorDocument("Rubato."+string(api.CodeUnavailable), err.Error())
	}
	if a.Streams {
		timing.RunMs += time.Since(began).Seconds() * 1000
	}
	end := completion{ErrorCode: errorCode(failure), ErrorDetails: string(failure)}
	if wantsTail(r) {
		end.LogResult = base64.StdEncoding.EncodeToString(s.tail(r, inv, &timing))
	}
	doc, _ := json.Marshal(end) // cannot fail: it has only strings
	if err := out.event("InvokeComplete", "application/json", doc); err != nil {
		panic(http.ErrAbortHandler) // closes the connection, so that half a stream does not look complete
	}
	return nil
}

// copyResult writes a result, whether it is inline, stored or streamed.
func (s *invoker) copyResult(ctx context.Context, out gateway.FlushWriter, a *wire.Response) error {
	if a.ResultRef != "" {
		stored, _, err := s.results.Get(ctx, a.ResultRef)
		if err != nil {
			return fmt.Errorf("result: %w", err)
		}
		defer stored.Close()
		_, err = io.Copy(out, stored)
		return err
	}
	_, err := out.Write(a.Result)
	if a.Streams { // also after an error: it tells the node that the caller has left
		err = errors.Join(err, s.calls.CopyRest(ctx, out, a))
	}
	return err
}

// errorCode returns the type in an error document, or "" if there is no document.
func errorCode(doc []byte) string {
	if doc == nil {
		return ""
	}
	var e struct{ ErrorType string }
	if json.Unmarshal(doc, &e) != nil || e.ErrorType == "" {
		return "Unhandled"
	}
	return e.ErrorType
}

// eventWriter writes the event stream encoding of AWS.
type eventWriter struct {
	gateway.FlushWriter
	encoder *eventstream.Encoder
}

// Write sends a PayloadChunk event, unless b is empty.
func (e *eventWriter) Write(b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil
	}
	if err := e.event("PayloadChunk", "application/octet-stream", b); err != nil {
		return 0, err
	}
	return len(b), nil
}

func (e *eventWriter) event(kind, contentType string, payload []byte) error {
	return e.encoder.Encode(e.FlushWriter, eventstream.Message{Payload: payload, Headers: eventstream.Headers{
		{Name: ":event-type", Value: eventstream.StringValue(kind)},
		{Name: ":content-type", Value: eventstream.StringValue(contentType)},
		{Name: ":message-type", Value: eventstream.StringValue("event")},
	}})
}
