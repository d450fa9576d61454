package zonesched

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// pin deploys a new version of f that may only run in these zones.
func (b *bed) pin(zones ...string) {
	f, _ := b.view().Function("t/f")
	f.Version, f.Sites, f.MinWarm = f.Version+1, zones, 1
	b.step(&Event{Kind: EvFunctions, Functions: []api.Function{f}})
}

// granted delivers a grant. As in issueGrants, a grant of nothing has no number.
func (b *bed) granted(from string, slots int) {
	g := &wire.Grant{From: from, To: "z", Epoch: api.Epoch{Generation: 1}, Slots: slots, TTLMs: 1000}
	if slots > 0 {
		g.ID = uint64(b.now.UnixNano())
	}
	b.step(&Event{Kind: EvGrant, Grant: g})
}

func (b *bed) forwarded(id, zone string) {
	b.t.Helper()
	if a := find(b.acts, ActForward, id); a == nil || a.To != zone {
		b.t.Fatalf("%s: want a forward to %s, got %v", id, zone, text(b.acts))
	}
}

func TestPinnedCallsGoOnlyToTheirZones(t *testing.T) {
	b := newBed(t, nil)
	b.node("a", 4, 0)
	b.pin("core")
	b.granted("other", 100)
	b.invoke("unreachable", "f")
	if a := b.responded("unreachable", api.CodeUnavailable); !a.Rejected || a.RetryMs == 0 ||
		!strings.Contains(a.Message, "function f is pinned to core: zone z cannot run it") {
		t.Errorf("answer %+v", a)
	}
	b.granted("core", 1)
	for i, change := range []func(*api.Invocation){
		func(*api.Invocation) {},
		func(inv *api.Invocation) { inv.Async = true },
		func(inv *api.Invocation) { inv.Affinity = "k" },
	} {
		b.invoke(fmt.Sprint("i", i), "f", change)
		b.forwarded(fmt.Sprint("i", i), "core")
	}
	b.step(&Event{Kind: EvForwardDone, ID: "i0", Response: &wire.Response{ID: "i0", Timing: wire.Timing{Zone: "core"}}})
	if d, _ := b.view().Decision("i0"); !strings.Contains(d.Explain(), "pinned to other zones") {
		t.Errorf("explanation:\n%s", d.Explain())
	}
	b.step(&Event{Kind: EvForwardDone, ID: "i1", Response: &wire.Response{
		ID: "i1", Code: api.CodeOverloaded, Message: "too many calls", Rejected: true, RetryMs: 3000,
	}})
	if a := b.responded("i1", api.CodeOverloaded); a.RetryMs != 3000 || !strings.Contains(a.Message, "too many calls") {
		t.Errorf("answer %+v, want the reason of the core", a)
	}
	b.after(2*time.Second + grantGrace)
	b.invoke("expired", "f")
	b.responded("expired", api.CodeUnavailable)
	b.granted("core", 0)
	b.invoke("full", "f")
	b.forwarded("full", "core")
}

func TestPinnedFunctionsAreNotPrewarmedElsewhere(t *testing.T) {
	for zone, want := range map[string]bool{"z": true, "core": false} {
		b := newBed(t, nil)
		b.pin(zone)
		b.after(2 * warmDelay)
		b.node("a", 8, 0)
		for _, ev := range []*Event{{Kind: EvTick}, {Kind: EvPrewarm, ID: "t/f", Count: 1}} {
			if got := find(b.step(ev), ActRun, "") != nil; got != want {
				t.Errorf("pinned to %s: %v", zone, text(b.acts))
			}
		}
		if err := b.z.Check(); err != nil {
			t.Error(err)
		}
	}
}

func TestWaitingCallsFollowAPin(t *testing.T) {
	b := newBed(t, nil)
	b.node("a", 1, 1)
	b.pin("z", "core")
	b.granted("other", 100)
	for i := range 5 {
		if b.invoke(fmt.Sprint("i", i), "f"); find(b.acts, ActForward, "") != nil {
			t.Fatalf("a call left for a zone outside the list: %v", text(b.acts))
		}
	}
	b.pin("other")
	b.forwarded("i4", "other")
}

// A zone admits calls of functions that are pinned to it without room in a grant, and never passes a call on.
func TestPinnedCallsFromOtherZones(t *testing.T) {
	b := newBed(t, nil)
	b.node("a", 1, 1)
	b.granted("core", 100)
	fromY := func(inv *api.Invocation) { inv.Forwarded = "y" }
	b.pin("z")
	b.invoke("runs", "f", fromY)
	b.ran("runs", "a")
	b.invoke("waits", "f", fromY)
	b.pin("core")
	if !b.responded("waits", api.CodeUnavailable).Rejected {
		t.Error("the sender cannot try another zone")
	}
	b.invoke("late", "f", fromY)
	b.responded("late", api.CodeUnavailable)
}

func TestDigestsNameThePinsWithCallsFirst(t *testing.T) {
	b := newBed(t, nil)
	f, _ := b.view().Function("t/f")
	for i := range 2 * api.MaxDigestZones {
		f.Name, f.Sites = fmt.Sprint("f", i), []string{fmt.Sprint("zone", i)}
		b.step(&Event{Kind: EvFunctions, Functions: []api.Function{f}})
	}
	b.pin("z")
	b.invoke("i", "f99")
	d := api.Digest{Zone: "z"}
	b.view().RequestShares(b.now, &d)
	if len(d.Pins) != api.MaxDigestZones || d.Pins[0] != "zone99" || slices.Contains(d.Pins, "z") || d.Validate() != nil {
		t.Errorf("pins %v: %v", d.Pins, d.Validate())
	}
}
