package runtimeapi

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strconv"
	"strings"

	"github.com/rubato-faas/rubato/internal/base/hosts"
	"github.com/rubato-faas/rubato/internal/sandbox"
	"github.com/rubato-faas/rubato/internal/sandbox/internal/stage"
)

const (
	// errorType is the header or trailer with the type of a function's error.
	errorType = "Lambda-Runtime-Function-Error-Type"
	// thenNext is a header of Rubato's own runtimes. With it, a result is also the poll for the next invocation. That
	// saves one of the two requests of each call, in the function and here.
	thenNext = "Rubato-Then-Next"
)

// routes returns the handlers. They ignore errors of writes, which mean that the process has exited.
func (s *Server) routes() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /2018-06-01/runtime/invocation/next", identified(s.next))
	mux.HandleFunc("GET /2018-06-01/runtime/function", identified(s.assignment))
	mux.HandleFunc("POST /2018-06-01/runtime/invocation/{id}/response", s.response)
	mux.HandleFunc("POST /2018-06-01/runtime/invocation/{id}/error", s.invocationError)
	mux.HandleFunc("POST /2018-06-01/runtime/init/error", identified(s.initError))
	mux.HandleFunc("POST /2020-01-01/extension/register", identified(s.register))
	mux.HandleFunc("GET /2020-01-01/extension/event/next", identified(func(w http.ResponseWriter, r *http.Request) {
		longPoll[struct{}](s, w, r, nil) // there are no events
	}))
	return mux
}

// guard rejects requests after Close, and those of web pages, which browsers also send to loopback. Otherwise a page
// could take invocations and post their results. fetch in Node.js sends Sec-Fetch-Mode, too, and runtimes that write
// their requests without an HTTP library may have any word as Host; host names of pages have a dot.
func (s *Server) guard(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !s.running.TryRLock() {
			rejectClosed(w)
			return
		}
		defer s.running.RUnlock()
		if route := s.nested.Load(); route.matches(r) {
			route.ServeHTTP(w, r)
			return
		}
		named := strings.Contains(r.Host, ".") && !hosts.Local(r.Host, nil)
		if named || r.Header.Get("Origin") != "" || r.Header.Get("Sec-Fetch-Site") != "" {
			reject(w, http.StatusForbidden, "Forbidden", "web pages cannot use the Runtime API")
			return
		}
		h.ServeHTTP(w, r)
	})
}

// longPoll waits for a value from c. If the server closes or the client disconnects first, the request is over.
func longPoll[T any](s *Server, w http.ResponseWriter, r *http.Request, c <-chan T) (v T, ok bool) {
	select {
	case v = <-c:
		return v, true
	case <-s.stop:
		rejectClosed(w)
	case <-r.Context().Done():
	}
	return v, false
}

func (s *Server) next(w http.ResponseWriter, r *http.Request) {
	s.calls.update(func(c *calls) { c.polls++ })
	inv, ok := longPoll(s, w, r, s.Invocations)
	s.calls.update(func(c *calls) { // now, before the process can post a result
		if c.polls--; ok {
			c.current[inv.id] = inv
		}
	})
	if !ok {
		return
	}
	maps.Copy(w.Header(), inv.header)
	if _, err := w.Write(inv.payload); err != nil {
		s.calls.finish(inv.id, Outcome{Err: fmt.Errorf("%w: payload not received: %w", sandbox.ErrCrashed, err)})
	}
}

// assignment gives a pre-started interpreter the environment of its function.
func (s *Server) assignment(w http.ResponseWriter, r *http.Request) {
	offer(s.Unassigned, struct{}{})
	if a, ok := longPoll(s, w, r, s.Assignments); ok {
		s.fn.Store(a.Function)
		env, _ := json.Marshal(a.Env)                            // strings cannot fail
		w.Header().Set("Content-Length", strconv.Itoa(len(env))) // the runtimes need it
		_, _ = w.Write(env)
	}
}

func (s *Server) response(w http.ResponseWriter, r *http.Request) {
	id := r.PathValue("id")
	inv := s.calls.find(id)
	// A body of unknown length can be a stream, too: aws-lambda-go posts a handler's io.Reader like any other result. But
	// for a request to the URL it can be a document that the gateway must parse.
	if inv != nil && inv.streams && (isStream(r) || r.ContentLength < 0 && !inv.fromURL()) {
		s.stream(w, r, inv)
		return
	}
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, s.limit))
	switch _, tooLarge := errors.AsType[*http.MaxBytesError](err); {
	case tooLarge:
		s.calls.finish(id, Outcome{Err: stage.ResultTooLarge(s.limit)})
		reject(w, http.StatusRequestEntityTooLarge, "RequestEntityTooLarge", "result is too large")
	case err != nil:
		s.calls.finish(id, Outcome{Err: truncated(err)})
		reject(w, http.StatusBadRequest, "InvalidRequest", "result was cut off")
	case r.Trailer.Get(errorType) != "": // the function failed while it streamed its result
		s.accept(w, r, sandbox.Result{FunctionError: trailerError(r)})
	default:
		if inv != nil && isStream(r) && inv.fromURL() {
			if resp, ok := parseResponse(r.Header.Get("Content-Type"), body, true); ok {
				body = resp.buffered(s.limit)
			}
		}
		s.accept(w, r, sandbox.Result{Payload: body})
	}
}

// truncated wraps the error from reading a result.
func truncated(err error) error { return fmt.Errorf("%w: result: %w", sandbox.ErrCrashed, err) }

func (s *Server) invocationError(w http.ResponseWriter, r *http.Request) {
	s.accept(w, r, sandbox.Result{FunctionError: readError(w, r)})
}

func (s *Server) initError(w http.ResponseWriter, r *http.Request) {
	offer(s.InitErrors, readError(w, r)) // only the first counts
	accepted(w)
}

// register accepts the registration of an extension. The runtimes for Rust and Go register one without events,
// only to get SIGTERM before they are killed. Here every function gets it.
func (s *Server) register(w http.ResponseWriter, _ *http.Request) {
	fn := s.fn.Load()
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Lambda-Extension-Identifier", rand.Text())
	_ = json.NewEncoder(w).Encode(map[string]string{
		"functionName": fn.Name, "functionVersion": strconv.FormatUint(fn.Version, 10), "handler": fn.Name,
	})
}

// accept delivers the result, if the process still works on that invocation.
func (s *Server) accept(w http.ResponseWriter, r *http.Request, res sandbox.Result) {
	switch {
	case !s.calls.finish(r.PathValue("id"), Outcome{Result: res}):
		rejectUnknown(w)
	case r.Header.Get(thenNext) != "":
		identified(s.next)(w, r)
	default:
		accepted(w)
	}
}

// readError reads the error document that a function posts.
func readError(w http.ResponseWriter, r *http.Request) []byte {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, stage.MaxErrorBytes))
	if err != nil {
		body = nil             // the function has failed in any case, and a header has the error's type
		r.Header.Del(thenNext) // this connection closes, so it must not get an invocation
	}
	return errorDocument(body, r.Header.Get(errorType))
}

// errorDocument returns what the function reported, if that is JSON. Otherwise it makes a document of this type.
func errorDocument(body []byte, kind string) []byte {
	if json.Valid(body) {
		return body
	}
	return stage.ErrorDocument(cmp.Or(kind, "Runtime.Unknown"), string(body))
}

// ErrorText returns the error of an error document, without its stack: the function's log has that.
func ErrorText(doc []byte) string {
	var e struct{ ErrorType, ErrorMessage string }
	if json.Unmarshal(doc, &e) != nil || e.ErrorMessage == "" {
		return string(doc)
	}
	return strings.TrimPrefix(e.ErrorType+": "+e.ErrorMessage, ": ")
}

func accepted(w http.ResponseWriter) { respond(w, http.StatusAccepted, []byte(`{"status":"OK"}`)) }

func rejectClosed(w http.ResponseWriter) {
	reject(w, http.StatusServiceUnavailable, "Runtime.Stopping", "sandbox is closed")
}

func rejectUnknown(w http.ResponseWriter) {
	reject(w, http.StatusBadRequest, "InvalidRequestID", "no such invocation")
}

func reject(w http.ResponseWriter, status int, kind, message string) {
	respond(w, status, stage.ErrorDocument(kind, message))
}

func respond(w http.ResponseWriter, status int, doc []byte) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Content-Length", strconv.Itoa(len(doc))) // so that a flush completes the response
	w.WriteHeader(status)
	_, _ = w.Write(doc)
}
