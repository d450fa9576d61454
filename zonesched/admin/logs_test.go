package admin

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

func TestNewestLines(t *testing.T) {
	var lines []wire.LogLine
	for i := range 10 {
		lines = append(lines, wire.LogLine{ID: fmt.Sprint("i", i), UnixMs: int64(i*7%10) / 2})
	}
	got := newest(append([]wire.LogLine(nil), lines...), 3)
	if len(got) != 3 || got[0].UnixMs != 3 || got[1].UnixMs != 4 || got[2].UnixMs != 4 || got[1].ID != "i4" {
		t.Errorf("%+v", got)
	}
	if got := newest(append([]wire.LogLine(nil), lines...), 0); len(got) != 10 || got[0].UnixMs != 0 ||
		got[9].UnixMs != 4 {
		t.Errorf("all: %+v", got)
	}
}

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
			done, err := c.logs.acquire(t.Context(), "loud")
			if err != nil {
				t.Fatal(err)
			}
			ends = append(ends, done)
		}
		if _, err := c.Logs(t.Context(), "loud/f", 5); !errors.Is(err, api.ErrOverloaded) {
			t.Errorf("one too many: %v", err)
		}
		answered := make(chan error)
		go func() {
			_, err := c.Logs(t.Context(), "quiet/f", 5)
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
