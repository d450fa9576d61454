package lambda

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"regexp"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/gateway"
)

// Nested returns g.ServeNested with the operation Invoke added, so that a function's AWS client can call others. It
// ignores signatures: the node says which function sends the request.
func Nested(g *gateway.Gateway) func(context.Context, *wire.NestedRequest) *wire.NestedResponse {
	invoke := admitted(g, g.Auth.Check, true, newInvoker(g).invoke)
	lambda := gateway.NestedAPI{Callee: callee, Handler: g.Pacer.Handler(invoke.ServeHTTP), WriteError: writeError}
	return func(ctx context.Context, m *wire.NestedRequest) *wire.NestedResponse {
		if isLambda(m.Target) {
			return g.ServeNestedAPI(ctx, m, &lambda)
		}
		return g.ServeNested(ctx, m)
	}
}

var invokeRE = regexp.MustCompile(`^/2015-03-31/functions/([^/]+)/invocations$`)

// callee returns the function of a request for Invoke. It sets the path value, so the operation calls that very one.
func callee(r *http.Request) (tenant, name string, err error) {
	found := invokeRE.FindStringSubmatch(r.URL.EscapedPath())
	if found == nil || r.Method != http.MethodPost {
		return "", "", awsError{http.StatusNotFound, "UnknownOperationException", fmt.Errorf(
			"%w: no operation %.20s %.200q at %s: it has only Invoke", api.ErrInvalid, r.Method, r.URL.Path,
			api.CallsURLVariable)}
	}
	given, _ := url.PathUnescape(found[1]) // an escaped path is valid
	r.SetPathValue("name", given)
	name, _, err = functionName(r)
	return "", name, err
}
