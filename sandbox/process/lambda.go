package process

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/hosts"
	"github.com/rubato-faas/rubato/sandbox"
)

// maxErrorBytes limits an error document that a function reports.
const maxErrorBytes = 256 << 10

// answer is what the function returned for a call.
type answer struct {
	payload []byte
	rest    sandbox.Stream // what follows
	doc     []byte         // error document
	err     error          // the answer could not be read
}

// lambda is the server of the Lambda Runtime API for one process.
type lambda struct {
	fn    *api.Function
	limit int64 // of a result, in bytes

	listener net.Listener
	server   *http.Server
	served   chan struct{} // closed when the server's goroutine has ended
	stop     chan struct{} // closed to end waiting requests

	work   chan *invocation // calls for the process
	role   chan []byte      // for a spare: the environment of its function
	asked  chan struct{}    // gets a token when a spare asks for that
	failed chan []byte      // error document of a failed start
	hungUp chan struct{}    // gets a token when the last connection has closed

	mu       sync.Mutex
	rest     chan struct{}          // closed when the process asks for a call and has none, or has ended
	rested   bool                   // rest is closed
	ended    bool                   // the process has ended
	busy     bool                   // a call was sent and has no answer yet
	polls    int                    // requests that wait for a call
	conns    int                    // open connections
	current  map[string]*invocation // the calls that the process works on
	stopping bool
	handlers sync.WaitGroup // requests in progress; call Add only under mu, while not stopping
}

// invocation is a call that is given to the process.
type invocation struct {
	id      string
	payload []byte
	header  http.Header
	answers chan answer // has room for one
	streams bool        // its caller takes an answer that goes on
}

// newLambda makes a server on the node's loopback. user is the number of the user that the process runs as, or 0 for
// the node's own.
func newLambda(fn *api.Function, limit int64, user int) (*lambda, error) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("runtime api: %w", err)
	}
	return serveLambda(fn, limit, owned{ln, uint32(cmp.Or(user, os.Getuid()))}), nil
}

func serveLambda(fn *api.Function, limit int64, ln net.Listener) *lambda {
	l := &lambda{
		fn: fn, limit: limit, listener: ln, served: make(chan struct{}), stop: make(chan struct{}),
		work: make(chan *invocation), role: make(chan []byte), asked: make(chan struct{}, 1), failed: make(chan []byte, 1),
		hungUp: make(chan struct{}, 1), rest: make(chan struct{}), current: map[string]*invocation{},
	}
	l.server = &http.Server{
		Handler: l.counted(withoutPages(l.routes())), ConnState: l.connState,
		ReadHeaderTimeout: 10 * time.Second, MaxHeaderBytes: 2 << 20,
	}
	go l.serve()
	return l
}

func (l *lambda) routes() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /2018-06-01/runtime/invocation/next", l.next)
	mux.HandleFunc("GET /2018-06-01/runtime/function", l.function)
	mux.HandleFunc("POST /2018-06-01/runtime/invocation/{id}/response", l.response)
	mux.HandleFunc("POST /2018-06-01/runtime/invocation/{id}/error", l.invocationError)
	mux.HandleFunc("POST /2018-06-01/runtime/init/error", l.initError)
	mux.HandleFunc("POST /2020-01-01/extension/register", l.register)
	mux.HandleFunc("GET /2020-01-01/extension/event/next", l.event)
	return mux
}

func (l *lambda) serve() {
	defer close(l.served)
	_ = l.server.Serve(l.listener) // returns ErrServerClosed; if the listener breaks, calls time out
}

// addr returns the value of AWS_LAMBDA_RUNTIME_API.
func (l *lambda) addr() string { return l.listener.Addr().String() }

// withoutPages refuses requests of web pages, which browsers also send to loopback. Otherwise a page could take calls
// away and answer them. fetch in Node.js sends Sec-Fetch-Mode, too, and runtimes that write their requests by hand may
// have any word as Host; names of pages have a dot.
func withoutPages(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		named := strings.Contains(r.Host, ".") && !hosts.Local(r.Host, nil)
		if named || r.Header.Get("Origin") != "" || r.Header.Get("Sec-Fetch-Site") != "" {
			refuse(w, http.StatusForbidden, "Forbidden", "web pages cannot use the Runtime API")
			return
		}
		h.ServeHTTP(w, r)
	})
}

// counted counts requests in progress, so that close can wait for them.
func (l *lambda) counted(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		l.mu.Lock()
		if l.stopping {
			l.mu.Unlock()
			refuse(w, http.StatusServiceUnavailable, "Runtime.Stopping", "sandbox is closed")
			return
		}
		l.handlers.Add(1)
		l.mu.Unlock()
		defer l.handlers.Done()
		h.ServeHTTP(w, r)
	})
}

// close ends all requests and waits for them.
func (l *lambda) close() error {
	l.mu.Lock()
	l.stopping = true
	l.mu.Unlock()
	close(l.stop)
	err := l.server.Close()
	<-l.served
	l.handlers.Wait()
	return err
}

// connState counts open connections.
func (l *lambda) connState(_ net.Conn, to http.ConnState) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch to {
	case http.StateNew:
		l.conns++
	case http.StateClosed, http.StateHijacked:
		if l.conns--; l.conns == 0 {
			select {
			case l.hungUp <- struct{}{}:
			default:
			}
		}
	}
}

// settleWait limits settle, since a child that has left its process group can keep a connection open for ever.
const settleWait = time.Second

// settle waits until everything that an ended process had sent is handled, since its last answer can still be in a
// connection.
func (l *lambda) settle(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, settleWait)
	defer cancel()
	// The server accepts connections in their order. So when this one is answered, it knows all those of the process.
	c, err := l.dial(ctx)
	if err != nil {
		return // the server is closed and reads nothing more
	}
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	_, err = io.WriteString(c, "GET / HTTP/1.0\r\n\r\n")
	if err == nil {
		_, err = io.Copy(io.Discard, c)
	}
	if err = errors.Join(err, c.Close()); err != nil {
		return
	}
	for l.connected() {
		select {
		case <-l.hungUp:
		case <-ctx.Done():
			return
		}
	}
}

func (l *lambda) dial(ctx context.Context) (net.Conn, error) {
	if inner, ok := l.listener.(*inner); ok {
		return inner.dial(ctx, inner.port)
	}
	return new(net.Dialer).DialContext(ctx, "tcp", l.addr())
}

func (l *lambda) connected() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.conns > 0
}

// resting returns a channel that is closed when the process asks for its next call, or has ended.
// begin makes a new one.
func (l *lambda) resting() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.rest
}

func (l *lambda) restLocked() {
	if !l.rested {
		l.rested = true
		close(l.rest)
	}
}

// begin notes that a call is being sent.
func (l *lambda) begin() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.ended {
		l.busy, l.rested, l.rest = true, false, make(chan struct{})
	}
}

// end notes that the process has ended.
func (l *lambda) end() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ended = true
	l.restLocked()
}

// polling counts the requests that wait for a call. A process may send several, but gets one call at a time.
func (l *lambda) polling(more int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.polls += more
	if l.polls > 0 && !l.busy {
		l.restLocked()
	}
}

// next answers a request for the next call. It waits until there is one.
func (l *lambda) next(w http.ResponseWriter, r *http.Request) {
	l.polling(1)
	select {
	case inv := <-l.work:
		l.mu.Lock()
		l.polls-- // now, before the process can answer
		l.current[inv.id] = inv
		l.mu.Unlock()
		for k, v := range inv.header {
			w.Header()[k] = v
		}
		if _, err := w.Write(inv.payload); err != nil {
			l.finish(inv.id, answer{err: fmt.Errorf("%w: payload not received: %w", sandbox.ErrCrashed, err)})
		}
	case <-l.stop:
		l.polling(-1)
		refuse(w, http.StatusServiceUnavailable, "Runtime.Stopping", "sandbox is closed")
	case <-r.Context().Done():
		l.polling(-1)
	}
}

func (l *lambda) response(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Lambda-Runtime-Function-Response-Mode") == "streaming" && l.streams(r.PathValue("id")) {
		l.stream(w, r)
		return
	}
	body, err := readBody(w, r, l.limit)
	switch {
	case errors.Is(err, api.ErrTooLarge):
		l.finish(r.PathValue("id"), answer{err: fmt.Errorf("the function's result: %w", err)})
		refuse(w, http.StatusRequestEntityTooLarge, "RequestEntityTooLarge", "result is too large")
	case err != nil:
		l.finish(r.PathValue("id"), answer{err: fmt.Errorf("%w: result: %w", sandbox.ErrCrashed, err)})
		refuse(w, http.StatusBadRequest, "InvalidRequest", "result was cut off")
	case r.Trailer.Get("Lambda-Runtime-Function-Error-Type") != "":
		l.accept(w, r, answer{doc: reported(r)}) // the function failed while it streamed its result
	default:
		l.accept(w, r, answer{payload: body})
	}
}

func (l *lambda) invocationError(w http.ResponseWriter, r *http.Request) {
	body, err := readBody(w, r, maxErrorBytes)
	if err != nil {
		body = nil             // the function has failed in any case, and a header has the error's type
		r.Header.Del(thenNext) // this connection ends, so it must not get a call
	}
	l.accept(w, r, answer{doc: errorDocument(body, r.Header.Get("Lambda-Runtime-Function-Error-Type"))})
}

func (l *lambda) initError(w http.ResponseWriter, r *http.Request) {
	body, err := readBody(w, r, maxErrorBytes)
	if err != nil {
		body = nil
	}
	select {
	case l.failed <- errorDocument(body, r.Header.Get("Lambda-Runtime-Function-Error-Type")):
	default: // only the first counts
	}
	accepted(w)
}

// thenNext is a header of Rubato's own runtimes. With it, an answer is also the request for the next call: that saves
// one of the two requests of each call, in the function and here.
const thenNext = "Rubato-Then-Next"

// accept passes the answer on, if the process still works on that call.
func (l *lambda) accept(w http.ResponseWriter, r *http.Request, a answer) {
	if !l.finish(r.PathValue("id"), a) {
		refuse(w, http.StatusBadRequest, "InvalidRequestID", "no such invocation")
		return
	}
	if r.Header.Get(thenNext) != "" {
		l.next(w, r)
		return
	}
	accepted(w)
}

func (l *lambda) finish(id string, a answer) bool {
	l.mu.Lock()
	inv := l.current[id]
	if inv == nil {
		l.mu.Unlock()
		return false
	}
	delete(l.current, id)
	l.busy = false
	if l.polls > 0 {
		l.restLocked()
	}
	l.mu.Unlock()
	inv.answers <- a // never blocks: there is room for one, and each call is finished only once
	return true
}

func readBody(w http.ResponseWriter, r *http.Request, limit int64) ([]byte, error) {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, limit))
	var tooLarge *http.MaxBytesError
	if errors.As(err, &tooLarge) {
		return nil, fmt.Errorf("%w: above %d bytes", api.ErrTooLarge, limit)
	}
	return body, err
}

// errorDocument returns what the function reported, if that is JSON. Otherwise it makes a document with the error's
// type.
func errorDocument(body []byte, kind string) []byte {
	if len(body) > 0 && json.Valid(body) {
		return body
	}
	if kind == "" {
		kind = "Runtime.Unknown"
	}
	message := strings.ToValidUTF8(string(body), "?")
	doc, err := json.Marshal(map[string]string{"errorMessage": message, "errorType": kind})
	if err != nil {
		return []byte(`{"errorMessage":"","errorType":"Runtime.Unknown"}`) // cannot happen
	}
	return doc
}

func accepted(w http.ResponseWriter) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(http.StatusAccepted)
	_, _ = io.WriteString(w, `{"status":"OK"}`) // an error means that the process has ended
}

func refuse(w http.ResponseWriter, status int, kind, message string) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_, _ = fmt.Fprintf(w, `{"errorMessage":%q,"errorType":%q}`, message, kind) // as above
}
