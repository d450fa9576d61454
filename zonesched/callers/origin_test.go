package callers

import (
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
)

func TestOnlyItsZoneResumesACall(t *testing.T) {
	c, now := New(), time.Unix(1, 0)
	c.Step(now, &Event{Kind: EvLead}, nil)
	for _, zone := range []string{"eu", "shop", "eu"} {
		arrival := &Arrival{Call: &api.Invocation{ID: "a", Forwarded: zone}, Resumed: true}
		c.Step(now, &Event{Kind: EvArrive, Arrival: arrival}, nil)
	}
	if c.Waiting("a") != 2 || !c.CameFrom("a", []string{"eu"}) || c.CameFrom("a", []string{"shop"}) {
		t.Errorf("waiters %+v", c.calls["a"].waiters)
	}
}
