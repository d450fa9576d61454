package gateway

import (
	"testing"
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
