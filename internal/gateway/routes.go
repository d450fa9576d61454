package gateway

import (
	"fmt"
	"maps"
	"net/http"

	"github.com/rubato-faas/rubato/api"
)

// Audience says who may use a route under /v1/.
type Audience int

// The audiences.
const (
	ForModels  Audience = iota // like ForCallers, with the errors and CORS of model APIs
	ForCallers                 // every role
	ForTenants                 // the role read for GET, and otherwise deploy
	ForOperators
)

// Route says who may use a route, and where.
type Route struct {
	Audience Audience
	Scope    Scope
}

// Routes returns all routes under /v1/ by their patterns.
func (g *Gateway) Routes() map[string]Route { return maps.Clone(g.routes) }

// Handle adds a route behind authentication and admission. Call it before the gateway serves.
func (g *Gateway) Handle(who Audience, scope Scope, pattern string, h HandlerFunc) {
	g.routes[pattern] = Route{who, scope}
	if scope.NeedsHub() && g.Deps.Place.Confined() { // at once: the handler could report a lesser error first
		h = func(http.ResponseWriter, *http.Request, Caller) error { return api.ErrConfined }
	}
	if who == ForModels {
		g.mux.Handle(pattern, g.llm.handler(pattern, h))
		return
	}
	p := Protocol{
		Authenticate: g.Auth.Check, WriteError: writeError, Calls: who == ForCallers, operatorOnly: who == ForOperators,
	}
	g.mux.Handle(pattern, g.Admission.Handler(p, h))
}

// Operation returns the body of its response, as a value for JSON. A value with the method ETag sets that header.
type Operation func(r *http.Request, c Caller) (any, error)

// Respond makes the handler of an operation whose success has this status.
func (g *Gateway) Respond(status int, op Operation) HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request, c Caller) error {
		v, err := op(r, c)
		if err != nil {
			return err
		}
		if f, ok := v.(interface{ ETag() string }); ok {
			w.Header().Set("ETag", f.ETag())
		}
		g.addWarnings(w, r, c, v)
		return g.Pacer.JSON(w, status, v)
	}
}

// register adds the routes of calls and their data.
func (g *Gateway) register() {
	ok := func(op Operation) HandlerFunc { return g.Respond(http.StatusOK, op) }

	g.Handle(ForModels, OneZone, "GET /v1/models", ok(g.llm.models.list))
	g.Handle(ForModels, OneZone, "GET /v1/models/{model...}", ok(g.llm.models.get))
	for _, path := range api.ModelPaths {
		g.Handle(ForModels, OneZone, "POST "+path, g.llm.call(path))
	}

	g.Handle(ForCallers, CatalogCopy, "GET /v1/identity", ok(getIdentity))
	g.Handle(ForCallers, OneZone, "POST /v1/functions/{name}/invoke", g.Calls.invoke)
	g.Handle(ForCallers, OneZone, "POST /v1/functions/{name}/map", g.Calls.serveMap)
	g.Handle(ForCallers, OneZone, "POST /v1/functions/{name}/s3-events", ok(g.Calls.s3Events))
	g.Handle(ForCallers, OneZone, "GET /v1/invocations/{id}", g.orElsewhere(g.Calls.result))
	g.Handle(ForCallers, OneZone, "DELETE /v1/invocations/{id}", g.orElsewhere(g.Calls.cancel))

	g.Handle(ForTenants, Coordinators, "PUT /v1/artifacts/{digest}", g.Objects.putArtifact)
	g.Handle(ForTenants, CatalogCopy, "GET /v1/artifacts/{digest}", g.Objects.statArtifact)
	g.Handle(ForTenants, OnePlace, "GET /v1/objects", g.listObjects)
	g.Handle(ForTenants, OnePlace, "PUT /v1/objects/{key...}", g.Objects.put)
	g.Handle(ForTenants, OnePlace, "GET /v1/objects/{key...}", g.orElsewhere(g.Objects.get))
	g.Handle(ForTenants, OnePlace, "DELETE /v1/objects/{key...}", g.Respond(http.StatusNoContent, g.Objects.delete))

	g.Handle(ForOperators, OneZone, "GET /v1/metrics", g.Calls.serveMetrics)

	g.mux.HandleFunc(publicHostRoute, g.urls.servePublicHost)

	// Without a route for /v1/objects, the mux would redirect it to /v1/objects/, an object with an empty key.
	for _, rest := range []string{"/", "/v1/objects"} {
		g.mux.HandleFunc(rest, func(w http.ResponseWriter, r *http.Request) {
			writeRouteError(w, r, fmt.Errorf("%w: no route %s %s (docs/reference/routes.md lists them)",
				api.ErrNotFound, r.Method, r.URL.Path))
		})
	}
}
