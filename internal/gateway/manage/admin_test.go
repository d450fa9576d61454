package manage

import (
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/places"
)

// Leaders of all releases parse these queries.
func TestAdminRoutesQueryTheLeader(t *testing.T) {
	d := newFixture(t, "on")
	for _, c := range []struct{ method, path, body, query string }{
		{"GET", "/v1/nodes?zone=far", "", "far nodes from"},
		{"PUT", "/v1/nodes/n1/drain", "", "test drain n1"},
		{"DELETE", "/v1/nodes/n1/drain", "", "test undrain n1"},
		{"GET", "/v1/zone", "", "test zone"},
		{"GET", "/v1/calls?since=7", "", "test ended 7"},
		{"GET", "/v1/model?zone=far", "", "far model"},
		{"GET", "/v1/zones", "", "coordinator status"},
		{"POST", "/v1/flush", "", "test flush"},
		{"POST", "/v1/policy", `{"policy":"fixed-delay","wait_ms":250}`, "test policy fixed-delay,250ms"},
		{"POST", "/v1/policy", `{"mode":"off"}`, "test mode off"},
		{"POST", "/v1/policy?zone=far", `{"mode":"off","function":"f"}`, "far mode off ops/f"},
		{"POST", "/v1/policy", `{"mode":"off","function":"acme/f"}`, "test mode off acme/f"},
		{"GET", "/v1/policy/trial?zone=far", "", "far trial"},
		{"DELETE", "/v1/policy/trial", "", "test stop-trial"},
	} {
		d.wantQuery(d.do(c.method, c.path, opToken, c.body), 200, c.query)
	}
	const plan = `{"policies":["rubato","hiku"],"learn":true}`
	d.wantQuery(d.do("POST", "/v1/policy/trial", opToken, plan), 201, "test start-trial "+plan)
}

func TestWhoMayDoWhat(t *testing.T) {
	d := newFixture(t, "on")
	d.want(d.do("POST", invokeF, "", ""), 401, "Authorization")
	d.want(d.do("POST", invokeF, "wrong-token-0123456789", ""), 401, "unknown")
	d.want(d.do("POST", invokeF, "", "", "Authorization: bearer "+acmeToken), 200, "")
	d.want(d.do("POST", invokeF, "", "", "Authorization: Basic "+acmeToken), 401, "Authorization")
	d.want(d.do("POST", invokeF, otherToken, ""), 404, "tenant other")
	d.want(d.do("GET", "/v1/nodes", acmeToken, ""), 403, "operators")
	d.want(d.do("GET", "/v1/nodes", opToken, ""), 200, "")
	d.wantQuery(d.do("GET", "/v1/nodes?zone=other", opToken, ""), 200, "other nodes from")
	d.want(d.do("PUT", "/v1/nodes/n1/drain", acmeToken, ""), 403, "operators")
	d.wantQuery(d.do("PUT", "/v1/nodes/n1/drain?zone=other", opToken, ""), 200, "other drain n1")
	d.wantQuery(d.do("DELETE", "/v1/nodes/n1/drain?zone=other", opToken, ""), 200, "other undrain n1")
	d.wantQuery(d.do("GET", "/v1/calls?since=7", opToken, ""), 200, "test ended 7")
	d.want(d.do("GET", "/v1/calls", acmeToken, ""), 403, "operators")
	d.want(d.do("GET", "/v1/functions?all=1", acmeToken, ""), 403, "operators")
	d.want(d.do("GET", "/v1/functions?all=1", opToken, ""), 200, "")
	d.want(d.do("GET", "/v1/invocations/known/explain", acmeToken, ""), 200, "acme/f")
	d.want(d.do("GET", "/v1/invocations/known/explain", otherToken, ""), 404, "known")
	d.want(d.do("DELETE", "/v1/invocations/known", otherToken, ""), 404, "known")
	if len(d.z.Canceled) != 0 {
		t.Fatal("another tenant's call was canceled")
	}
	d.want(d.do("DELETE", "/v1/invocations/known", acmeToken, ""), 202, "canceling")
	d.wantQuery(d.do("GET", "/v1/invocations/known/explain?zone=other", opToken, ""), 200, "other explain known")
	d.want(d.do("GET", "/v1/invocations/known/explain?zone=other", otherToken, ""), 404, "known")
	w := d.do("GET", "/v1/decisions", otherToken, "")
	if d.want(w, 200, "other/g"); strings.Contains(w.Body.String(), "acme") {
		t.Fatal("a tenant sees another's decisions")
	}
}

func TestControlPlaneIsNoDefaultZone(t *testing.T) {
	t.Parallel()
	d, _ := newScheduleFixture(t)
	d.place = places.New("", api.SiteControl, false)
	d.rewire(t)
	const schedule = `{"function": "f", "cron": "@daily"`
	d.want(d.do("PUT", "/v1/schedules/s", "", schedule+`}`), 400, "control plane")
	d.want(d.do("PUT", "/v1/schedules/s", "", schedule+`, "zone": "far"}`), 200, "")
	d.want(d.do("POST", "/v1/functions/f/prewarm", "", ""), 400, "control plane")
}
