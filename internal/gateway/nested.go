package gateway

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/callid"
	"github.com/rubato-faas/rubato/internal/base/handover"
	"github.com/rubato-faas/rubato/internal/objectstore"
)

// Nested calls: a node passes on the HTTP request of a function. The gateway checks it against the function's
// api.Extras.Calls in its own catalog, and then serves it like a request with a call-only token of the tenant.

// nestedCaller is in the context of a request of a function.
type nestedCaller struct {
	Identity
	requestID string
	group     *api.Group // that its asynchronous call joins
	accepted  bool       // the scheduler has accepted its call
}

type nestedKey struct{}

// nestedOf returns nil for a request that did not come from a function.
func nestedOf(r *http.Request) *nestedCaller {
	c, _ := r.Context().Value(nestedKey{}).(*nestedCaller)
	return c
}

// NestedAPI is an API with which functions call others.
type NestedAPI struct {
	// Callee returns the function that Handler would call for a request, or an error if that is not a call. tenant is
	// empty unless the request names one.
	Callee func(*http.Request) (tenant, name string, err error)
	// Handler gets the requests that are allowed. It authenticates them with Auth.Check.
	Handler    http.Handler
	WriteError func(w http.ResponseWriter, requestID string, err error)
}

// ServeNested serves a function's request. Canceling ctx cancels its call.
func (g *Gateway) ServeNested(ctx context.Context, m *wire.NestedRequest) *wire.NestedResponse {
	return g.ServeNestedAPI(ctx, m, &NestedAPI{Callee: calleeOf, Handler: g.Handler(), WriteError: writeError})
}

// ServeNestedAPI is ServeNested for a request of any API.
func (g *Gateway) ServeNestedAPI(ctx context.Context, m *wire.NestedRequest, via *NestedAPI) *wire.NestedResponse {
	w := &bufferedResponse{header: http.Header{}, memory: g.Admission.Meter(m.Tenant, nil)}
	defer w.memory.Release()
	caller := &nestedCaller{
		Tenant: m.Tenant, CallOnly: true, Depth: max(m.Depth, 0) + 1, Parent: parentOf(m),
		Credential: "function " + m.Function,
		requestID:  newMarkedID(m.Function),
		group:      m.Group.Beside(),
	}
	earlier := handover.FromContext(ctx).Earlier()
	if earlier != nil {
		if CheckID(earlier.ID) != nil || !callid.Marked(earlier.ID, m.Function) {
			return &wire.NestedResponse{Code: api.CodeInvalid, Message: "the function has not made the call to continue"}
		}
		caller.requestID = earlier.ID
	}
	if err := g.serveNested(context.WithValue(ctx, nestedKey{}, caller), w, m, via); err != nil {
		w.reset()
		w.header.Set("X-Request-Id", caller.requestID)
		via.WriteError(w, caller.requestID, err)
	}
	if earlier != nil && earlier.Resumed && !caller.accepted { // the response would say that the call has not started
		return &wire.NestedResponse{Code: api.CodeUnavailable, Message: fmt.Sprintf(
			"the zone's next leader rejected the request with status %d: the call may or may not have run", w.status)}
	}
	_, key := objectstore.NestedKeys(m)
	body, err := objectstore.PutNested(ctx, g.Deps.Results, key, &w.body)
	if err != nil {
		return &wire.NestedResponse{Code: api.CodeUnavailable, Message: "response not stored: " + err.Error()}
	}
	return &wire.NestedResponse{
		Status: cmp.Or(w.status, http.StatusOK), Header: w.header, Body: body, Joined: caller.group != nil,
	}
}

func parentOf(m *wire.NestedRequest) *api.Parent {
	p := &api.Parent{Function: m.Function}
	if m.Parent != "" && CheckID(m.Parent) == nil {
		p.ID = m.Parent
	}
	return p
}

func (g *Gateway) serveNested(
	ctx context.Context, w *bufferedResponse, m *wire.NestedRequest, via *NestedAPI,
) (err error) {
	u, err := url.ParseRequestURI(m.Target)
	badGroup := slices.ContainsFunc(m.Group.All(), func(id string) bool { return CheckID(id) != nil })
	if err != nil || badGroup || CheckID(m.ID) != nil || api.CheckName("tenant", m.Tenant) != nil {
		return notStarted{fmt.Errorf("%w: malformed request for %.200q", api.ErrInvalid, m.Target)}
	}
	key, _ := objectstore.NestedKeys(m)
	body, size, err := objectstore.OpenNested(ctx, keepIfMoved{g.Deps.Results}, key, m.Body)
	if err != nil {
		return notStarted{err}
	}
	defer func() { _ = body.Close() }() // the store deletes leftovers by age
	r := &http.Request{
		Method: m.Method, URL: u, RequestURI: m.Target, Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1,
		Header: http.Header{}, Body: body, ContentLength: size, Host: "localhost",
		RemoteAddr: "0.0.0.0:0", // not loopback, which servers and trusted_proxies may trust
	}
	maps.Copy(r.Header, m.Header)
	r.Header.Del("Upgrade")
	if err := g.authorizeNested(m, r, via); err != nil {
		return notStarted{err}
	}
	defer func() {
		switch v := recover(); {
		case v != nil && v != http.ErrAbortHandler:
			panic(v)
		case v != nil || w.err != nil:
			err = cmp.Or(w.err, fmt.Errorf("%w: its response is incomplete", api.ErrFunction))
		}
	}()
	via.Handler.ServeHTTP(w, r.WithContext(ctx))
	return nil
}

// keepIfMoved is a store that leaves the body of a request to the scheduler that has taken it over.
type keepIfMoved struct{ objectstore.Store }

func (s keepIfMoved) Delete(ctx context.Context, key string) error {
	if handover.FromContext(ctx).Moved() {
		return nil
	}
	return s.Store.Delete(ctx, key)
}

// submit gives a call to the scheduler, and waits for its result. It aborts the request of a nested call that has moved
// to the next leader, whose gateway counts it, responds and deletes its payload.
func (s *Calls) submit(ctx context.Context, inv *api.Invocation) *wire.Response {
	a := s.invoker.Invoke(ctx, inv)
	if c, nested := ctx.Value(nestedKey{}).(*nestedCaller); nested {
		if c.accepted = !a.Rejected; handover.FromContext(ctx).Moved() {
			panic(http.ErrAbortHandler)
		}
	}
	return a
}

// storedBefore reports whether the gateway that has handed over a nested call has stored its payload. Replacing that
// would fail a node that reads it.
func (s *Calls) storedBefore(ctx context.Context, inv *api.Invocation) bool {
	if handover.FromContext(ctx).Earlier() == nil {
		return false
	}
	info, err := s.results.Stat(ctx, inv.PayRef)
	return err == nil && info.Bytes == inv.PayBytes
}

// authorizeNested allows calls of the functions that the caller lists, and requests about the calls that it has made.
func (g *Gateway) authorizeNested(m *wire.NestedRequest, r *http.Request, via *NestedAPI) error {
	caller, err := g.Finder.Find(m.Tenant, m.Function)
	if errors.Is(err, api.ErrNotFound) {
		return fmt.Errorf("%w: %s is not deployed. If it calls functions while it starts, deploy it with --no-check",
			ErrForbidden, m.Function)
	}
	if err != nil {
		return err
	}
	// The catalog has only the newest and the published versions. Calls of any other have the rights of the newest.
	if f, ok := g.Finder.version(caller.ID(), strconv.FormatUint(m.Version, 10)); ok {
		caller = f
	}
	if len(caller.Calls) == 0 || !api.ZoneAllowed(caller.Sites, g.Deps.Zone) {
		return fmt.Errorf("%w: %s may call no functions in zone %s", ErrForbidden, caller.Name, g.Deps.Zone)
	}
	if id, ok := strings.CutPrefix(r.URL.EscapedPath(), "/v1/invocations/"); ok {
		if !callid.Marked(id, caller.Name) {
			return fmt.Errorf("%w: %s has made no call %.40q", api.ErrNotFound, caller.Name, id)
		}
		return nil
	}
	tenant, callee, err := via.Callee(r)
	switch {
	case err != nil:
		return err
	case tenant != "" && tenant != caller.Tenant:
		return fmt.Errorf("%w: a function can call only functions of its own tenant", ErrForbidden)
	case !slices.Contains(caller.Calls, callee):
		return fmt.Errorf("%w: %s may call only %s: deploy it with --calls %s",
			ErrForbidden, caller.Name, strings.Join(caller.Calls, ", "), callee)
	case m.Depth >= api.MaxDepth:
		return fmt.Errorf("%w: the chain exceeds %d calls: does %s call itself in a loop?",
			api.ErrInvalid, api.MaxDepth, callee)
	}
	return nil
}

// calleeOf returns the function that a request calls.
func calleeOf(r *http.Request) (tenant, name string, err error) {
	if isFunctionURL(r) {
		var v urlRequest
		err = v.parsePath(r.URL)
		return v.tenant, v.name, err
	}
	if ok, _ := path.Match("/v1/functions/*/invoke", r.URL.Path); ok && r.Method == http.MethodPost {
		name, _, err = SplitName(path.Base(path.Dir(r.URL.Path)))
		return "", name, err
	}
	return "", "", fmt.Errorf("%w: no route %.20s %.200q at %s: want POST /v1/functions/NAME/invoke, %sNAME, %sNAME or "+
		"/v1/invocations/ID", api.ErrNotFound, r.Method, r.URL.Path, api.CallsURLVariable, syncPrefix, asyncPrefix)
}

// bufferedResponse is a response of at most api.MaxPayloadBytes. Its memory counts like that of a payload.
type bufferedResponse struct {
	header http.Header
	status int
	body   bytes.Buffer
	memory *Metered // of what exceeds api.InlineBytes
	err    error    // of a write
}

func (w *bufferedResponse) Header() http.Header { return w.header }

// Flush does nothing. Handlers that stream a response need it.
func (w *bufferedResponse) Flush() {}

func (w *bufferedResponse) WriteHeader(status int) {
	if w.status == 0 && status >= http.StatusOK {
		w.status = status
	}
}

func (w *bufferedResponse) Write(p []byte) (int, error) {
	switch {
	case w.err != nil:
	case w.body.Len()+len(p) > api.MaxPayloadBytes:
		w.err = fmt.Errorf("%w: response of more than %d bytes, the limit between functions",
			api.ErrTooLarge, api.MaxPayloadBytes)
	case w.body.Len()+len(p) <= api.InlineBytes:
		w.body.Write(p)
	default:
		w.memory.r = bytes.NewReader(p)
		_, w.err = w.body.ReadFrom(w.memory)
	}
	if w.err != nil {
		return 0, w.err
	}
	return len(p), nil
}

// reset discards what was written.
func (w *bufferedResponse) reset() { *w = bufferedResponse{header: http.Header{}, memory: w.memory} }
