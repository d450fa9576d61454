package nodeagent

import (
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

func onWorkerd(m *wire.Run) { m.Fn.Web = &api.Web{Command: api.WorkerdCommand} }

func TestAWorkerIsEvictedLastAndClosedLate(t *testing.T) {
	b := newBed(t, func(c *Config) { c.MemoryMB = 200 })
	b.run("i1", "a", onWorkerd)
	worker := b.up("a")
	b.finish("i1", worker)
	until := b.now.Add(30 * time.Second)
	b.run("i2", "b")
	other := b.up("b")
	b.finish("i2", other)

	b.run("i3", "c")
	if closed := b.want(ActClose); closed.Sandbox != other || !closed.At.IsZero() {
		t.Errorf("the eviction is %v, at %v", closed, closed.At)
	}
	if got := b.n.WorksUntil(); !got.Equal(until) {
		t.Errorf("a drain would wait until %v, want %v", got, until)
	}
	if closed := b.n.dropIdle(b.n.pool.all, nil); len(closed) != 1 || !closed[0].At.Equal(until) {
		t.Errorf("a replacement gives %+v", closed)
	}
}
