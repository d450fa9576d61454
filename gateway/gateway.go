// Package gateway serves a zone's HTTP API; docs/http.md is its reference. It authenticates and checks requests,
// passes calls to the scheduler in the same process, and turns the scheduler's answers into HTTP. It does not
// decide where calls run, and keeps no state except bounded caches and counters. Its handler is safe for concurrent
// use. Times in headers are in milliseconds.
package gateway

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"path"
	"regexp"
	"runtime/debug"
	"slices"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/trace"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/hosts"
	"github.com/rubato-faas/rubato/objectstore"
)

// Zone is what a gateway needs from its scheduler.
type Zone interface {
	// Invoke runs a call to its end. Every failure is an answer with a code. Canceling ctx cancels the call.
	Invoke(ctx context.Context, inv *api.Invocation) *wire.Answer
	// InvokeAsync stores a call on disk and returns. Result finds the outcome.
	InvokeAsync(ctx context.Context, inv *api.Invocation) error
	Result(ctx context.Context, tenant, id string) (a *wire.Answer, pending bool, err error)
	// Pull returns the next piece of an answer that streams. t is the answer's.
	Pull(ctx context.Context, t *wire.Timing, p *wire.Pull) (*wire.Piece, error)
	// Cancel ends a tenant's call. It does nothing if the call has ended or never existed.
	Cancel(ctx context.Context, tenant, id string) error
	// Function finds the current version of "tenant/name". Functions lists a tenant's functions, or with "" all.
	Function(id string) (api.Function, bool)
	Functions(tenant string) []api.Function
	// Catalogued fails while the scheduler, after its start, does not know the deployed functions yet.
	Catalogued() error
	// SketchSecret is the same on all gateways of a cluster, or "" while it is not known. Never show it.
	SketchSecret() string
	// Versions returns the versions of a function that are still stored, oldest first.
	Versions(ctx context.Context, id string) ([]api.Function, error)
	// Query reads the state of the zone's leader. The scheduler defines the kinds.
	Query(ctx context.Context, kind, arg string) (json.RawMessage, error)
	// QueryZone is Query for the leader of any zone.
	QueryZone(ctx context.Context, zone, kind, arg string) (json.RawMessage, error)
	// Deploy and Delete return when the zone knows the change.
	Deploy(ctx context.Context, fn api.Function, requestID string) (version uint64, err error)
	Delete(ctx context.Context, tenant, name, requestID string) error
	Publisher
	Logs(ctx context.Context, fn string, last int) ([]wire.LogLine, error)
	// Profile returns a profile of a daemon, for "go tool pprof".
	Profile(ctx context.Context, p *wire.ProfilePull) ([]byte, error)
	// Zones returns the coordinator's list of zones.
	Zones(ctx context.Context) (json.RawMessage, error)
	// Tenants returns what tenants use in all zones, beginning with those that use most: at most limit of them.
	Tenants(ctx context.Context, limit int) (json.RawMessage, error)
	// Refused counts a refused request for Tenants.
	Refused(tenant string, code api.Code, why string)
	Ready() error
	Zone() string
}

// Token is one credential.
type Token struct {
	Token  string `koanf:"token" secret:"true" doc:"the bearer token"`
	Tenant string `koanf:"tenant" doc:"the tenant that the token belongs to"`
	// Operator allows the holder to see and change what concerns all tenants.
	Operator bool `koanf:"operator" doc:"the token may also be used to operate the whole zone"`
	// AccessKey lets AWS clients use the token: it is their access key, and the token is their secret.
	AccessKey string `koanf:"access_key" doc:"access key of AWS clients, which use the token as their secret"`
}

// Config of a gateway.
type Config struct {
	// Auth is "on" (bearer tokens) or "off" (every caller is an operator, and names its tenant in X-Tenant).
	Auth string `koanf:"auth" doc:"on: callers need a bearer token; off: everybody may do everything"`
	// TokensFile is a YAML file with a list of tokens. It keeps secrets out of the configuration.
	TokensFile string  `koanf:"tokens_file" doc:"YAML file with a list of {token, tenant, operator, access_key}"`
	Tokens     []Token `koanf:"-"`
	// Hosts are further names of a gateway that listens on loopback only, with auth off. See hosts.Local.
	Hosts []string `koanf:"hosts" doc:"with auth off on loopback: further names in the header Host, like *.example.org"`
	// MaxInFlight limits the requests in progress, MaxTenantInFlight those of one tenant. More get 429.
	MaxInFlight       int64 `koanf:"max_in_flight" doc:"requests in progress at once; more get 429"`
	MaxTenantInFlight int64 `koanf:"max_tenant_in_flight" doc:"requests of one tenant in progress at once; more get 429"`
	// MaxBodyBytes limits the memory for all payloads that are being received.
	MaxBodyBytes int64 `koanf:"max_body_bytes" doc:"bytes of payloads received at once, 7/8 for one tenant; more get 429"`
	// MaxObjectBytes limits the size of an uploaded object.
	MaxObjectBytes int64 `koanf:"max_object_bytes" doc:"largest object, in bytes"`
	// BodyGrace is how long the gateway waits for the body of a request, or for a client to read an answer. Long bodies
	// get more time, by bodyPace.
	BodyGrace time.Duration `koanf:"body_grace" doc:"time to send or receive a body, plus 1 s for each 16 KiB"`
}

// DefaultConfig requires tokens.
func DefaultConfig() Config {
	return Config{
		Auth: "on", MaxInFlight: 16384, MaxTenantInFlight: 8192, MaxBodyBytes: 1 << 30, MaxObjectBytes: 1 << 30,
		BodyGrace: 30 * time.Second,
	}
}

// Validate reports all errors at once.
func (c Config) Validate() error {
	var errs []error
	bad := func(ok bool, format string, args ...any) {
		if !ok {
			errs = append(errs, fmt.Errorf("%w: gateway: "+format, append([]any{api.ErrInvalid}, args...)...))
		}
	}
	bad(c.Auth == "on" || c.Auth == "off", "auth %q: want on or off", c.Auth)
	wrong := hosts.Check(c.Hosts)
	bad(wrong == nil, "hosts %v", wrong)
	bad(c.MaxInFlight > 0 && c.MaxTenantInFlight > 0, "max_in_flight and max_tenant_in_flight: want more than 0")
	bad(c.BodyGrace > 0, "body_grace %v: want more than 0", c.BodyGrace)
	bad(c.MaxBodyBytes >= 2*api.MaxPayloadBytes, "max_body_bytes %d: want at least %d, two of the largest payloads",
		c.MaxBodyBytes, 2*api.MaxPayloadBytes)
	bad(c.MaxObjectBytes > 0, "max_object_bytes %d: want more than 0", c.MaxObjectBytes)
	tokens, _, err := c.tokens()
	errs = append(errs, err)
	owner, keys := map[string]string{}, map[string]bool{}
	for i, t := range append(append([]Token(nil), c.Tokens...), tokens...) {
		other, twice := owner[t.Token]
		bad(!twice, "token %d of tenant %s also belongs to tenant %s: want each token once", i, t.Tenant, other)
		owner[t.Token] = t.Tenant
		bad(len(t.Token) >= minToken, "token %d of tenant %s: want at least %d characters", i, t.Tenant, minToken)
		errs = append(errs, api.CheckName("tenant", t.Tenant))
		if t.AccessKey != "" {
			bad(!keys[t.AccessKey], "access key %q belongs to two tokens: want each key once", t.AccessKey)
			keys[t.AccessKey] = true
			bad(accessKeyRE.MatchString(t.AccessKey), "access key %q: want 3-128 letters, digits, '-' and '_'", t.AccessKey)
		}
	}
	return errors.Join(errs...)
}

// tokens reads the tokens file, except with auth off, which needs no tokens.
func (c *Config) tokens() ([]Token, []byte, error) {
	if c.Auth == "off" {
		return nil, nil, nil
	}
	return readTokens(c.TokensFile)
}

// minToken is the shortest allowed token. Shorter ones are too easy to guess.
const minToken = 16

var accessKeyRE = regexp.MustCompile(`^[A-Za-z0-9_-]{3,128}$`)

// Deps are the parts that a gateway uses.
type Deps struct {
	Zone    Zone
	Objects objectstore.Store // inputs, artifacts, payloads of asynchronous calls
	// Results has payloads of synchronous calls, and results, if they are above api.InlineBytes. It deletes them by age.
	Results  objectstore.Store
	Log      *slog.Logger
	Registry prometheus.Registerer
	// Tracer makes spans of calls. It is nil if traces are off.
	Tracer trace.Tracer
	// Linked fails with api.ErrCutOff while this site does not reach the hub. It is nil at the hub.
	Linked func(context.Context) error
	// Report answers GET /v1/doctor with a value for JSON.
	Report func(context.Context) any
	// Loopback: only this machine reaches the gateway.
	Loopback bool
}

// Gateway serves the HTTP API of one scheduler.
type Gateway struct {
	cfg       Config
	deps      Deps
	auth      *authority
	stats     *statCache
	metrics   *metrics
	functions *functionMetrics
	sketchers sketchers
	inFlight  atomic.Int64
	taking    atomic.Int64 // bytes of payloads being received
	mux       *http.ServeMux

	lambda    http.Handler
	unchecked unchecked
}

// New makes a gateway.
func New(cfg Config, deps Deps) (*Gateway, error) {
	tokens, text, err := cfg.tokens()
	if err != nil {
		return nil, err
	}
	file := &tokensFile{cfg: cfg, log: deps.Log, used: text}
	cfg.Tokens, cfg.TokensFile = slices.Concat(cfg.Tokens, tokens), ""
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	g := &Gateway{
		cfg: cfg, deps: deps, auth: newAuthority(cfg, file), stats: newStatCache(),
		metrics:   newMetrics(deps.Registry, deps.Zone.Zone()),
		functions: newFunctionMetrics(deps.Zone.Zone()),
		sketchers: sketchers{by: map[functionName]*sketcher{}},
		unchecked: unchecked{most: cfg.uncheckedBytes(), keys: map[string]*uncheckedKey{}},
	}
	g.mux = http.NewServeMux()
	g.routes()
	g.lambda = g.lambdaRoutes()
	return g, nil
}

func (g *Gateway) routes() {
	tenant := func(pattern string, h handler) { g.mux.Handle(pattern, g.wrap(h, false)) }
	operator := func(pattern string, h handler) { g.mux.Handle(pattern, g.wrap(h, true)) }
	tenant("POST /v1/functions/{name}/invoke", g.invoke)
	tenant("GET /v1/functions", g.listFunctions)
	tenant("GET /v1/functions/{name}", g.getFunction)
	tenant("GET /v1/functions/{name}/versions", g.versions)
	tenant("POST /v1/functions/{name}/versions", g.publish)
	tenant("DELETE /v1/functions/{name}/versions/{version}", g.unpublish)
	tenant("GET /v1/functions/{name}/aliases", g.aliases)
	tenant("PUT /v1/functions/{name}/aliases/{alias}", g.putAlias)
	tenant("DELETE /v1/functions/{name}/aliases/{alias}", g.deleteAlias)
	tenant("PUT /v1/functions/{name}", g.deploy)
	tenant("DELETE /v1/functions/{name}", g.deleteFunction)
	tenant("GET /v1/functions/{name}/logs", g.logs)
	tenant("GET /v1/functions/{name}/use", g.use)
	tenant("GET /v1/functions/{name}/routes", g.functionRoutes)
	tenant("GET /v1/functions/{name}/hour", g.hour)
	tenant("POST /v1/functions/{name}/prewarm", g.prewarm)
	tenant("GET /v1/invocations/{id}", g.result)
	tenant("DELETE /v1/invocations/{id}", g.cancel)
	tenant("GET /v1/invocations/{id}/explain", g.explain)
	tenant("PUT /v1/artifacts/{digest}", g.putArtifact)
	tenant("GET /v1/artifacts/{digest}", g.statArtifact)
	tenant("GET /v1/objects", g.listObjects)
	tenant("PUT /v1/objects/{key...}", g.putObject)
	tenant("GET /v1/objects/{key...}", g.getObject)
	tenant("DELETE /v1/objects/{key...}", g.deleteObject)
	tenant("GET /v1/decisions", g.decisions)
	tenant("GET /v1/timeline", g.timeline)
	operator("GET /v1/nodes", g.query("nodes"))
	operator("PUT /v1/nodes/{node}/drain", g.drain("drain"))
	operator("DELETE /v1/nodes/{node}/drain", g.drain("undrain"))
	operator("GET /v1/zone", g.query("zone"))
	operator("GET /v1/calls", g.query("ended"))
	operator("GET /v1/model", g.model)
	operator("GET /v1/zones", g.zones)
	operator("GET /v1/tenants", g.tenants)
	operator("GET /v1/metrics", g.functionMetrics)
	operator("GET /v1/doctor", func(w http.ResponseWriter, r *http.Request, _ caller) error {
		return g.writeJSON(w, http.StatusOK, g.deps.Report(r.Context()))
	})
	operator("GET /v1/profile/{kind}", g.profile)
	operator("POST /v1/policy", g.setPolicy)
	operator("POST /v1/flush", g.query("flush"))
	// Without a route for /v1/objects, the mux would redirect it to /v1/objects/, an object with an empty key.
	for _, rest := range []string{"/", "/v1/objects"} {
		g.mux.HandleFunc(rest, func(w http.ResponseWriter, r *http.Request) {
			id := newID()
			w.Header().Set("X-Request-Id", id)
			writeError(w, id, fmt.Errorf("%w: no route %s %s (docs/http.md lists them)",
				api.ErrNotFound, r.Method, r.URL.Path))
		})
	}
}

// Handler serves the routes under /v1/ and the functions' own addresses. Any other path gets a JSON error.
func (g *Gateway) Handler() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r = pace(w, r, g.cfg.BodyGrace)
		// HTTP/2 needs no early: there, an answer may end before the request's body without harm
		if p, ok := r.Body.(*paced); ok && r.ProtoMajor == 1 {
			w = &early{ResponseWriter: w, body: p}
		}
		g.route(w, r)
		drain(w)
	})
}

func (g *Gateway) route(w http.ResponseWriter, r *http.Request) {
	if isAddress(r) {
		g.address(w, r)
		return
	}
	if isLambda(r.URL.Path) {
		g.lambda.ServeHTTP(w, r)
		return
	}
	// the mux would redirect such a path to a clean one, which may name another object
	if p := r.URL.Path; path.Clean("/"+p) != p && p != "" {
		id := newID()
		w.Header().Set("X-Request-Id", id)
		writeError(w, id, fmt.Errorf("%w: path %.200q: want one without \"//\", \"/./\", \"/../\" or a slash at its end",
			api.ErrInvalid, p))
		return
	}
	g.mux.ServeHTTP(w, r)
}

// caller is the sender of a request, after authentication.
type caller struct {
	tenant   string
	operator bool
	id       string    // id of the request
	began    time.Time // when the request came; a signed one may have waited for its body since
}

type handler func(w http.ResponseWriter, r *http.Request, c caller) error

// dialect is how a group of callers speaks: its handlers turn requests into invocations and answers into responses, and
// these functions say who calls and what went wrong. All else is the same for all callers.
type dialect struct {
	check func(r *http.Request) (identity, error)
	fail  func(w http.ResponseWriter, id string, err error)
}

// wrap serves a handler of Rubato's own API.
func (g *Gateway) wrap(h handler, operator bool) http.Handler {
	return g.speak(dialect{check: g.auth.check, fail: writeError}, h, operator)
}

// speak authenticates and counts requests, applies the limits, and turns errors and panics into answers.
func (g *Gateway) speak(d dialect, h handler, operator bool) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		id, began := newID(), time.Now()
		w.Header().Set("X-Request-Id", id)
		defer func() {
			p := recover()
			if p == http.ErrAbortHandler {
				panic(p) // the server closes the connection, so that half a body does not look complete
			}
			if p != nil {
				g.deps.Log.Error("panic in handler", "path", r.URL.Path, "panic", p, "stack", string(debug.Stack()))
				d.fail(w, id, errors.New("internal error; see the log of the scheduler"))
			}
		}()
		who, err := d.check(r)
		if err == nil {
			err = g.checkPage(r)
		}
		if err == nil && operator && !who.operator {
			err = fmt.Errorf("%w: only operators can use %s %s", errForbidden, r.Method, r.URL.Path)
		}
		if err != nil {
			d.fail(w, id, notStarted{err})
			return
		}
		done, err := g.enter(who.tenant)
		if err != nil {
			g.refused(who.tenant, api.CodeOf(err), err.Error())
			d.fail(w, id, notStarted{err})
			return
		}
		defer done()
		if err := h(w, r, caller{tenant: who.tenant, operator: who.operator, id: id, began: began}); err != nil {
			g.refused(who.tenant, api.CodeOf(err), err.Error())
			d.fail(w, id, err)
		}
	})
}

// enter counts a request, or refuses it if a limit is reached. The caller runs done at the end of the request.
func (g *Gateway) enter(tenant string) (done func(), err error) {
	t := &g.auth.load(tenant).requests
	if n := g.inFlight.Add(1); n > g.cfg.MaxInFlight {
		g.inFlight.Add(-1)
		return nil, fmt.Errorf(
			"%w: the gateway has %d requests in progress, its limit", api.ErrOverloaded, g.cfg.MaxInFlight,
		)
	}
	if n := t.Add(1); n > g.cfg.MaxTenantInFlight {
		t.Add(-1)
		g.inFlight.Add(-1)
		return nil, fmt.Errorf("%w: tenant %s has %d requests in progress, its limit",
			api.ErrOverloaded, tenant, g.cfg.MaxTenantInFlight)
	}
	g.metrics.inFlight.Inc()
	return func() { t.Add(-1); g.inFlight.Add(-1); g.metrics.inFlight.Dec() }, nil
}
