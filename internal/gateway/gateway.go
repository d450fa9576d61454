// Package gateway serves a zone's HTTP API; docs/reference/http.md is its reference. It authenticates and checks
// requests, passes calls to the scheduler in the same process, and turns the scheduler's results into HTTP. It does not
// decide where calls run, and keeps no state except bounded caches and counters. Package manage adds the routes that
// manage a cluster, and package lambda a second API. All components are safe for concurrent use. Times in headers are
// in milliseconds.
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
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/internal/base/callid"
	"github.com/rubato-faas/rubato/internal/base/keyring"
	"github.com/rubato-faas/rubato/internal/base/places"
	"github.com/rubato-faas/rubato/internal/gateway/internal/httpio"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/zonesched/admin"
	"github.com/rubato-faas/rubato/zonesched/async"
)

// Deps are the parts that a gateway uses.
type Deps struct {
	Zone    string // the name of this zone
	Invoker Invoker
	Catalog Catalog
	Admin   *admin.Client
	Objects objectstore.Store // inputs, artifacts, payloads of asynchronous calls
	// Results has payloads of synchronous calls, and results, if they are above api.InlineBytes. It deletes them by age.
	Results  objectstore.Store
	Log      *slog.Logger
	Registry prometheus.Registerer
	// OperatorMetrics adds to GET /v1/metrics. It may be nil.
	OperatorMetrics prometheus.Collector
	// Tracer makes spans of calls. It is nil if traces are off.
	Tracer trace.Tracer
	// Linked fails with api.ErrCutOff while this site does not reach the hub. It is nil at the hub.
	Linked func(context.Context) error
	// CheckSpace fails with api.ErrNoSpace while uploads and asynchronous calls must be rejected. It may be nil.
	CheckSpace func() error
	// AdmitAsync rejects an asynchronous call that its caller should rather keep. It may be nil.
	AdmitAsync func(context.Context, *api.Invocation) error
	// FindCall looks up an asynchronous call in other regions, and returns nil while it is pending. It may be nil.
	FindCall func(context.Context, admin.CallLookup) (*wire.Response, error)
	// Copying reports whether a function waits for its code at this site, and whether it is public. It may be nil.
	Copying func(id string) (pending, public bool)
	// Backlogs returns those of the zone, if this scheduler leads it. It has a timeout, and may be nil.
	Backlogs func(context.Context) ([]async.Backlog, error)
	// Place is where the gateway is.
	Place places.Place
	// Loopback: only this machine reaches the gateway.
	Loopback bool
	Access   AccessStore
	// HubKey returns the key that only the hub has, or an error that says why this scheduler has none.
	HubKey func() (keyring.Ring, error)
}

// Gateway wires the components that serve the HTTP API of one scheduler. Its exported fields are for the packages
// manage and lambda, and do not change after New.
type Gateway struct {
	Config    Config
	Deps      Deps
	Pacer     httpio.Pacer
	Auth      *Auth
	Admission *Admission
	Finder    Finder
	Calls     *Calls
	Limits    *TenantLimits
	Objects   *Objects

	urls   *functionURLs
	llm    *modelRoutes
	routes map[string]Route // by pattern; tests compare them with docs/reference/openapi.yaml
	mux    *http.ServeMux
}

// New makes a gateway.
func New(cfg Config, deps Deps) (*Gateway, error) {
	names, namesErr := newHostNames(cfg)
	proxies, proxiesErr := parseProxies(cfg.TrustedProxies)
	auth, err := newAuth(cfg, deps, names)
	if err := cmp.Or(err, namesErr, proxiesErr); err != nil {
		return nil, err
	}
	pacer, finder := httpio.Pacer{Grace: cfg.BodyGrace}, Finder{deps.Catalog, deps.Copying}
	metrics, byFunction := newMetrics(deps.Registry, deps.Zone), newFunctionMetrics(deps.Zone)
	byFunction.registry.MustRegister(leaderMetrics[[]zoneview.Limit]{deps.Zone, deps.Admin.LedLimits, reportLimits},
		leaderMetrics[zoneview.ModelServers]{deps.Zone, deps.Admin.LedServers, reportServers})
	if deps.Backlogs != nil {
		byFunction.registry.MustRegister(leaderMetrics[[]async.Backlog]{deps.Zone, deps.Backlogs, reportBacklogs})
	}
	if deps.OperatorMetrics != nil {
		byFunction.registry.MustRegister(deps.OperatorMetrics)
	}
	recorder := &recorder{deps.Zone, finder, deps.Admin.Activity.Record}
	limits := &TenantLimits{access: deps.Access, authOff: auth.off}
	deps.Objects = &limitedStore{Store: deps.Objects, limits: limits, admin: deps.Admin, atSite: deps.Linked != nil}
	admission := &Admission{
		maxInFlight: cfg.MaxInFlight, maxTenantInFlight: cfg.MaxTenantInFlight, maxBytes: cfg.MaxBodyBytes,
		auth: auth, report: deps.Admin.Rejected, recorder: recorder, gauge: metrics.inFlight, log: deps.Log,
		failures: rate.NewLimiter(loggedFailuresPerSecond, loggedFailuresBurst), limits: limits,
	}
	if deps.Place.IsRegion() {
		admission.idOwner = callid.ZoneOwner(deps.Zone)
	}
	objects := &Objects{
		store: deps.Objects, linked: deps.Linked, space: deps.CheckSpace, maxBytes: cfg.MaxObjectBytes, pacer: pacer,
		stats: statCache{entries: map[string]statEntry{}}, access: deps.Access,
	}
	calls := &Calls{
		invoker: deps.Invoker, finder: finder, zone: deps.Zone, admin: deps.Admin, admission: admission, objects: objects,
		results: deps.Results, pacer: pacer, log: deps.Log, tracer: deps.Tracer, metrics: metrics, byFunction: byFunction,
		sketchers: sketchers{finder: finder, by: map[functionName]*sketcher{}}, recorder: recorder,
		findCall: deps.FindCall, admitAsync: deps.AdmitAsync, writes: newWriteGate(),
	}
	models := &models{cfg.Models, finder, deps.Zone, deps.Admin}
	g := &Gateway{
		Config: cfg, Deps: deps, Pacer: pacer, Auth: auth, Admission: admission, Finder: finder, Calls: calls,
		Limits: limits, Objects: objects,
		urls: &functionURLs{
			auth: auth, admission: admission, finder: finder, calls: calls, pacer: pacer, names: names, proxies: proxies,
			origin: newSharedOrigin(&cfg, &deps),
		},
		llm:    &modelRoutes{models: models, auth: auth, admission: admission, calls: calls},
		routes: map[string]Route{}, mux: http.NewServeMux(),
	}
	g.register()
	return g, nil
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
