package admin

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// Logs are large: a scheduler collects those of a few requests at a time. A tenant that asks all the time is denied
// further ones, and others wait for their turn.
func TestFewRequestsForLogsAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New("z", Deps{
			Leads: func() bool { return true },
			Local: func(context.Context, string, string) (any, error) { return []string{}, nil },
		})
		var ends []func()
		for range logRequests {
			leave, err := c.logs.admit("loud")
			release, waitErr := c.logs.wait(t.Context())
			if err != nil || waitErr != nil {
				t.Fatal(err, waitErr)
			}
			ends = append(ends, func() { release(); leave() })
		}
		if _, err := c.Logs(t.Context(), "z", wire.LogFilter{Tenant: "loud"}); !errors.Is(err, api.ErrOverloaded) {
			t.Errorf("one too many: %v", err)
		}
		answered := make(chan error)
		go func() {
			_, err := c.Logs(t.Context(), "z", wire.LogFilter{Tenant: "quiet"})
			answered <- err
		}()
		if synctest.Wait(); c.logs.byTenant["quiet"] != 1 {
			t.Error("the other tenant does not wait")
		}
		ends[0]()
		if err := <-answered; err != nil {
			t.Errorf("the other tenant: %v", err)
		}
		for _, done := range ends[1:] {
			done()
		}
		if len(c.logs.byTenant) != 0 || len(c.logs.running) != 0 {
			t.Errorf("in progress at the end: %v, %d", c.logs.byTenant, len(c.logs.running))
		}
	})
}
