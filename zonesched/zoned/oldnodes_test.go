package zoned

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rubato-faas/rubato/api/wire"
)

func TestOldNodeGetsNoCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		s := b.scheduler("a", nil)
		b.worker("new", 2, s)
		b.send(b.bus, wire.SubjectHeartbeat("z"), &wire.Heartbeat{
			Zone: "z", Node: "old", Boot: 1, Slots: 2, MemMB: 100, HealthCheck: &wire.HealthCheck{Version: "0.10.0"},
		})
		synctest.Wait()
		old, err := s.Admin.Node(b.ctx, "z", "old")
		b.must(err)
		if !old.Draining || !strings.Contains(old.HealthCheck.Remarks[0].Problem, "older than "+wire.OldestRelease) {
			t.Errorf("got %+v", old)
		}
		if n, err := s.Admin.Node(b.ctx, "z", "new"); err != nil || n.Draining {
			t.Errorf("got %+v, %v", n, err)
		}
	})
}
