package gateway

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/hosts"
	"github.com/rubato-faas/rubato/internal/base/httpevent"
	"github.com/rubato-faas/rubato/internal/gateway/internal/httpio"
)

// The prefixes of function URLs. The path after the name goes to the function.
const (
	syncPrefix  = "/function/"
	asyncPrefix = "/async-function/"
	runPrefix   = "/run/" // for callers of OpenLambda
)

var urlPrefixes = []string{syncPrefix, asyncPrefix, runPrefix}

// urlRequest is a request to a function URL: /function/NAME[:QUALIFIER][.TENANT][/path], or any path at the function's
// own host name.
type urlRequest struct {
	target              // its tenant is from the URL, or else from the credential
	prefix, path string // as the caller sent them, with percent-encoding; path is at least "/"
	callID       string
	queued       bool
	dedicated    bool   // the request came to the function's own host name; prefix is ""
	host         string // that name, if dedicated
	foreign      bool   // see sharedOrigin
	names        *hostNames
	remoteAddr   string       // the caller's IP address
	trustedPeer  bool         // the connection comes from a trusted proxy
	fn           api.Function // the version that is called; see version
	route        httpevent.Route
	rest         bool     // the event and the response have api.EventFormat1
	spellings    []string // api.Extras.EventHeaders
	preflight    bool
	anonymous    bool // the function is public, and the caller has no credential of its tenant
	// bearer means that Authorization has a token of the gateway, which is never passed to the function.
	bearer bool
}

// isFunctionURL reports whether a request is for a function URL. It must bypass the mux, which would redirect a path
// that is not clean.
func isFunctionURL(r *http.Request) bool {
	p := r.URL.EscapedPath()
	return slices.ContainsFunc(urlPrefixes, func(prefix string) bool { return strings.HasPrefix(p, prefix) })
}

// functionURLs serves the function URLs.
type functionURLs struct {
	auth      *Auth
	admission *Admission
	finder    Finder
	calls     *Calls
	pacer     httpio.Pacer
	names     *hostNames
	origin    *sharedOrigin
	proxies   trustedProxies
}

func (u *functionURLs) serve(w http.ResponseWriter, r *http.Request) {
	v := urlRequest{names: u.names, remoteAddr: u.proxies.remoteAddr(r), trustedPeer: u.proxies.hasPeer(r)}
	check := func(r *http.Request) (Identity, error) {
		who, err := u.authenticate(r, &v)
		r.SetPathValue("name", v.name)                 // for recorder.rejected
		setCORS(w.Header(), r, v.fn.HTTP, v.preflight) // also for errors, so that pages can read them
		return who, err
	}
	write := func(w http.ResponseWriter, id string, err error) {
		if v.anonymous || v.preflight {
			err = forVisitor(err)
		}
		writeError(w, id, err)
	}
	protocol := Protocol{Authenticate: check, WriteError: write, Calls: true}
	u.admission.serve(w, r, protocol, func(w http.ResponseWriter, r *http.Request, c Caller) error {
		if v.preflight {
			w.WriteHeader(http.StatusNoContent)
			return nil
		}
		return u.call(w, r, c, &v)
	})
}

func (v *urlRequest) parse(r *http.Request) (err error) {
	if v.dedicated = v.names.has(r.Host); v.dedicated {
		v.host, v.path = hosts.Name(r.Host), "/"+strings.TrimPrefix(r.URL.EscapedPath(), "/")
		v.target, err = v.names.target(r.Host)
	} else {
		err = v.parsePath(r.URL)
	}
	if err != nil {
		return err
	}
	// A function that serves files may rely on its gateway to reject dot segments, as many servers do.
	for s := range strings.SplitSeq(r.URL.Path, "/") {
		if s == "." || s == ".." {
			return fmt.Errorf("%w: path %.200q: want one without \"/./\" and \"/../\"", api.ErrInvalid, r.URL.Path)
		}
	}
	return nil
}

// parsePath reads a function URL at the gateway's shared host name.
func (v *urlRequest) parsePath(u *url.URL) (err error) {
	parts := strings.SplitN(u.EscapedPath(), "/", 4) // "", the prefix, the name, and what is for the function
	prefix, name := "/"+parts[1]+"/", parts[2]
	v.queued, v.path = prefix == asyncPrefix, "/"
	if len(parts) == 4 {
		v.path += parts[3]
	}
	if v.prefix = prefix + name; v.queued {
		v.prefix = syncPrefix + name
	}
	if decoded, err := url.PathUnescape(name); err == nil {
		name = decoded
	}
	v.target, err = parseTarget(name)
	return err
}

// authenticate finds the function of a request, and who calls it. A caller without a token of the function's tenant
// learns nothing about functions that are not public, not even whether they exist.
func (u *functionURLs) authenticate(r *http.Request, v *urlRequest) (Identity, error) {
	if err := v.parse(r); err != nil {
		return Identity{}, err
	}
	who, denied := u.auth.Check(r)
	if v.dedicated && u.auth.off { // X-Tenant is a header like any other
		who, denied = Identity{Operator: true, Credential: authOff}, nil
	}
	v.bearer = (denied == nil || isOwnToken(denied)) && !u.auth.off && nestedOf(r) == nil
	switch {
	case v.tenant == "" && denied != nil:
		return Identity{}, fmt.Errorf("%w; functions that are public are at %s%s.TENANT", denied, syncPrefix, v.name)
	case v.tenant == "":
		v.tenant = who.Tenant
	case u.auth.off:
		who.Tenant = v.tenant
	}
	own := denied == nil && who.Tenant == v.tenant
	if err := u.finder.Ready(); err != nil { // first, because the catalog may arrive between the two calls
		return Identity{}, err
	}
	fn, exists := u.finder.version(v.tenant+"/"+v.name, v.qualifier)
	public := fn.HTTP != nil && fn.HTTP.Public
	v.foreign = !v.dedicated && u.origin.isForeign(v.tenant)
	if v.foreign { // here, so that they become no affinity key either
		r.Header.Del("Cookie")
	}
	v.fn, v.preflight = fn, isPreflight(r) && hasCORS(fn.HTTP) // browsers send no credentials with it
	switch {
	case v.preflight && (own || public || allows(fn.HTTP, r.Header.Get("Origin"))):
		return Identity{Tenant: v.tenant, Credential: anonymous}, nil
	case own && fn.IsModel():
		return Identity{}, RejectModel(&fn)
	case own && exists:
		return who, nil
	case public:
		v.anonymous = true
		return Identity{Tenant: v.tenant, Credential: anonymous}, nil
	}
	if !allows(fn.HTTP, r.Header.Get("Origin")) {
		v.fn = api.Function{} // so that no header reveals that it exists
	}
	if err := u.finder.checkCopied(v.tenant, v.name, own); err != nil {
		return Identity{}, err
	}
	if denied != nil && v.dedicated {
		return Identity{}, fmt.Errorf("%w; browsers can only open functions that are deployed with --public", denied)
	}
	if denied != nil {
		return Identity{}, denied
	}
	name := v.name
	if v.qualifier != "" {
		name += ":" + v.qualifier
	}
	if !own {
		who = Identity{} // so that it does not count for the caller's function of that name
	}
	return who, fmt.Errorf("%w: no function %q of tenant %s, or it is not public", api.ErrNotFound, name, v.tenant)
}

// call invokes the function and relays its response. A web server gets the request itself, and any other function an
// event that describes it.
func (u *functionURLs) call(w http.ResponseWriter, r *http.Request, c Caller, v *urlRequest) error {
	web := &webCall{functionURLs: u, w: w, r: r, caller: c, v: v}
	defer web.close()
	var deadline time.Time
	read := func(r *http.Request, c Caller) (*api.Invocation, error) {
		inv, err := u.invocation(w, r, c, v)
		if err != nil {
			return nil, err
		}
		if inv.BudgetMs > 0 {
			deadline = c.Began.Add(time.Duration(inv.BudgetMs) * time.Millisecond)
		}
		if v.isProxied(r, inv) {
			return inv, web.attach(inv)
		}
		return inv, u.readEvent(r, c, v, inv)
	}
	respond := func(_ http.ResponseWriter, r *http.Request, _ Caller, a *wire.Response, inv *api.Invocation) error {
		if a != nil && a.Streams && !deadline.IsZero() {
			ctx, cancel := withDeadline(r.Context(), deadline)
			defer cancel()
			r = r.WithContext(ctx)
		}
		return u.respond(w, r, web, a, inv)
	}
	err := u.calls.serve(w, r, c, read, respond, web.asEvent)
	if v.anonymous && errors.Is(err, api.ErrNoSpace) {
		return api.ErrNoSpace // without the names of machines
	}
	return err
}

var errDeadline = fmt.Errorf("%w: X-Deadline-Ms has expired", api.ErrDeadline)

// withDeadline limits a streamed response to the time of X-Deadline-Ms. The zero time means no limit.
func withDeadline(ctx context.Context, deadline time.Time) (context.Context, context.CancelFunc) {
	if deadline.IsZero() {
		return ctx, func() {}
	}
	return context.WithDeadlineCause(ctx, deadline, errDeadline)
}

func (u *functionURLs) respond(w http.ResponseWriter, r *http.Request, web *webCall, a *wire.Response,
	inv *api.Invocation) error {
	c, v := web.caller, web.v
	if v.queued {
		return u.calls.WriteResult(w, r, c, a, inv)
	}
	if !v.anonymous {
		TimingHeaders(w.Header(), a)
	}
	if a.Code == api.CodeOK {
		var err error
		if web.head != nil {
			err = web.respond(r.Context(), a)
		} else if err = u.reply(w, r, c, v, a); !errors.Is(err, api.ErrFunction) {
			return err
		}
		if err == nil {
			return nil
		}
		outcomeOf(r.Context()).setError(err)
		a = &wire.Response{ID: a.ID, Code: api.CodeOf(err), Message: err.Error(), Timing: a.Timing}
	}
	web.begun = true
	if v.anonymous {
		writeFailure(w, statusOf(a.Code), sanitized(a, c.RequestID, NeverRan(inv, a)), a.RetryMs)
		return nil
	}
	return u.calls.WriteResult(w, r, c, a, inv)
}

// sanitized is the error for anonymous callers. Details, like a stack trace, are only for the owner.
func sanitized(a *wire.Response, id string, neverRan bool) Error {
	e := Error{Code: a.Code, RequestID: id, NotStarted: neverRan}
	switch a.Code {
	case api.CodeFunction:
		e.Message = "the function failed; callers with a token of its tenant see the reason"
	case api.CodeOverloaded, api.CodeUnavailable:
		e.Message = "the function cannot run now; try again later"
	case api.CodeDenied:
		e.Message = deniedToVisitor
	case api.CodeDeadline:
		e.Message = "the function took too long"
	default:
		e.Message = "the call failed; callers with a token of the function's tenant see the reason"
	}
	return e
}

// invocation turns a request into an invocation without a payload.
func (u *functionURLs) invocation(
	w http.ResponseWriter, r *http.Request, c Caller, v *urlRequest,
) (*api.Invocation, error) {
	if v.queued && r.Method != http.MethodPost {
		return nil, fmt.Errorf("%w: %s %s%s: want POST", api.ErrInvalid, r.Method, asyncPrefix, v.name)
	}
	if err := u.checkRoutes(r, v); err != nil {
		return nil, err
	}
	if v.queued && r.Header.Get("X-Callback-Url") != "" {
		return nil, fmt.Errorf("%w: header X-Callback-Url: the gateway sends no requests to addresses that callers name. "+
			"Get the result from the address in the header Location, or let the function send it", api.ErrInvalid)
	}
	settings := r.Header
	if v.anonymous { // anonymous callers may not jump the queue, choose nodes or read the tenant's objects
		settings = http.Header{}
		for _, k := range [...]string{"X-Deadline-Ms", "Idempotency-Key", "Traceparent", "Ce-Id", "Ce-Source"} {
			settings[k] = r.Header[k]
		}
	}
	inv, err := ParseInvocation(settings, c, v.name)
	if err != nil {
		return nil, err
	}
	inv.Qualifier = v.qualifier
	inv.Async, inv.FromURL = v.queued, v.queued
	inv.Streams = inv.IdemKey == "" && !v.queued // several callers may share the result of a key
	call := r.Header.Get("X-Call-Id")
	if !printable(call, api.MaxKeyLen) {
		return nil, fmt.Errorf("%w: header X-Call-Id: want up to %d printable ASCII characters",
			api.ErrInvalid, api.MaxKeyLen)
	}
	v.callID = cmp.Or(call, c.RequestID)
	w.Header().Set("X-Call-Id", v.callID)
	w.Header().Set("X-Start-Time", strconv.FormatInt(c.Began.UnixNano(), 10))
	return inv, u.calls.ResolveInputs(r.Context(), inv, settings)
}

// readEvent reads the body, and makes an event the payload.
func (u *functionURLs) readEvent(r *http.Request, c Caller, v *urlRequest, inv *api.Invocation) error {
	body, memory, err := u.admission.ReadPayload(r, inv.Tenant)
	if err != nil {
		return err
	}
	defer memory.Release()
	if inv.IdemKey != "" {
		v.identify(r, inv, body)
	}
	u.calls.describe(inv, r, v, body)
	return u.attachEvent(r.Context(), r, c, v, inv, body)
}

func (u *functionURLs) attachEvent(ctx context.Context, r *http.Request, c Caller, v *urlRequest, inv *api.Invocation,
	body []byte) error {
	if err := u.chooseEvent(r, v, inv); err != nil {
		return err
	}
	event, err := v.event(r, c.RequestID, body, c.Began)
	if err != nil {
		return err
	}
	return u.calls.setPayload(ctx, inv, event)
}
