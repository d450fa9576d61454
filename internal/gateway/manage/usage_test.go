package manage

import (
	"bytes"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/meter"
	"github.com/rubato-faas/rubato/internal/objectstore/usagestore"
)

func TestTenantsSeeOnlyTheirOwnUsage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newFixture(t, "on")
		l := meter.NewLedger(time.Now(), "id", "2000-01", "test", "hub")
		l.Tally.Add(meter.Name{Tenant: "acme", Function: "f"}, meter.Counts{Calls: 1})
		l.Tally.Add(meter.Name{Tenant: "other", Function: "g"}, meter.Counts{Calls: 2})
		content, err := usagestore.Encode(l)
		if err == nil {
			_, err = d.store.Put(t.Context(), usagestore.RestoredKey(l), bytes.NewReader(content))
		}
		if err != nil {
			t.Fatal(err)
		}
		const rest = `"run_seconds":0,"gb_seconds":0,"cpu_seconds":0,"start_seconds":0,"start_gb_seconds":0,` +
			`"warm_gb_seconds":0,"stored_bytes":0,"peak_stored_bytes":0}`
		const acme = `{"tenant":"acme","function":"f","zone":"test","site":"hub","calls":1,` + rest
		const other = `{"tenant":"other","function":"g","zone":"test","site":"hub","calls":2,` + rest
		for _, c := range []struct {
			token, query string
			status       int
			want         string
		}{
			{opToken, "", 200, `"rows":[` + acme + "," + other + "]"},
			{opToken, "?tenant=other", 200, `"rows":[` + other + "]"},
			{opToken, "?limit=1", 200, `"next":"acme/test/hub/f"`},
			{opToken, "?month=1999-12", 200, "zone test has no record of 1999-12"},
			{acmeToken, "", 200, `"rows":[` + acme + `],"included"`},
			{acmeToken, "?after=acme/test/hub/f", 200, `"rows":[]`},
			{otherToken, "?after=a///", 200, `"rows":[` + other + "]"},
			{acmeToken, "?by=tenant", 200, `"rows":[{"tenant":"acme","calls":1,` + rest + "]"},
			{acmeToken, "?tenant=other", 403, "only operators"},
			{opToken, "?month=2000-1", 400, "want YYYY-MM"},
			{opToken, "?month=2000-02", 400, "want 1998-01 to 2000-01"},
			{opToken, "?by=zone", 400, "want function or tenant"},
			{opToken, "?after=x", 400, "an earlier page"},
		} {
			d.want(d.do("GET", "/v1/usage"+c.query, c.token, ""), c.status, c.want)
		}
	})
}

func TestNewTenantDoesNotSeeTheOldUsage(t *testing.T) {
	t.Parallel()
	d := newFixture(t, "on")
	month := meter.MonthOf(time.Now())
	account := api.Account{State: api.TenantActive, DeletedMs: time.Now().UnixMilli()}
	if err := d.access.SetAccount("acme", account); err != nil {
		t.Fatal(err)
	}
	d.want(d.do("GET", "/v1/tenants/acme/as/usage?month="+string(month), opToken, ""), http.StatusForbidden, "earlier")
	acme := gateway.Caller{Tenant: "acme"}
	if err := checkOwnMonth(d.access, acme, month.Plus(2)); err != nil {
		t.Error(err)
	}
}
