package attached

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/chunks"
	"github.com/rubato-faas/rubato/internal/sandbox"
)

// The only headers that are forwarded. Others could carry a caller's credentials, or the server's cookies and
// addresses.
var (
	requestHeaders  = []string{"Accept", "Anthropic-Beta", "Anthropic-Version", "User-Agent"}
	responseHeaders = []string{"Cache-Control", "Content-Encoding", "Content-Type", "Retry-After"}
)

// bufferTimeout is how long a short response that is not an event stream may take to complete after its first bytes.
// Until then, the call can still run elsewhere.
const bufferTimeout = time.Second

// Model returns the sandbox of a loaded model. All errors of its calls are recoverable, and closing it does not unload
// the model.
func (s *Server) Model(name string) sandbox.Sandbox { return model{s, name} }

type model struct {
	*Server
	name string
}

func (model) Close() error { return nil }

// Invoke returns when the first bytes of the response's body have arrived. If the server fails before, the error wraps
// api.ErrUnavailable, and State shows whether it is down.
func (m model) Invoke(ctx context.Context, call *sandbox.Call) (*sandbox.Result, error) {
	r := call.HTTP
	if r == nil || r.Method != http.MethodPost || r.Duplex() || !slices.Contains(api.ModelPaths, r.Target) {
		return nil, sandbox.Recoverable(fmt.Errorf("%w: a model takes only POST requests to %s",
			api.ErrInvalid, strings.Join(api.ModelPaths, ", ")))
	}
	res, err := m.forward(ctx, call)
	if err == nil && !m.suspect(res.HTTP.Status) {
		return res, nil
	}
	m.refresh(ctx)
	cause := cmp.Or(sandbox.StopError(ctx), m.unavailable(m.name))
	switch {
	case cause != nil:
	case err != nil:
		cause = failed(err)
	case res.HTTP.Status == http.StatusUnauthorized: // the caller would assume that its own key is wrong
		cause = failed(&responseError{path: r.Target, status: res.HTTP.Status})
	default:
		return res, nil
	}
	return nil, sandbox.Recoverable(cause)
}

// suspect notes a call's status, and reports whether it can mean that the server is down or has lost the model.
func (s *Server) suspect(status int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.keyRejected = status == http.StatusUnauthorized
	return s.keyRejected || status == http.StatusNotFound || status >= http.StatusInternalServerError
}

// forward sends a call. ctx cancels the request only until it returns: Result.Rest lasts until it is closed.
func (m model) forward(ctx context.Context, call *sandbox.Call) (*sandbox.Result, error) {
	ctx, cancel, detach := m.requestContext(ctx)
	defer detach()
	entry, c, release := m.use(m.name)
	done := func() { cancel(); release() }
	header := only(call.HTTP.Header, requestHeaders)
	if call.Trace != "" {
		header.Set("Traceparent", call.Trace)
	}
	payload, addedUsage := m.edits(entry, call.HTTP.Target).apply(call.Payload)
	began := time.Now()
	resp, err := m.client.send(ctx, http.MethodPost, call.HTTP.Target, payload, header)
	if err != nil {
		done()
		return nil, err
	}
	succeeded := resp.StatusCode == http.StatusOK
	events := succeeded && strings.HasPrefix(resp.Header.Get("Content-Type"), "text/event-stream")
	if c != nil && succeeded && call.HTTP.Target != api.PathCountTokens {
		count := func(t tokens, whole bool) {
			m.mu.Lock()
			defer m.mu.Unlock()
			if m.usage = addUsage(m.usage, call.Tenant, m.name, t); whole && t.output > 0 {
				c.rate.add(t.output, time.Since(began))
			}
			m.publishLocked()
		}
		resp.Body = &observer{ReadCloser: resp.Body, events: events, dropUsage: addedUsage, done: count}
	}
	body := chunks.NewReader(resp.Body, done)
	res := &sandbox.Result{HTTP: &api.HTTPResponse{Status: resp.StatusCode, Header: only(resp.Header, responseHeaders)}}
	if res.Payload, err = begin(body, events); err == nil && succeeded {
		res.Rest = body
		return res, nil
	}
	_ = body.Close() // the rest of a long error is dropped: the call cannot run elsewhere while it has a stream
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	return res, nil
}

// edits returns the changes that a request needs for this server.
func (m model) edits(entry listed, path string) (e edits) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.inv.kind != api.ServerOllama || entry.alias != "" { // Ollama accepts each spelling, and repeats it
		e.model = entry.id
	}
	e.noStore = path == api.PathResponses
	e.usage = m.inv.usageOnRequest && (path == api.PathChat || path == api.PathCompletions)
	return e
}

// begin waits for the first bytes of a body. The error is io.EOF if they are all of it.
func begin(body *chunks.Reader, events bool) (first []byte, err error) {
	for len(first) == 0 && err == nil {
		if events {
			first, err = body.Next(api.MaxTimeout)
			continue
		}
		var complete bool
		if first, complete, err = body.Start(bufferTimeout); complete {
			err = io.EOF
		}
	}
	return first, err
}

func only(from http.Header, names []string) http.Header {
	to := http.Header{}
	for _, name := range names {
		if values := from[name]; len(values) > 0 {
			to[name] = values
		}
	}
	return to
}
