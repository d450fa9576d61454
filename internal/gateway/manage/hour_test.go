package manage

import (
	"testing"

	"github.com/rubato-faas/rubato/api"
)

// A tenant sees the hours of its own functions, and operators those of all.
func TestHourOfAFunction(t *testing.T) {
	d := newFixture(t, "on")
	d.z.Put(api.Function{Tenant: "acme", Name: "own", Version: 1})
	d.wantQuery(d.do("GET", "/v1/functions/own/hour?zone=far", acmeToken, ""), 200, "far hour acme/own")
	d.wantQuery(d.do("GET", "/v1/functions/own.acme/hour?zone=far", opToken, ""), 200, "far hour acme/own")
	d.want(d.do("GET", "/v1/functions/own.acme/hour?zone=far", otherToken, ""), 404, "tenant other")
}

func TestSandboxesOfAnotherTenantAreOnlyForOperators(t *testing.T) {
	d := newFixture(t, "on")
	d.z.Put(api.Function{Tenant: "acme", Name: "own", Version: 1})
	d.want(d.do("GET", "/v1/functions/own.acme/sandboxes", opToken, ""), 200, `"sandboxes":[]`)
	d.want(d.do("GET", "/v1/functions/own.acme/sandboxes", otherToken, ""), 404, "tenant other")
}
