package manage

import (
	"reflect"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

func TestMergeRoutes(t *testing.T) {
	got := mergeRoutes([]api.ZoneRoute{
		{Hash: 1, Template: "GET /pinned", Calls: 50},
		{Hash: 2, Template: "GET /both", Calls: 100, RunMs: 30},
		{Hash: 3, Template: "GET /users/alice", Calls: 2},
		{Hash: 4, Calls: 20, RunMs: 1},
		{Hash: 1, Forwarded: 50, RunMs: 5, KeyMissMs: 800},
		{Hash: 2, Forwarded: 40, Template: "GET /both", Calls: 200, RunMs: 10},
	})
	want := api.FunctionRoutes{OtherCalls: 22, Routes: []api.Route{
		{Template: "GET /both", Calls: 300, RunMs: 10}, {Template: "GET /pinned", Calls: 50, RunMs: 5, KeyMissMs: 800},
	}}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestRoutesAreOnlyForTheTenant(t *testing.T) {
	d := newFixture(t, "on")
	d.want(d.do("GET", "/v1/functions/f/routes", acmeToken, ""), 200, `"routes_off":"the coordinators have not`)
	d.z.Secret = "secret"
	// This leader's reply is no list of routes.
	d.want(d.do("GET", "/v1/functions/f/routes", acmeToken, ""), 200, `{"routes":[],"silent_zones":["test"]}`)
	d.want(d.do("GET", "/v1/functions/f/routes", otherToken, ""), 404, "no function")
	d.want(d.do("GET", "/v1/functions/f.acme/routes", opToken, ""), 404, "no function")
}
