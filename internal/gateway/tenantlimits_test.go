package gateway

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/objectstore"
)

func (d *fixture) setAccount(tenant string, state api.TenantState, l api.TenantLimits) {
	d.t.Helper()
	if err := d.access.SetAccount(tenant, api.Account{State: state, Limits: l}); err != nil {
		d.t.Fatal(err)
	}
}

// waysOfCalling are the paths to which acme can POST a call.
var waysOfCalling = []string{
	invokeF, eventsOfF, "/function/f", "/async-function/f", "/v1/chat/completions", "/v1/messages",
	"/2015-03-31/functions/f/invocations", "/2021-11-15/functions/f/response-streaming-invocations",
	"/v1/schedules/s/run", "/v1/dead-letters/x/resend",
}

func TestBlockedTenantGets403(t *testing.T) {
	t.Parallel()
	for _, auth := range []string{"on", "off"} {
		d := newFixture(t, auth)
		d.publish(api.HTTP{})
		d.setAccount("acme", api.TenantSuspended, api.TenantLimits{})
		d.setAccount("acme", api.TenantActive, api.TenantLimits{})
		d.want(d.do("GET", "/v1/functions", acmeToken, "", "X-Tenant: acme"), 200, "")
		for i, state := range []api.TenantState{api.TenantSuspended, api.TenantDeleting} { // the second one is final
			want := []string{"tenant acme is suspended", "has deleted tenant acme"}[i]
			d.setAccount("acme", state, api.TenantLimits{})
			for _, path := range waysOfCalling {
				d.wantBody(d.do("POST", path, acmeToken, "{}", "X-Tenant: acme"), 403, want)
			}
			for _, path := range []string{"/v1/functions", "/v1/objects/k", "/v1/models", "/2015-03-31/functions"} {
				d.wantBody(d.do("GET", path, acmeToken, "", "X-Tenant: acme"), 403, want)
			}
			w := d.do("GET", "/function/open.acme", "", "")
			if d.want(w, 403, `"not_started":true`); auth == "on" && strings.Contains(w.Body.String(), "acme") {
				t.Errorf("a visitor reads %s", w.Body)
			}
		}
		d.want(d.do("GET", "/v1/functions", otherToken, "", "X-Tenant: other"), 200, "")
		if got := d.admin.Rejections.List(time.Now(), false); len(got) != 1 || got[0].Count != 2*(len(waysOfCalling)+5) ||
			len(d.z.Seen)+len(d.z.Accepted) > 0 {
			t.Errorf("rejections %+v, calls %v and %v", got, d.z.Seen, d.z.Accepted)
		}
	}
}

func TestOperatorsAreNotBlocked(t *testing.T) {
	t.Parallel()
	d := newFixture(t, "on")
	d.z.Put(api.Function{Tenant: "ops", Name: "f", Version: 1})
	d.setAccount("ops", api.TenantSuspended, api.TenantLimits{})
	d.want(d.do("GET", "/v1/functions", opToken, ""), 200, "")
	if inv := d.invocation("POST", invokeF, opToken, ""); !inv.Exempt {
		t.Error("the zone would reject the call")
	}
	if inv := d.invocation("POST", invokeF, acmeToken, ""); inv.Exempt {
		t.Error("a tenant's call is exempt")
	}

	d.setAccount("acme", api.TenantSuspended, api.TenantLimits{})
	const as = "/v1/tenants/acme/as/"
	d.want(d.do("GET", as+"functions/f", opToken, ""), 200, "")
	d.want(d.do("POST", as+"functions/f/invoke", opToken, ""), 403, "suspended")
	d.want(d.do("PUT", as+"objects/k", opToken, "x"), 403, "suspended")
	d.want(d.do("DELETE", as+"functions/f", opToken, ""), 204, "")

	d = newFixture(t, "off")
	d.setAccount("default", api.TenantSuspended, api.TenantLimits{})
	d.want(d.do("GET", "/v1/zone", "", ""), 200, "")
}

func TestCallsPerSecond(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := newFixture(t, "on")
		d.publish(api.HTTP{})
		d.setAccount("acme", api.TenantActive, api.TenantLimits{CallsPerSecond: 2})
		d.want(d.do("POST", invokeF, acmeToken, ""), 200, "")
		d.want(d.do("POST", "/async-function/open.acme", "", ""), 202, "")
		for _, path := range waysOfCalling {
			w := d.do("POST", path, acmeToken, "{}")
			if d.wantBody(w, 429, "tenant acme is limited to 2 per second"); w.Header().Get("Retry-After") != "1" {
				t.Errorf("%s: %v", path, w.Header())
			}
		}
		d.want(d.do("GET", "/function/open.acme", "", ""), 429, `"overloaded: the function cannot run now; try again later"`)
		d.want(d.do("GET", "/v1/functions", acmeToken, ""), 200, "")

		<-time.After(500 * time.Millisecond)
		d.notify(eventsOfF, acmeToken, bucketEvents("a", "b", "c", "d", "e"), "queued queued queued queued queued")
		if w := d.do("POST", invokeF, acmeToken, ""); w.Code != 429 || w.Header().Get("Retry-After") != "3" {
			t.Errorf("after five events: %d %v", w.Code, w.Header())
		}
		d.setAccount("acme", api.TenantActive, api.TenantLimits{CallsPerSecond: 100})
		d.want(d.do("POST", invokeF, acmeToken, ""), 200, "")
	})
}

func TestStoredBytes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := newFixture(t, "off")
		const full = "tenant default is limited to 1000 stored bytes"
		put := func(key string, size, status int, want string) {
			t.Helper()
			d.want(d.do("PUT", "/v1/objects/"+key, "", strings.Repeat("x", size)), status, want)
		}
		put("before", 300, 201, "")
		d.setAccount("default", api.TenantActive, api.TenantLimits{StoredBytes: 1000})
		d.put(strings.Repeat("code", 50))
		put("a", 501, 403, "beside the 500 bytes")
		put("a", 500, 201, "")
		put("a", 500, 200, "")
		put("a", 400, 409, "other content")
		put("b", 1, 403, full)
		d.want(d.do("PUT", "/v1/artifacts/"+api.SHA256([]byte("x")), "", "x"), 403, full)
		large := strings.Repeat("x", api.InlineBytes+1)
		d.want(d.do("POST", invokeF, "", large, "Prefer: respond-async"), 403, full)
		d.want(d.do("POST", invokeF, "", large), 200, "")
		d.want(d.do("PUT", "/v1/objects/b", "", large, "X-Tenant: other"), 201, "")

		d.want(d.do("DELETE", "/v1/objects/a", "", ""), 204, "")
		put("b", 100, 201, "")
		letter := objectstore.DeadLetterKey("default", "id", "f")
		if _, err := d.store.Put(t.Context(), letter, strings.NewReader(large[:400])); err != nil {
			t.Fatal(err)
		}
		<-time.After(storedTTL)
		put("c", 1, 403, full)
	})
}
