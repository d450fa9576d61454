package manage

import "testing"

// The leader gets the tenant of a caller who is no operator, so that it leaves out others' calls before it counts.
func TestTimelineIsTheTenantsOwn(t *testing.T) {
	d := newFixture(t, "on")
	d.wantQuery(d.do("GET", "/v1/timeline?zone=far", acmeToken, ""), 200, "far timeline 0 acme")
	d.wantQuery(d.do("GET", "/v1/timeline?zone=far&since=7", opToken, ""), 200, "far timeline 7")
	d.want(d.do("GET", "/v1/timeline?since=7+other", acmeToken, ""), 400, "want a number")
}
