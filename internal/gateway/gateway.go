// Package gateway serves a zone's HTTP API; docs/reference/http.md is its reference. It authenticates and checks
// requests, passes calls to the scheduler in the same process, and turns the scheduler's results into HTTP. It does not
// decide where calls run, and keeps no state except bounded caches and counters. Package lambda builds a second API
// from its components. All of them are safe for concurrent use. Times in headers are in milliseconds.
package gateway

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"path"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/trace"
	"golang.org/x/time/rate"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/keyring"
	"github.com/rubato-faas/rubato/internal/gateway/internal/httpio"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/objectstore/deadletter"
	"github.com/rubato-faas/rubato/zonesched/admin"
)

// Deps are the parts that a gateway uses.
type Deps struct {
	Zone       string // the name of this zone
	Invoker    Invoker
	Catalog    Catalog
	Deployer   Deployer
	Limiter    Limiter
	Controller Controller
	Vault      Vault
	Admin      *admin.Client
	Objects    objectstore.Store // inputs, artifacts, payloads of asynchronous calls
	// Results has payloads of synchronous calls, and results, if they are above api.InlineBytes. It deletes them by age.
	Results  objectstore.Store
	Log      *slog.Logger
	Registry prometheus.Registerer
	// OperatorMetrics adds to GET /v1/metrics. It may be nil.
	OperatorMetrics prometheus.Collector
	// Async and DeadLetters serve the retry policies and dead letters of asynchronous calls.
	Async       AsyncSetter
	DeadLetters *deadletter.Store
	// RecordAction adds an action that changes nothing in the catalog to the audit log. It may be nil.
	RecordAction func(ctx context.Context, r api.AuditRecord, requestID string) error
	// Tracer makes spans of calls. It is nil if traces are off.
	Tracer trace.Tracer
	// Linked fails with api.ErrCutOff while this site does not reach the hub. It is nil at the hub.
	Linked func(context.Context) error
	// CheckSpace fails with api.ErrNoSpace while uploads and asynchronous calls must be rejected. It may be nil.
	CheckSpace func() error
	// Report returns the body of GET /v1/doctor, as a value for JSON.
	Report func(context.Context) any
	// Loopback: only this machine reaches the gateway.
	Loopback bool
	// Schedules and Sources are Catalog and Deployer for these resources.
	Schedules ScheduleStore
	Sources   SourceStore
	Access    AccessStore
	// HubKey returns the key that only the hub has, or an error that says why this scheduler has none.
	HubKey func() (keyring.Ring, error)
}

// Gateway wires the components that serve the HTTP API of one scheduler. Its exported fields are for further APIs, such
// as package lambda, and do not change after New.
type Gateway struct {
	Config    Config
	Deps      Deps
	Pacer     httpio.Pacer
	Auth      *Auth
	Admission *Admission
	Finder    Finder
	Calls     *Calls
	Functions *Functions
	Objects   *Objects

	urls     *functionURLs
	llm      *modelRoutes
	admin    *adminRoutes
	accounts *accounts
	mux      *http.ServeMux
}

// New makes a gateway.
func New(cfg Config, deps Deps) (*Gateway, error) {
	names, namesErr := newHostNames(cfg)
	proxies, proxiesErr := parseProxies(cfg.TrustedProxies)
	auth, err := newAuth(cfg, deps, names)
	if err := cmp.Or(err, namesErr, proxiesErr); err != nil {
		return nil, err
	}
	pacer, finder, zones := httpio.Pacer{Grace: cfg.BodyGrace}, Finder{deps.Catalog}, zones{deps.Admin, deps.Zone}
	metrics, byFunction := newMetrics(deps.Registry, deps.Zone), newFunctionMetrics(deps.Zone)
	byFunction.registry.MustRegister(llmMetrics{deps.Zone, deps.Admin.LedServers}, limitMetrics{deps.Admin.LedLimits})
	if deps.OperatorMetrics != nil {
		byFunction.registry.MustRegister(deps.OperatorMetrics)
	}
	recorder := &recorder{deps.Zone, finder, deps.Admin.Activity.Record}
	limits := &tenantLimits{access: deps.Access, authOff: auth.off}
	deps.Objects = &limitedStore{Store: deps.Objects, limits: limits}
	accounts := &accounts{deps.Access, finder, auth, zones}
	admission := &Admission{
		accounts:    accounts,
		maxInFlight: cfg.MaxInFlight, maxTenantInFlight: cfg.MaxTenantInFlight, maxBytes: cfg.MaxBodyBytes,
		auth: auth, report: deps.Admin.Rejected, recorder: recorder, gauge: metrics.inFlight, log: deps.Log,
		failures: rate.NewLimiter(loggedFailuresPerSecond, loggedFailuresBurst), limits: limits,
	}
	objects := &Objects{
		store: deps.Objects, linked: deps.Linked, space: deps.CheckSpace, maxBytes: cfg.MaxObjectBytes, pacer: pacer,
		stats: statCache{entries: map[string]statEntry{}}, access: deps.Access,
	}
	calls := &Calls{
		invoker: deps.Invoker, finder: finder, zones: zones, admission: admission, objects: objects,
		results: deps.Results, pacer: pacer, log: deps.Log, tracer: deps.Tracer, metrics: metrics, byFunction: byFunction,
		sketchers: sketchers{finder: finder, by: map[functionName]*sketcher{}}, recorder: recorder,
	}
	models := &models{cfg.Models, finder, zones}
	g := &Gateway{
		Config: cfg, Deps: deps, Pacer: pacer, Auth: auth, Admission: admission, Finder: finder, Calls: calls,
		Functions: &Functions{
			deployer: deps.Deployer, finder: finder, store: deps.Objects, zones: zones, names: names, log: deps.Log,
			checking: make(chan struct{}, maxContentChecks), limiter: deps.Limiter, controller: deps.Controller,
			secrets: &secrets{deps.Vault, finder, zones, deps.Sources}, limits: limits,
		},
		Objects: objects,
		urls: &functionURLs{
			auth: auth, admission: admission, finder: finder, calls: calls, pacer: pacer, names: names, proxies: proxies,
		},
		llm: &modelRoutes{models: models, auth: auth, admission: admission, calls: calls},
		admin: &adminRoutes{
			zones: zones, finder: finder, models: models, byFunction: byFunction, report: deps.Report, pacer: pacer,
		},
		accounts: accounts, mux: http.NewServeMux(),
	}
	g.register()
	return g, nil
}

// operation returns the body of its response, as a value for JSON.
type operation func(r *http.Request, c Caller) (any, error)

// respond makes the handler of an operation whose success has this status.
func (g *Gateway) respond(status int, op operation) HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request, c Caller) error {
		v, err := op(r, c)
		if err != nil {
			return err
		}
		if f, ok := v.(functionView); ok {
			w.Header().Set("ETag", f.etag())
		}
		return g.Pacer.JSON(w, status, v)
	}
}

// routes passes each route under /v1/ to one of its arguments: those of models, those that are part of calling a
// function, a tenant's other ones, and an operator's. A test compares them with docs/reference/openapi.yaml.
func (g *Gateway) routes(model, call, tenant, operator func(pattern string, h HandlerFunc)) {
	ok := func(op operation) HandlerFunc { return g.respond(http.StatusOK, op) }
	noContent := func(op operation) HandlerFunc { return g.respond(http.StatusNoContent, op) }

	model("GET /v1/models", ok(g.llm.models.list))
	model("GET /v1/models/{model...}", ok(g.llm.models.get))
	for _, path := range api.ModelPaths {
		model("POST "+path, g.llm.call(path))
	}

	call("GET /v1/identity", ok(getIdentity))
	call("POST /v1/functions/{name}/invoke", g.Calls.invoke)
	call("POST /v1/functions/{name}/s3-events", ok(g.Calls.s3Events))
	call("GET /v1/invocations/{id}", g.Calls.result)
	call("DELETE /v1/invocations/{id}", g.Calls.cancel)

	tenant("GET /v1/functions", ok(g.Functions.list))
	tenant("GET /v1/functions/{name}", ok(g.Functions.get))
	tenant("PUT /v1/functions/{name}", ok(g.Functions.put))
	tenant("DELETE /v1/functions/{name}", noContent(g.Functions.delete))
	tenant("GET /v1/functions/{name}/versions", ok(g.Functions.versions))
	tenant("POST /v1/functions/{name}/versions", ok(g.Functions.publish))
	tenant("DELETE /v1/functions/{name}/versions/{version}", noContent(g.Functions.unpublish))
	tenant("GET /v1/functions/{name}/aliases", ok(g.Functions.aliases))
	tenant("PUT /v1/functions/{name}/aliases/{alias}", ok(g.Functions.putAlias))
	tenant("DELETE /v1/functions/{name}/aliases/{alias}", noContent(g.Functions.deleteAlias))
	tenant("GET /v1/functions/{name}/max-running", ok(g.Functions.getMaxRunning))
	tenant("PUT /v1/functions/{name}/max-running", ok(g.Functions.putMaxRunning))
	tenant("DELETE /v1/functions/{name}/max-running", noContent(g.Functions.deleteMaxRunning))
	tenant("PUT /v1/functions/{name}/private", ok(g.Functions.setPrivate))
	tenant("DELETE /v1/functions/{name}/private", ok(g.Functions.setPrivate))
	tenant("POST /v1/functions/{name}/restart", ok(g.Functions.restart))

	schedules := &schedules{g.Deps.Schedules, g.Finder, g.admin.zones, g.Admission.limits}
	tenant("GET /v1/schedules", ok(schedules.list))
	tenant("GET /v1/schedules/{name}", ok(schedules.get))
	tenant("PUT /v1/schedules/{name}", ok(schedules.put))
	tenant("DELETE /v1/schedules/{name}", noContent(schedules.delete))
	tenant("POST /v1/schedules/{name}/pause", ok(schedules.setPaused(true)))
	tenant("POST /v1/schedules/{name}/resume", ok(schedules.setPaused(false)))
	tenant("POST /v1/schedules/{name}/run", g.respond(http.StatusAccepted, schedules.limits.asCall(schedules.run)))

	sources := &sources{g.Deps.Sources, g.Finder, g.admin.zones, g.Admission.limits}
	tenant("GET /v1/brokers", ok(sources.brokers))
	tenant("GET /v1/sources", ok(sources.list))
	tenant("GET /v1/sources/{name}", ok(sources.get))
	tenant("PUT /v1/sources/{name}", ok(sources.put))
	tenant("DELETE /v1/sources/{name}", noContent(sources.delete))
	tenant("POST /v1/sources/{name}/pause", ok(sources.setPaused(true)))
	tenant("POST /v1/sources/{name}/resume", ok(sources.setPaused(false)))
	tenant("POST /v1/sources/{name}/skip", ok(sources.skip))

	tenant("GET /v1/secrets", ok(g.Functions.secrets.list))
	tenant("PUT /v1/secrets/{name}", ok(g.Functions.secrets.put))
	tenant("DELETE /v1/secrets/{name}", noContent(g.Functions.secrets.delete))

	tenant("PUT /v1/functions/{name}/async", ok(g.putAsync))
	tenant("DELETE /v1/functions/{name}/async", noContent(g.deleteAsync))
	tenant("GET /v1/dead-letters", ok(g.listLetters))
	tenant("GET /v1/dead-letters/{id}", ok(g.getLetter))
	tenant("GET /v1/dead-letters/{id}/payload", g.getLetterPayload)
	tenant("POST /v1/dead-letters/{id}/resend", g.respond(http.StatusAccepted, g.Admission.limits.asCall(g.resendLetter)))
	tenant("DELETE /v1/dead-letters/{id}", noContent(g.deleteLetter))

	tenant("GET /v1/platforms", ok(g.admin.zones.platforms))
	tenant("PUT /v1/artifacts/{digest}", g.Objects.putArtifact)
	tenant("GET /v1/artifacts/{digest}", g.Objects.statArtifact)
	tenant("GET /v1/objects", g.Objects.list)
	tenant("PUT /v1/objects/{key...}", g.Objects.put)
	tenant("GET /v1/objects/{key...}", g.Objects.get)
	tenant("DELETE /v1/objects/{key...}", noContent(g.Objects.delete))

	tenant("GET /v1/logs", ok(g.admin.searchLogs))
	tenant("GET /v1/functions/{name}/logs", ok(g.admin.logs))
	tenant("GET /v1/functions/{name}/use", ok(g.admin.use))
	tenant("GET /v1/functions/{name}/routes", ok(g.admin.routes))
	tenant("GET /v1/functions/{name}/hour", ok(g.admin.hour))
	tenant("GET /v1/functions/{name}/sandboxes", ok(g.admin.sandboxes))
	tenant("POST /v1/functions/{name}/prewarm", g.respond(http.StatusAccepted, g.admin.prewarm))
	tenant("GET /v1/invocations/{id}/explain", ok(g.admin.explain))
	tenant("GET /v1/decisions", ok(g.admin.decisions))
	tenant("GET /v1/timeline", ok(g.admin.timeline))
	tenant("GET /v1/audit", ok(g.admin.audit))
	tenant("GET /v1/usage", ok(g.usageRoute()))
	tenant("GET /v1/activity", ok(g.getActivity))
	tenant("GET /v1/activity/calls", ok(g.listCalls))

	tokens := &tokenRoutes{g.Auth, g.Finder, g.Deps.Access, g.accounts}
	operator("GET /v1/tokens", ok(tokens.list))
	operator("POST /v1/tokens", g.respond(http.StatusCreated, tokens.create))
	operator("DELETE /v1/tokens/{id}", ok(tokens.revoke))
	issuers := &issuerRoutes{g.Auth, g.Finder, g.Deps.Access, g.accounts}
	operator("GET /v1/issuers", ok(issuers.list))
	operator("PUT /v1/issuers/{name}", ok(issuers.put))
	operator("DELETE /v1/issuers/{name}", ok(issuers.remove))

	operator("GET /v1/nodes", ok(ofZone(g.admin, g.Deps.Admin.Nodes)))
	operator("GET /v1/nodes/{node}", ok(g.admin.node))
	operator("PUT /v1/nodes/{node}/drain", ok(g.recorded("node.drain", g.admin.drain)))
	operator("DELETE /v1/nodes/{node}/drain", ok(g.recorded("node.undrain", g.admin.drain)))
	operator("GET /v1/zone", ok(ofZone(g.admin, g.Deps.Admin.Zone)))
	operator("GET /v1/calls", ok(g.admin.calls))
	operator("GET /v1/model", ok(g.admin.model))
	operator("GET /v1/llm", ok(g.admin.llm))
	operator("GET /v1/zones", ok(g.admin.listZones))
	operator("DELETE /v1/zones/{zone}", ok(g.accounts.forgetZone))
	operator("GET /v1/reach", ok(g.admin.reach))
	operator("GET /v1/tenants", ok(g.admin.tenants))
	operator("GET /v1/accounts", ok(g.accounts.list))
	operator("POST /v1/tenants", g.respond(http.StatusCreated, g.accounts.create))
	operator("GET /v1/tenants/{tenant}", ok(g.accounts.get))
	operator("PATCH /v1/tenants/{tenant}/limits", ok(g.accounts.setLimits))
	operator("POST /v1/tenants/{tenant}/suspend", ok(g.accounts.setState(api.TenantSuspended)))
	operator("POST /v1/tenants/{tenant}/resume", ok(g.accounts.setState(api.TenantActive)))
	operator("DELETE /v1/tenants/{tenant}", g.respond(http.StatusAccepted, g.accounts.setState(api.TenantDeleting)))
	operator("GET /v1/metrics", g.admin.metrics)
	operator("GET /v1/doctor", ok(g.admin.doctor))
	operator("GET /v1/profile/{kind}", g.admin.profile)
	operator("POST /v1/policy", ok(g.admin.setPolicy))
	operator("GET /v1/policy/trial", ok(ofZone(g.admin, g.Deps.Admin.Trial)))
	operator("POST /v1/policy/trial", g.respond(http.StatusCreated, g.admin.startTrial))
	operator("DELETE /v1/policy/trial", ok(ofZone(g.admin, g.Deps.Admin.StopTrial)))
	operator("POST /v1/flush", ok(g.recorded("zone.flush", ofZone(g.admin, g.Deps.Admin.Flush))))
}

// register fills the mux.
func (g *Gateway) register() {
	handle := func(p Protocol) func(string, HandlerFunc) {
		return func(pattern string, h HandlerFunc) { g.mux.Handle(pattern, g.Admission.Handler(p, h)) }
	}
	g.routes(
		func(pattern string, h HandlerFunc) { g.mux.Handle(pattern, g.llm.handler(pattern, h)) },
		handle(Protocol{Authenticate: g.Auth.Check, WriteError: writeError, Calls: true}),
		handle(Protocol{Authenticate: g.Auth.Check, WriteError: writeError}),
		handle(Protocol{Authenticate: g.Auth.Check, WriteError: writeError, operatorOnly: true}),
	)

	g.mux.HandleFunc(publicHostRoute, g.urls.servePublicHost)

	// Without a route for /v1/objects, the mux would redirect it to /v1/objects/, an object with an empty key.
	for _, rest := range []string{"/", "/v1/objects"} {
		g.mux.HandleFunc(rest, func(w http.ResponseWriter, r *http.Request) {
			writeRouteError(w, r, fmt.Errorf("%w: no route %s %s (docs/reference/http.md lists them)",
				api.ErrNotFound, r.Method, r.URL.Path))
		})
	}
}

// Handler serves the routes under /v1/ and the function URLs. Any other path gets a JSON error.
func (g *Gateway) Handler() http.Handler {
	return g.Pacer.Handler(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/v1/tenants/") && !g.IsFunctionHost(r.Host) {
			r = unwrapActing(r)
		}
		p := r.URL.Path
		if strings.HasPrefix(p, "/v1/models/") { // a model's name may be any path; clients escape it
			p = r.URL.EscapedPath()
		}
		switch {
		case g.IsFunctionHost(r.Host) || isFunctionURL(r):
			g.urls.serve(w, r)
		case path.Clean("/"+p) != p && p != "": // the mux would redirect it to a clean one, which may name another object
			writeRouteError(w, r, fmt.Errorf(
				"%w: path %.200q: want one without \"//\", \"/./\", \"/../\" or a slash at its end", api.ErrInvalid, p))
		case isPreflight(r) && modelPathRE.MatchString(p):
			g.llm.preflight(w, r)
		default:
			g.mux.ServeHTTP(w, r)
		}
	})
}

// IsFunctionHost reports whether a header Host, or a TLS server name, is reserved for a function. Every path there is
// the function's, so whoever serves further paths must pass such requests to Handler.
func (g *Gateway) IsFunctionHost(host string) bool { return g.urls.names.has(host) }
