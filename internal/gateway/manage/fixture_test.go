package manage

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/places"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/gateway/gatewaytest"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/objectstore/memstore"
	"github.com/rubato-faas/rubato/internal/testkit/accesstest"
	"github.com/rubato-faas/rubato/zonesched/admin"
	"github.com/rubato-faas/rubato/zonesched/admin/admintest"
)

const (
	acmeToken  = "acme-token-0123456789"
	otherToken = "other-token-0123456789"
	opToken    = "operator-token-0123456789"
	invokeF    = "/v1/functions/f/invoke"
)

// fixture is a gateway with the routes of this package. Call rewire after a change of admin or d.deps.
type fixture struct {
	place  places.Place
	t      testing.TB
	z      *gatewaytest.Zone
	admin  *admin.Client
	cfg    gateway.Config
	deps   Deps
	store  objectstore.Store
	access *accesstest.Store
	h      http.Handler
}

func newFixture(t testing.TB, auth string) *fixture {
	t.Helper()
	z := gatewaytest.NewZone()
	d := &fixture{
		t: t, z: z, admin: admintest.New("test", z.Query), cfg: gateway.DefaultConfig(), store: memstore.New(64 << 20),
		access: accesstest.New(), deps: Deps{Deployer: z, Schedules: scheduleMap{}, Sources: newSourceStore()},
	}
	d.cfg.Auth = auth
	d.cfg.Tokens = []gateway.Token{
		{Token: acmeToken, Tenant: "acme"}, {Token: otherToken, Tenant: "other"},
		{Token: opToken, Tenant: "ops", Operator: true},
	}
	d.rewire(t)
	return d
}

func (d *fixture) rewire(t testing.TB) {
	t.Helper()
	g, err := gateway.New(d.cfg, gateway.Deps{
		Zone: "test", Invoker: d.z, Catalog: d.z, Admin: d.admin, Objects: d.store, Results: d.store, Access: d.access,
		Log: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry(), Place: d.place,
	})
	if err != nil {
		t.Fatal(err)
	}
	Register(g, d.deps)
	d.h = g.Handler()
}

func (d *fixture) do(method, path, token, body string, headers ...string) *httptest.ResponseRecorder {
	return gatewaytest.Do(d.h, method, path, token, body, headers...)
}

func (d *fixture) want(w *httptest.ResponseRecorder, status int, part string) {
	d.t.Helper()
	gatewaytest.Want(d.t, w, status, part)
}

// put stores an artifact and returns its digest.
func (d *fixture) put(artifact string) string {
	d.t.Helper()
	digest := api.SHA256([]byte(artifact))
	d.want(d.do("PUT", "/v1/artifacts/"+digest, "", artifact), 201, digest)
	return digest
}

func (d *fixture) spread(replies map[string]string) {
	d.admin = gatewaytest.TwoZones(replies)
	d.rewire(d.t)
}

// wantQuery checks the status of a response, and the last query that its request has caused.
func (d *fixture) wantQuery(w *httptest.ResponseRecorder, status int, query string) {
	d.t.Helper()
	d.want(w, status, "")
	if n := len(d.z.Queries); n == 0 || d.z.Queries[n-1] != query {
		d.t.Errorf("queries %q, want %q last", d.z.Queries, query)
	}
}

func (d *fixture) setAccount(tenant string, state api.TenantState, l api.TenantLimits) {
	d.t.Helper()
	if err := d.access.SetAccount(tenant, api.Account{State: state, Limits: l}); err != nil {
		d.t.Fatal(err)
	}
}
