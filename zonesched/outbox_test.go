package zonesched

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// siteBed is a site whose hub sends receipts, 40 ms away.
type siteBed struct {
	*bed
	seq uint64
}

func newSiteBed(t *testing.T, change func(*Config)) *siteBed {
	b := &siteBed{bed: newBed(t, func(c *Config) {
		if c.Site, c.MaxWaitRuns = "shop", 0; change != nil {
			change(c)
		}
	})}
	b.grant()
	ping := find(b.step(&Event{Kind: EvTick}), ActPing, "")
	if ping == nil {
		t.Fatalf("a new link is not measured: %v", text(b.acts))
	}
	b.after(40 * time.Millisecond)
	b.receipt(ping.ID)
	return b
}

func (b *siteBed) grant() {
	b.seq++
	b.step(&Event{Kind: EvGrant, Grant: &wire.Grant{
		ID: b.seq, From: "core", To: "z", Epoch: api.Epoch{Generation: 1}, Slots: 100, TTLMs: 1000,
		ClockUs: b.now.UnixMicro(),
	}})
}

func (b *siteBed) receipt(id string) {
	b.step(&Event{Kind: EvReceipt, Receipt: &wire.Receipt{From: "core", ID: id, ClockUs: b.now.UnixMicro()}})
}

// block fills the site's only slot with a call that is far overdue, so that further calls would rather leave.
func (b *siteBed) block() {
	b.node("a", 1, 1)
	b.invoke("running", "f")
	b.after(9 * time.Second)
	b.grant()
}

// expire fires the timer of a call.
func (b *siteBed) expire(id string) { b.step(&Event{Kind: EvWake, ID: id, Gen: b.z.calls[id].gen}) }

func sized(bytes int64) func(*api.Invocation) {
	return func(i *api.Invocation) { i.PayBytes = bytes }
}

func TestPinnedCallsWaitForTheWindowInOrder(t *testing.T) {
	b := newSiteBed(t, func(c *Config) { c.MaxWaiting = 3 })
	b.pin("core")
	for i := range 4 {
		id := fmt.Sprint(i)
		if b.invoke(id, "f", sized(250_000)); (find(b.acts, ActForward, id) != nil) != (i == 0) {
			t.Fatalf("call %d: %v", i, text(b.acts))
		}
	}
	b.invoke("over", "f")
	if a := b.responded("over", api.CodeOverloaded); !a.Rejected || !strings.Contains(a.Message, "congested") {
		t.Errorf("with a full outbox: %+v", a)
	}
	if b.step(&Event{Kind: EvCancel, ID: "2"}); find(b.acts, ActCancelForward, "2") != nil {
		t.Errorf("the hub is told of a call that it never got: %v", text(b.acts))
	}
	for _, step := range [][2]string{{"0", "1"}, {"1", "3"}} {
		b.after(2 * time.Second)
		b.grant()
		b.expire(step[1])
		if b.receipt(step[0]); len(b.acts) != 1 || find(b.acts, ActForward, step[1]) == nil {
			t.Fatalf("after the receipt of %s: %v", step[0], text(b.acts))
		}
	}
	if err := b.z.Check(); err != nil {
		t.Error(err)
	}
}

func TestPinnedCallsWaitForALateGrant(t *testing.T) {
	b := newSiteBed(t, nil)
	b.pin("core")
	b.after(2 * time.Second)
	if b.invoke("late", "f"); find(b.acts, ActWake, "late") == nil {
		t.Fatalf("it does not wait: %v", text(b.acts))
	}
	b.grant()
	b.forwarded("late", "core")

	b.after(2 * time.Second) // the link is cut
	b.invoke("cut", "f")
	b.after(grantGrace)
	b.expire("cut")
	if a := b.responded("cut", api.CodeUnavailable); !a.Rejected {
		t.Errorf("a call that was never sent may have run: %+v", a)
	}
}

func TestACallReturnsFromAStalledLink(t *testing.T) {
	b := newSiteBed(t, nil)
	b.block()
	b.invoke("sent", "f", sized(250_000))
	b.forwarded("sent", "core")
	if b.invoke("held", "f", sized(250_000)); b.z.calls["held"].state != callOutbound {
		t.Fatalf("it does not wait for the link: %v", text(b.acts))
	}
	b.after(900 * time.Millisecond)
	b.done("running", "a")
	b.expire("held")
	b.ran("held", "a")
	b.done("held", "a")
	if d, _ := b.view().Decision("held"); d.Forward.Zone != "" || d.Timing.QueueMs != 900 {
		t.Errorf("its record: %+v, %+v", d.Forward, d.Timing)
	}
}

func TestANewLeaderGetsCallsThatWereNotSentAsNewOnes(t *testing.T) {
	b := newSiteBed(t, nil)
	b.pin("core")
	b.invoke("sent", "f", sized(250_000))
	b.invoke("held", "f", sized(250_000))
	b.step(&Event{Kind: EvDepose})
	if b.responded("sent", api.CodeUnavailable).Rejected || !b.responded("held", api.CodeUnavailable).Rejected {
		t.Errorf("%v", text(b.acts))
	}
	if n := len(b.z.peers.grants["core"].outbox); n > 0 {
		t.Errorf("%d calls stay in the outbox", n)
	}
}
