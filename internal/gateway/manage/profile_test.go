package manage

import "testing"

func TestOnlyOperatorsGetProfiles(t *testing.T) {
	d := newFixture(t, "on")
	d.want(d.do("GET", "/v1/profile/heap", "", ""), 401, "")
	d.want(d.do("GET", "/v1/profile/heap?node=n1", acmeToken, ""), 403, "only operators")
	d.wantQuery(d.do("GET", "/v1/profile/cpu?node=n1", opToken, ""), 200,
		"node profile {Kind:cpu Seconds:10 Node:n1 Replica:}")
	d.wantQuery(d.do("GET", "/v1/profile/cpu?coordinator=g2&seconds=3", opToken, ""), 200,
		"coordinator profile {Kind:cpu Seconds:3 Node: Replica:g2}")
	d.want(d.do("GET", "/v1/profile/cpu?seconds=long", opToken, ""), 400, "want 1-100")
}
