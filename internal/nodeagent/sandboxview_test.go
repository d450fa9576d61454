package nodeagent

import (
	"slices"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api/wire"
)

func TestSandboxesAreListedWithTheirAges(t *testing.T) {
	b := newBed(t, nil)
	b.run("i1", "f", func(m *wire.Run) { m.Fn.Version, m.Fn.SecretsStamp = 3, 9 })
	created := b.now
	want := func(state wire.SandboxPhase, running int, idleMs int64) {
		t.Helper()
		now := b.now.Add(time.Second)
		box := wire.Sandbox{
			Version: 3, State: state, Running: running, AgeMs: now.Sub(created).Milliseconds(), IdleMs: idleMs,
		}
		if got := b.n.Sandboxes(now, "t/f"); !slices.Equal(got.List, []wire.Sandbox{box}) || got.Truncated {
			t.Errorf("got %+v, want %+v", got, box)
		}
	}
	want(wire.SandboxStarting, 1, 0)
	sb := b.up("f")
	want(wire.SandboxBusy, 1, 0)
	b.finish("i1", sb)
	b.n.pool.add("t/ff@1", "")
	want(wire.SandboxIdle, 0, 1000)
	b.n.pool.byID[sb].health.draining = true
	want(wire.SandboxDraining, 0, 0)

	for range wire.MaxListedSandboxes {
		b.n.pool.add("t/f@4", "")
	}
	if got := b.n.Sandboxes(b.now, "t/f"); len(got.List) != wire.MaxListedSandboxes || !got.Truncated {
		t.Errorf("%d sandboxes, truncated: %v", len(got.List), got.Truncated)
	}
}
