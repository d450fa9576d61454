package gateway

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/time/rate"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/author"
	"github.com/rubato-faas/rubato/internal/base/callid"
	"github.com/rubato-faas/rubato/internal/base/fair"
	"github.com/rubato-faas/rubato/internal/gateway/internal/httpio"
)

// Caller is the sender of a request, after authentication.
type Caller struct {
	Identity
	RequestID string
	Began     time.Time // when the request arrived; a signed one may have waited for its body since
}

// HandlerFunc serves an admitted request. It either responds or returns an error.
type HandlerFunc func(w http.ResponseWriter, r *http.Request, c Caller) error

// Protocol is how an API authenticates its callers and reports errors. Limits are the same in all APIs.
type Protocol struct {
	Authenticate func(r *http.Request) (Identity, error)
	WriteError   func(w http.ResponseWriter, requestID string, err error)
	// Calls marks the routes that invoke functions. They accept call-only tokens.
	Calls        bool
	operatorOnly bool
	cors         *api.HTTP // has the origins whose pages may send requests; can be nil
}

// Admission limits the requests in progress and the memory for their bodies, in total and for each tenant.
type Admission struct {
	maxInFlight, maxTenantInFlight, maxBytes int64 // see Config

	auth     *Auth
	report   func(tenant string, code api.Code, why string) // see admin.Client.Rejected
	gauge    prometheus.Gauge                               // of requests in progress
	log      *slog.Logger
	failures *rate.Limiter // of logHidden
	recorder *recorder
	limits   *TenantLimits
	idOwner  string // see newRequestID

	total     load
	tenants   sync.Map // tenant -> *load
	known     atomic.Int64
	operators load // only their allowance
	overflow  load // shared by all tenants beyond maxTenants
}

// maxTenants limits how many tenants are counted separately.
const maxTenants = 65536

// load counts requests in progress, and the bytes of their payloads. extra are those within the allowance.
type load struct{ requests, extra, bytes atomic.Int64 }

func (a *Admission) load(tenant string) *load {
	if n, ok := a.tenants.Load(tenant); ok {
		return n.(*load)
	}
	if a.known.Load() >= maxTenants {
		return &a.overflow
	}
	n, loaded := a.tenants.LoadOrStore(tenant, &load{})
	if !loaded {
		a.known.Add(1)
	}
	return n.(*load)
}

// newRequestID gives a request its id, and sets it in the response. In a region, it has the mark of an owner, so that
// a poll at any other zone knows which one to ask.
func newRequestID(w http.ResponseWriter, r *http.Request, owner string) (id string) {
	switch c := nestedOf(r); {
	case c != nil:
		id = c.requestID
	case owner != "":
		id = newMarkedID(owner)
	default:
		id = newULID()
	}
	w.Header().Set("X-Request-Id", id)
	return id
}

// idEntropy makes IDs unpredictable, unlike the library's default. A joined site sees some of them.
var idEntropy = &ulid.LockedMonotonicReader{MonotonicReader: ulid.Monotonic(rand.Reader, 0)}

// newMarkedID draws the random part again: ULIDs of one millisecond differ only where the mark goes.
func newMarkedID(owner string) string {
	return callid.Mark(callid.Derive(newULID(), rand.Text()), owner)
}

// newULID returns one in lower case.
func newULID() string {
	var text [ulid.EncodedSize]byte
	_ = ulid.MustNew(ulid.Now(), idEntropy).MarshalTextTo(text[:]) // it has the right size
	for i := range text {
		text[i] |= 'a' - 'A' // digits have this bit
	}
	return string(text[:])
}

// Handler authenticates and counts requests, applies the limits, and turns errors and panics of h into responses.
func (a *Admission) Handler(p Protocol, h HandlerFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { a.serve(w, r, p, h) })
}

func (a *Admission) serve(w http.ResponseWriter, r *http.Request, p Protocol, h HandlerFunc) {
	id, began := newRequestID(w, r, a.idOwner), time.Now()
	defer func() {
		v := recover()
		if v == http.ErrAbortHandler {
			panic(v) // the server closes the connection, so that half a body does not look complete
		}
		if v != nil {
			a.log.Error("panic in handler", "path", r.URL.Path, "panic", v, "stack", string(debug.Stack()))
			p.WriteError(w, id, errors.New(internalError))
		}
	}()
	who, err := p.Authenticate(r)
	if err == nil {
		err = a.auth.checkOrigin(r, p.cors)
	}
	if tenant := actingAs(r); err == nil && tenant != "" {
		who, err = a.auth.actAs(who, tenant)
	}
	if err == nil {
		err = who.authorize(r, &p)
	}
	if err != nil {
		if who.Tenant != "" && errors.Is(err, api.ErrNotFound) { // a function URL
			a.recorder.rejected(r, Caller{who, id, began}, nil, err)
		}
		p.WriteError(w, id, notStarted{err})
		return
	}
	if !p.Calls { // calls change nothing, and save the allocations
		r = withAuthor(r, who)
	}
	var place ticket
	if err = a.limits.admitRequest(r, &p, &who); err == nil {
		place, err = a.enter(&who, p.Calls)
	}
	if err == nil {
		defer a.leave(place)
		err = h(w, r, Caller{who, id, began})
	} else if p.Calls {
		a.recorder.rejected(r, Caller{who, id, began}, nil, err)
	}
	if err != nil {
		if isInternal(err) && !p.operatorOnly {
			err = api.Hide(err, internalError)
		}
		a.logHidden(r, id, err)
		a.rejected(who.Tenant, api.CodeOf(err), err.Error())
		p.WriteError(w, id, err)
	}
}

// Limits of logHidden. Further failures are not logged, so that overload does not flood the log.
const (
	loggedFailuresPerSecond = 1
	loggedFailuresBurst     = 20
)

// logHidden logs what the error of a request does not tell its caller.
func (a *Admission) logHidden(r *http.Request, id string, err error) {
	if api.IsHidden(err) && r.Context().Err() == nil && a.failures.Allow() {
		a.log.Warn("request failed", "request_id", id, "route", r.Pattern, "err", api.Detail(err))
	}
}

// rejected counts a request that failed because of a limit or its tenant's state, or because the cluster cannot serve
// it now. Other errors are the caller's own, or the function's.
func (a *Admission) rejected(tenant string, code api.Code, why string) {
	switch code {
	case api.CodeOverloaded, api.CodeTooLarge, api.CodeUnavailable, api.CodeDenied:
		kind := strings.ReplaceAll(string(code), "_", " ") // errors begin with it
		a.report(tenant, code, strings.TrimPrefix(why, kind+": "))
	}
}

// Metered is a body that is being read into memory. A read fails when all such bodies together exceed the limit, or
// when one tenant uses more than its share (package fair). So a tenant that sends slowly on many connections leaves
// capacity for the others.
type Metered struct {
	r        io.Reader
	all, own *atomic.Int64 // bytes of all tenants, and of this one
	limit    int64         // of all
	n        atomic.Int64  // bytes of this body
}

// Meter counts what is read from r as memory of the tenant, until Release.
func (a *Admission) Meter(tenant string, r io.Reader) *Metered {
	return &Metered{r: r, all: &a.total.bytes, own: &a.load(tenant).bytes, limit: a.maxBytes}
}

func (m *Metered) Read(b []byte) (int, error) {
	if own, all := m.own.Load(), m.all.Load(); fair.Over(own, all, m.limit) {
		return 0, fmt.Errorf("%w: payloads of %d bytes are being received, %d of them from this tenant; "+
			"the limit is %d (max_body_bytes)", api.ErrOverloaded, all, own, m.limit)
	}
	n, err := m.r.Read(b)
	m.Free(-n)
	return n, err
}

// Free stops counting n bytes of a body that is passed on while it is read. Any goroutine may call it.
func (m *Metered) Free(n int) {
	m.n.Add(int64(-n))
	m.all.Add(int64(-n))
	m.own.Add(int64(-n))
}

// Release stops counting the body. It does nothing for nil.
func (m *Metered) Release() {
	if m != nil {
		m.Free(int(m.n.Load()))
	}
}

// ReadPayload reads the body of a call. Its memory counts until the caller releases it.
func (a *Admission) ReadPayload(r *http.Request, tenant string) ([]byte, *Metered, error) {
	return a.readBody(r, tenant, api.MaxPayloadBytes,
		"for larger data, store an object (PUT /v1/objects) and name it in X-Input")
}

// readBody is ReadPayload with another limit. advice is for the sender of a larger body.
func (a *Admission) readBody(r *http.Request, tenant string, limit int64, advice string) ([]byte, *Metered, error) {
	if r.ContentLength > limit {
		return nil, nil, fmt.Errorf("%w: payload of %d bytes: want at most %d; %s",
			api.ErrTooLarge, r.ContentLength, limit, advice)
	}
	if r.ContentLength == 0 {
		return nil, nil, nil
	}
	in := a.Meter(tenant, http.MaxBytesReader(nil, r.Body, limit))
	b, err := httpio.ReadAll(in, r.ContentLength)
	if err == nil {
		return b, in, nil
	}
	in.Release()
	if httpio.IsTooLarge(err) {
		return nil, nil, fmt.Errorf("%w: payload of more than %d bytes", api.ErrTooLarge, limit)
	}
	return nil, nil, httpio.ReadError(err)
}

// withAuthor returns the request with a context whose changes are recorded as the caller's.
func withAuthor(r *http.Request, who Identity) *http.Request {
	return r.WithContext(author.With(r.Context(), cmp.Or(who.Credential, "anonymous")))
}
