package lambda

import (
	"net/http"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

func TestFunctionsInvokeOnlyThoseThatTheyList(t *testing.T) {
	d := newFixture(t, "on")
	d.z.put(api.Function{Tenant: "acme", Name: "front", Version: 1, Calls: []string{"f"}})
	serve := Nested(d.gateway())
	const at = "/2015-03-31/functions/"
	for _, c := range []struct {
		method, target string
		status         int
		kind           string
	}{
		{"POST", at + "f/invocations", 200, ""},
		{"POST", at + "arn%3Aaws%3Alambda%3Aus-east-1%3A1%3Afunction%3Af/invocations", 200, ""},
		{"POST", "/v1/functions/f/invoke", 200, ""},
		{"POST", at + "f/invocations?Qualifier=7", 404, "ResourceNotFoundException"},
		{"POST", at + "front/invocations", 403, "AccessDeniedException"},
		{"POST", at + "f:function:front/invocations", 403, "AccessDeniedException"},
		{"POST", at + "f/../front/invocations", 404, "UnknownOperationException"},
		{"GET", at + "f/invocations", 404, "UnknownOperationException"},
		{"DELETE", at + "f", 404, "UnknownOperationException"},
	} {
		a := serve(t.Context(), &wire.NestedRequest{
			ID: "id", Tenant: "acme", Function: "front", Version: 1, Depth: 2, Method: c.method, Target: c.target,
			Header: http.Header{"Authorization": {"AWS4-HMAC-SHA256 Credential=any"}},
		})
		if a.Status != c.status || http.Header(a.Header).Get("X-Amzn-ErrorType") != c.kind {
			t.Errorf("%v: %d %v %s", c, a.Status, a.Header, a.Body.Data)
		}
	}
	for _, inv := range d.z.seen {
		if inv.FunctionID() != "acme/f" || inv.Depth != 3 {
			t.Errorf("a call of %s with depth %d", inv.FunctionID(), inv.Depth)
		}
	}
}
