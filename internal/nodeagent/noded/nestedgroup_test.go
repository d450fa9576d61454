package noded

import (
	"net/http"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

func TestGroupIsConfirmedOnlyIfEveryQueuedCallHasJoined(t *testing.T) {
	for name, c := range map[string]struct {
		neighbor, named string // the group of another call in progress; the request's X-Request-Id
		status          int
		oldGateway      bool
		sent, confirmed string
	}{
		"the calls agree":          {"g", "", http.StatusAccepted, false, "g", "g"},
		"they differ":              {"h", "", http.StatusAccepted, false, "", ""},
		"the request names one":    {"h", "a", http.StatusAccepted, false, "g", "g"},
		"it is synchronous":        {"h", "", http.StatusOK, false, "", "g"},
		"the gateway has no group": {"g", "", http.StatusAccepted, true, "g", ""},
	} {
		sandbox := (&nested{cfg: &Config{}}).newCaller(1, &wire.Run{Fn: api.Function{Calls: []string{"page"}}})
		a := &api.Invocation{ID: "a", Group: &api.Group{Path: []string{"g"}}}
		sandbox.begin(a)
		sandbox.begin(&api.Invocation{ID: "b", Group: &api.Group{Path: []string{c.neighbor}}})
		var m wire.NestedRequest
		check := sandbox.addGroup(&m, c.named)
		check(&wire.NestedResponse{Status: c.status, Joined: m.Group != nil && !c.oldGateway})
		if m.Group.Innermost() != c.sent || sandbox.confirmedGroup(a) != c.confirmed {
			t.Errorf("%s: sent %+v, confirmed %q", name, m.Group, sandbox.confirmedGroup(a))
		}
	}
}
