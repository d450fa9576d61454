package noded

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/nodeagent"
	"github.com/rubato-faas/rubato/internal/objectstore"
)

const (
	// maxNested limits the requests in progress of one sandbox. Further ones get 429.
	maxNested = 256
	// lendAfter is how long a request waits before the core learns of it. Faster ones cause no reports.
	lendAfter = 10 * time.Millisecond
	// pollLend is how long a sandbox counts as waiting after it has polled for the result of an asynchronous call.
	pollLend = time.Second
)

// caller serves the requests of one sandbox. It knows the sandbox's calls, so that the function need not say how deep
// in a chain it is. A nil caller belongs to a function that calls none.
type caller struct {
	*nested
	sandbox  uint64
	template wire.NestedRequest
	slots    chan struct{} // semaphore of maxNested

	mu     sync.Mutex
	calls  map[string]*api.Invocation // in progress, by ID
	strays map[string]bool            // those of them with a nested call that may have missed their group
	last   int                        // depth of the call that completed last, or that the sandbox was started for
	polled map[string]bool            // paths of the results that it waits for, at most maxNested
}

func (n *nested) newCaller(sandbox uint64, run *wire.Run) *caller {
	if len(run.Fn.Calls) == 0 {
		return nil
	}
	return &caller{
		nested: n, sandbox: sandbox, slots: make(chan struct{}, maxNested), calls: map[string]*api.Invocation{},
		strays: map[string]bool{}, last: run.Call.Depth, polled: map[string]bool{},
		template: wire.NestedRequest{Node: n.cfg.Name, Tenant: run.Fn.Tenant, Function: run.Fn.Name, Version: run.Fn.Version},
	}
}

// begin notes a call of the sandbox, until end.
func (c *caller) begin(inv *api.Invocation) (end func()) {
	if c == nil {
		return func() {}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.calls[inv.ID] = inv
	return sync.OnceFunc(func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.calls, inv.ID)
		delete(c.strays, inv.ID)
		c.last = inv.Depth
	})
}

// depth returns the depth of the call that a request belongs to. Unless id names one in progress, it assumes the
// deepest. Naming another one gains nothing: that call could make the request itself, and its timeout ends the loop.
func (c *caller) depth(id string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.calls) == 0 {
		return c.last
	}
	depth := 0
	for _, inv := range c.candidatesLocked(id) {
		depth = max(depth, inv.Depth)
	}
	return depth
}

// candidatesLocked returns the calls that a request may belong to: the one that id names, or else all in progress.
func (c *caller) candidatesLocked(id string) []*api.Invocation {
	if inv := c.calls[id]; inv != nil {
		return []*api.Invocation{inv}
	}
	return slices.Collect(maps.Values(c.calls))
}

// parent returns the ID of the call that a request belongs to: the one that id names, or without an id the only one in
// progress. Otherwise it returns "".
func (c *caller) parent(id string) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, named := c.calls[id]; named {
		return id
	}
	if id == "" && len(c.calls) == 1 {
		for only := range c.calls {
			return only
		}
	}
	return ""
}

// inheritTrace gives a request that names no trace that of its parent, if that is known.
func (c *caller) inheritTrace(h http.Header, parent string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	namesTrace := h.Get("Traceparent") != "" || h.Get("X-Amzn-Trace-Id") != ""
	if inv := c.calls[parent]; inv != nil && inv.Trace != "" && !namesTrace {
		h.Set("Traceparent", inv.Trace)
	}
}

func (c *caller) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	select {
	case c.slots <- struct{}{}:
		defer func() { <-c.slots }()
	default:
		rejectNested(w, http.StatusTooManyRequests, api.CodeOverloaded,
			fmt.Sprintf("the sandbox has %d calls of other functions in progress, its limit", maxNested))
		return
	}
	m, named := c.template, r.Header.Get("X-Request-Id")
	m.ID, m.Depth, m.Parent = rand.Text(), c.depth(named), c.parent(named)
	c.inheritTrace(r.Header, m.Parent)
	m.Method, m.Target, m.Header = r.Method, r.URL.RequestURI(), r.Header
	delete(m.Header, "X-Request-Id") // the callee gets its own
	if headBytes(r) > wire.MaxNestedHeadBytes {
		rejectNested(w, http.StatusRequestHeaderFieldsTooLarge, api.CodeTooLarge,
			fmt.Sprintf("URL and headers of more than %d bytes", wire.MaxNestedHeadBytes))
		return
	}
	switch err := c.relay(w, r, &m, c.addGroup(&m, named)); {
	case errors.As(err, new(*http.MaxBytesError)):
		_, _ = io.CopyN(io.Discard, r.Body, maxDiscard) // many clients send the whole body before they read
		rejectNested(w, http.StatusRequestEntityTooLarge, api.CodeTooLarge,
			fmt.Sprintf("body of more than %d bytes, the limit between functions", api.MaxPayloadBytes))
	case err != nil:
		rejectNested(w, http.StatusServiceUnavailable, api.CodeUnavailable, err.Error())
	}
}

// maxDiscard is how much of a body that is too large is still read. After that, the connection closes.
const maxDiscard = 256 << 20

// relay sends m with the body of r, and writes the response, which check sees first. After an error it has written
// nothing.
func (c *caller) relay(
	w http.ResponseWriter, r *http.Request, m *wire.NestedRequest, check func(*wire.NestedResponse),
) (err error) {
	ctx := r.Context()
	requestKey, responseKey := objectstore.NestedKeys(m)
	m.Body, err = objectstore.PutNested(ctx, c.results, requestKey, http.MaxBytesReader(nil, r.Body, api.MaxPayloadBytes))
	if err != nil {
		return err
	}
	if r.Method == http.MethodGet && strings.HasPrefix(r.URL.Path, "/v1/invocations/") {
		c.notePoll(r.URL.Path)
	}
	stop := c.lendSlot()
	a, err := c.send(ctx, m)
	if stop(); err != nil {
		return err
	}
	check(a)
	body, size, err := objectstore.OpenNested(ctx, c.results, responseKey, a.Body)
	if err != nil {
		return err
	}
	defer func() { _ = body.Close() }() // the store deletes leftovers by age
	maps.Copy(w.Header(), a.Header)
	if r.Method != http.MethodHead {
		w.Header().Set("Content-Length", strconv.FormatInt(size, 10))
	}
	w.WriteHeader(a.Status)
	_, _ = io.Copy(w, body) // the function notices a short body by its length
	return nil
}

// lendSlot tells the core that the sandbox waits, from lendAfter until stop.
func (c *caller) lendSlot() (stop func()) {
	post := func(n int) { c.loop.post(nodeagent.Event{Kind: nodeagent.EvNested, Sandbox: c.sandbox, Nested: n}) }
	timer := time.AfterFunc(lendAfter, func() { post(1) })
	return func() {
		if !timer.Stop() {
			post(-1)
		}
	}
}

// notePoll lends a slot between polls, too: the call that the function polls for may need it.
func (c *caller) notePoll(path string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.polled[path] || len(c.polled) >= maxNested {
		return
	}
	c.polled[path] = true
	stop := c.lendSlot()
	time.AfterFunc(pollLend, func() {
		stop()
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.polled, path)
	})
}

func headBytes(r *http.Request) int {
	n := len(r.Method) + len(r.RequestURI)
	for name, values := range r.Header {
		for _, v := range values {
			n += len(name) + len(v) + len(": \r\n")
		}
	}
	return n
}

// rejectNested responds with an error in the gateway's format.
func rejectNested(w http.ResponseWriter, status int, code api.Code, message string) {
	if w.Header().Set("Content-Type", "application/json"); code != api.CodeTooLarge {
		w.Header().Set("Retry-After", "1")
	}
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(map[string]any{"code": code, "message": message}) // fails if the function has left
}
