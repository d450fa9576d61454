package gateway

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/gateway/gatewaytest"
)

func TestOnlyOperatorsSeeTenants(t *testing.T) {
	d := newFixture(t, "on")
	d.want(d.do("GET", "/v1/tenants", acmeToken, ""), 403, "only operators")
	var loads []string
	for i := range 101 {
		loads = append(loads, fmt.Sprintf(`{"tenant":"t%d"}`, i))
	}
	d.spread(map[string]string{"test": `{"tenants":[` + strings.Join(loads, ",") + `]}`})
	d.want(d.do("GET", "/v1/tenants", opToken, ""), 200, `"more":1,`)
	d.want(d.do("GET", "/v1/tenants?limit=5", opToken, ""), 200, `"more":96,`)
	d.want(d.do("GET", "/v1/tenants?limit=0", opToken, ""), 400, "want 1-")
}

// Refusals count for their tenant, whether the gateway, the queue or the zone refuses. Its own mistakes and failures of
// its functions do not.
func TestRefusalsAreCounted(t *testing.T) {
	d := newFixture(t, "on")
	d.z.AsyncErr = fmt.Errorf("%w: the queue is full", api.ErrOverloaded)
	d.want(d.do("POST", invokeF, acmeToken, "", "Prefer: respond-async"), 429, "queue is full")
	for _, a := range []wire.Response{
		{Code: api.CodeOverloaded, Message: "the zone is full", Rejected: true},
		{Code: api.CodeFunction, Message: "it failed"},
		{Code: api.CodeUnavailable, Message: "its node failed"},
	} {
		d.z.Respond = func(context.Context, *api.Invocation) *wire.Response { return &a }
		d.want(d.do("POST", invokeF, acmeToken, ""), statusOf(a.Code), a.Message)
	}
	d.want(d.do("POST", "/v1/functions/none/invoke", acmeToken, ""), 404, "none")
	d.cfg.MaxInFlight = 1
	d.rewire(t)
	d.z.Respond = func(ctx context.Context, inv *api.Invocation) *wire.Response {
		d.want(d.do("POST", invokeF, otherToken, ""), 429, "requests in progress")
		return gatewaytest.OK(ctx, inv)
	}
	d.want(d.do("POST", invokeF, acmeToken, ""), 200, "")
	want := []wire.Rejection{
		{Tenant: "acme", Code: api.CodeOverloaded, Count: 2, Message: "the zone is full"},
		{Tenant: "other", Code: api.CodeOverloaded, Count: 1, Message: "the gateway has 1 requests in progress, its limit"},
	}
	if got := d.admin.Rejections.List(time.Now(), false); !slices.Equal(got, want) {
		t.Errorf("rejected: %+v, want %+v", got, want)
	}
}
