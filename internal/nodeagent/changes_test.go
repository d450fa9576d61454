package nodeagent

import (
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

func TestHeartbeatsCarryChanges(t *testing.T) {
	b := newBed(t, nil)
	want := func(when string, partial bool, functions string) {
		t.Helper()
		b.now = b.now.Add(500 * time.Millisecond)
		hb := b.n.NextHeartbeat(b.now)
		var listed []string
		for _, r := range hb.Sandboxes {
			listed = append(listed, r.Function)
		}
		var sum uint64
		for _, r := range b.n.Heartbeat(b.now).Sandboxes {
			sum += r.Mark()
		}
		if hb.Partial != partial || strings.Join(listed, " ") != functions || partial && hb.SandboxSum != sum {
			t.Errorf("%s: partial %v, %v, checksum %x of %x", when, hb.Partial, listed, hb.SandboxSum, sum)
		}
	}
	b.run("i1", "f")
	box := b.up("f")
	b.finish("i1", box)
	epoch := b.n.Epoch()
	want("before a hello", false, "t/f@1")
	b.step(Event{Kind: EvHello, Epoch: epoch})
	want("after the hello", false, "t/f@1")
	want("idle", true, "")

	b.run("i2", "f")
	b.finish("i2", box)
	want("after a call, which has left all as it was", true, "t/f@1")
	b.run("i3", "g", func(m *wire.Run) { m.Boot = 99 })
	want("after a rejection of which the zone assumed a start", true, "t/g@1")
	b.step(Event{Kind: EvHello, Epoch: epoch, Check: true})
	want("for a standby's check", true, "")
	b.step(Event{Kind: EvHello, Epoch: epoch, Check: true, Relist: true})
	want("on request", false, "t/f@1")
	want("idle again", true, "")

	b.step(Event{Kind: EvHello, Epoch: api.Epoch{Generation: epoch.Generation + 1}})
	want("for a new leader", false, "t/f@1")
	want("later", true, "")
}
