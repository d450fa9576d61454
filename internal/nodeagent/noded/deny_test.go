package noded

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api/wire"
)

// A new leader's list can be incomplete, so an address outlasts its removal.
func TestDeniedAddressesExpireAfterAGracePeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var denied []string
		d := &Daemon{
			deps: Deps{Deny: func(addresses []string) { denied = addresses }},
			loop: newLoop(t.Context(), func(m *message) { m.do() }),
		}
		d.loop.mailbox.Drain()
		for _, step := range []struct {
			after      time.Duration
			list, want []string
		}{
			{0, []string{"a:1"}, []string{"a:1"}},
			{denyGrace / 2, []string{"b:1"}, []string{"a:1", "b:1"}},
			{denyGrace, []string{"b:1"}, []string{"b:1"}},
			{2 * denyGrace, nil, nil},
		} {
			<-time.After(step.after)
			d.onDeny(&wire.Deny{Addresses: step.list})
			if fmt.Sprint(denied) != fmt.Sprint(step.want) {
				t.Errorf("after the list %v: denies %v, want %v", step.list, denied, step.want)
			}
			if warns := len(d.serverRemarks()) > 0; warns != (len(denied) > 0) { // it has no private networks
				t.Errorf("denies %v, and warns: %v", denied, warns)
			}
		}
	})
}
