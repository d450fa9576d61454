// Package lambda serves the API of AWS Lambda on a gateway: its routes, signatures, documents and errors.
// docs/guides/lambda-api.md lists the operations. Limits, calls and deployments are those of package gateway. The
// handler is safe for concurrent use.
package lambda

import (
	"fmt"
	"net/http"
	"path"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/gateway/manage"
)

// Handler serves the AWS Lambda API with the components of m, and passes all other requests to its gateway.
func Handler(m *manage.API) http.Handler {
	return handler(m, newUnverified(m.Gateway.Config.MaxBodyBytes))
}

func handler(m *manage.API, bodies *unverified) http.Handler {
	g := m.Gateway
	mux, unknown := routes(m, &signatures{auth: g.Auth, unverified: bodies})
	rest := g.Handler()
	own := g.Pacer.Handler(func(w http.ResponseWriter, r *http.Request) {
		if p := r.URL.Path; path.Clean(p) != strings.TrimSuffix(p, "/") { // the mux would redirect it
			unknown.ServeHTTP(w, r)
			return
		}
		mux.ServeHTTP(w, r)
	})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if isLambda(r.URL.Path) && !g.IsFunctionHost(r.Host) {
			own.ServeHTTP(w, r)
			return
		}
		rest.ServeHTTP(w, r)
	})
}

// isLambda reports whether a path begins with the date of a version, like /2015-03-31/functions.
func isLambda(p string) bool {
	return len(p) > 12 && p[:3] == "/20" && p[5] == '-' && p[8] == '-' && p[11] == '/'
}

// admitted returns the handler of an operation. calls is gateway.Protocol.Calls.
func admitted(g *gateway.Gateway, auth func(*http.Request) (gateway.Identity, error), calls bool,
	h gateway.HandlerFunc) http.Handler {
	return g.Admission.Handler(gateway.Protocol{Authenticate: auth, WriteError: writeError, Calls: calls},
		func(w http.ResponseWriter, r *http.Request, c gateway.Caller) error {
			w.Header().Set("X-Amzn-RequestId", c.RequestID)
			return h(w, r, c)
		})
}

// routes returns the operations, and the handler of all other paths.
func routes(m *manage.API, auth *signatures) (mux *http.ServeMux, unknown http.Handler) {
	g := m.Gateway
	admit := func(calls bool, h gateway.HandlerFunc) http.Handler { return admitted(g, auth.check, calls, h) }
	calls := newInvoker(g)
	ls := &layers{store: g.Deps.Objects, artifacts: g.Objects}
	fs := &functions{
		catalog: m.Deps.Deployer, finder: g.Finder, deployer: m.Functions, artifacts: g.Objects, layers: ls,
		concurrency: min(g.Config.MaxInFlight, g.Config.MaxTenantInFlight),
	}

	mux = http.NewServeMux()
	handle := func(pattern string, status int, op operation) {
		mux.Handle(pattern, admit(false, serve(g, status, op)))
	}
	const ok, created, noContent = http.StatusOK, http.StatusCreated, http.StatusNoContent
	const function = " /2015-03-31/functions/{name}"
	mux.Handle("POST"+function+"/invocations", admit(true, calls.invoke))
	mux.Handle("POST /2021-11-15/functions/{name}/response-streaming-invocations", admit(true, calls.invokeStream))
	for _, slash := range []string{"", "/{$}"} { // older clients write the slash
		handle("POST /2015-03-31/functions"+slash, created, fs.create)
		handle("GET /2015-03-31/functions"+slash, ok, fs.list)
		handle("GET /2016-08-19/account-settings"+slash, ok, fs.account)
	}
	handle("GET"+function, ok, fs.get)
	handle("DELETE"+function, noContent, fs.delete)
	handle("GET"+function+"/configuration", ok, fs.getConfiguration)
	handle("PUT"+function+"/configuration", ok, fs.onLatest(fs.updateConfiguration))
	handle("PUT"+function+"/code", ok, fs.onLatest(fs.updateCode))
	handle("POST"+function+"/versions", created, fs.onLatest(fs.publishVersion))
	handle("GET"+function+"/versions", ok, fs.onLatest(fs.listVersions))
	handle("POST"+function+"/aliases", created, fs.putAlias)
	handle("GET"+function+"/aliases", ok, fs.onLatest(fs.listAliases))
	handle("GET"+function+"/aliases/{alias}", ok, fs.onLatest(fs.getAlias))
	handle("PUT"+function+"/aliases/{alias}", ok, fs.putAlias)
	handle("DELETE"+function+"/aliases/{alias}", noContent, fs.onLatest(fs.deleteAlias))
	handle("GET /2017-03-31/tags/{name}", ok, fs.onLatest(listTags))
	handle("POST /2017-03-31/tags/{name}", noContent, fs.tag)
	handle("DELETE /2017-03-31/tags/{name}", noContent, fs.untag)
	handle("GET /2020-06-30/functions/{name}/code-signing-config", ok, fs.onLatest(getSigning))
	handle("DELETE /2020-06-30/functions/{name}/code-signing-config", noContent, fs.onLatest(fs.deleteSigning))
	handle("GET /2019-09-30/functions/{name}/concurrency", ok, fs.onLatest(fs.getConcurrency))
	handle("DELETE /2017-10-31/functions/{name}/concurrency", noContent, fs.onLatest(fs.deleteConcurrency))
	handle("PUT /2017-10-31/functions/{name}/concurrency", ok, fs.onLatest(fs.putConcurrency))
	handle("PUT /2019-09-30/functions/{name}/provisioned-concurrency", ok,
		unsupported("ProvisionedConcurrentExecutions: deploy the function with min_warm instead"))
	async, config := eventInvoke{g.Finder, m.Deps.Async}, " /2019-09-25/functions/{name}/event-invoke-config"
	handle("PUT"+config, ok, async.onFunction(async.put))
	handle("POST"+config, ok, async.existing(async.update))
	handle("GET"+config, ok, async.existing(async.get))
	handle("GET"+config+"/list", ok, async.onFunction(async.list))
	handle("DELETE"+config, noContent, async.existing(async.delete))
	handle("POST /2018-10-31/layers/{name}/versions", created, ls.publish)
	handle("GET /2018-10-31/layers/{name}/versions/{version}", ok, ls.get)
	handle("DELETE /2018-10-31/layers/{name}/versions/{version}", noContent, ls.delete)
	unknown = admit(false, serve(g, ok, unknownOperation))
	mux.Handle("/", unknown)
	return mux, unknown
}

func unknownOperation(r *request) (any, error) {
	return nil, awsError{http.StatusNotFound, "UnknownOperationException", fmt.Errorf(
		"%w: this gateway has no operation %s %s (docs/guides/lambda-api.md lists what it has)",
		api.ErrInvalid, r.Method, r.URL.Path,
	)}
}

// unsupported rejects a setting that would have no effect here. why says what to do instead.
func unsupported(why string) operation {
	return func(*request) (any, error) { return nil, fmt.Errorf("%w: %s", api.ErrInvalid, why) }
}
