package zonesched

import (
	"fmt"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// Grants are renewed several times a second. A call that was sent under an earlier grant is accepted while the newest
// one has room.
func TestCallsOnTheWayOutliveTheirGrant(t *testing.T) {
	b := newBed(t, nil)
	b.node("a", 4, 1)
	b.step(&Event{Kind: EvShares, Shares: []api.Share{{From: "y", To: "z", Permille: 1000}}})
	b.step(&Event{Kind: EvTick})
	first := find(b.acts, ActGrant, "").Grant
	b.after(TickInterval)
	b.step(&Event{Kind: EvTick})
	last := find(b.acts, ActGrant, "").Grant
	if last.ID <= first.ID || last.Slots < 4 {
		t.Fatalf("granted %+v, then %+v", first, last)
	}
	taken := func(id string, grant uint64) bool {
		b.step(&Event{
			Kind: EvArrive, Call: &api.Invocation{ID: id, Tenant: "t", Function: "f", Forwarded: "y"}, GrantID: grant,
			GrantEpoch: b.z.Epoch(),
		})
		return b.z.calls[id] != nil
	}
	if taken("unheard of", last.ID+1) {
		t.Error("a call is taken under a grant that was never given")
	}
	for i := range first.Slots + last.Slots {
		if !taken(fmt.Sprint("i", i), first.ID) {
			t.Fatalf("call %d of %d under the grant before is refused: %v", i, last.Slots, text(b.acts))
		}
	}
	if taken("one more", first.ID) || taken("and one", last.ID) {
		t.Error("more calls are taken than were granted")
	}
}

// A small zone grants room to every zone whose calls may need its nodes, at once or in turns. The others hear of it,
// too.
func TestEveryZoneGetsGrants(t *testing.T) {
	for slots, ticks := range map[int]int{4: 1, 2: 2, 1: 4} {
		b := newBed(t, nil)
		b.node("a", slots, 0)
		senders := []string{"big", "x", "y"}
		if slots == 1 {
			senders = append(senders, "w")
		}
		shares := []api.Share{{From: "big", To: "z", Permille: 900}}
		for _, s := range senders[1:] {
			shares = append(shares, api.Share{From: s, To: "z", Permille: 10})
		}
		b.step(&Event{Kind: EvShares, Shares: shares})
		got, heard := map[string]int{}, map[string]int{}
		for range ticks {
			b.after(TickInterval)
			b.step(&Event{Kind: EvHeartbeat, Heartbeat: b.report("a", slots, 0)})
			f := b.z.fleet.fns["t/f"]
			f.runMs.v, f.runMs.n = 1000, 1 // one call per slot until the next tick
			b.z.reindex()
			b.step(&Event{Kind: EvTick})
			for i := range b.acts {
				if a := &b.acts[i]; a.Kind == ActGrant {
					got[a.To] += a.Grant.Slots
					heard[a.To]++
				}
			}
		}
		for _, s := range senders {
			if got[s] == 0 || heard[s] != ticks {
				t.Errorf("%d slots, %d ticks: nothing for %s: %v calls in %v grants", slots, ticks, s, got, heard)
			}
		}
	}
}

// Calls that wait for nodes of another kind do not reduce the grants for free slots.
func TestGrantsIgnoreCallsForOtherNodes(t *testing.T) {
	b := newBed(t, nil)
	f, _ := b.view().Function("t/f")
	f.Name, f.Needs.Accelerator = "g", "gpu"
	b.step(&Event{Kind: EvFunctions, Functions: []api.Function{f}})
	gpu := b.report("gpu", 1, 0)
	gpu.Labels.Accelerator = "gpu"
	b.step(&Event{Kind: EvHeartbeat, Heartbeat: gpu})
	for i := range 20 {
		b.invoke(fmt.Sprint("g", i), "g")
	}
	b.node("cpu", 4, 0)
	b.step(&Event{Kind: EvShares, Shares: []api.Share{{From: "x", To: "z", Permille: 500}}})
	b.after(TickInterval)
	b.step(&Event{Kind: EvTick})
	if a := find(b.acts, ActGrant, ""); a == nil || a.Grant.Slots == 0 {
		t.Errorf("nothing is granted beside %d calls for the gpu: %v", len(b.z.queue.waiting), text(b.acts))
	}
}

// Only labels and memory that functions ask for make a kind of nodes.
func TestKindsAreWhatFunctionsAskFor(t *testing.T) {
	b := newBed(t, nil)
	for i, site := range []string{"north", "south"} {
		hb := b.report(site, 1, 0)
		hb.MemMB, hb.Labels = 1000*(i+1), api.Labels{Arch: "amd64", Tags: []string{site}}
		b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
	}
	f, _ := b.view().Function("t/f")
	if got, want := fmt.Sprint(b.view().Kinds(9)), fmt.Sprint([]api.NodeKind{{MemoryMB: f.MemoryMB}}); got != want {
		t.Errorf("kinds %s, want %s", got, want)
	}
	f.Name, f.Needs.Tags = "g", []string{"south"}
	b.step(&Event{Kind: EvFunctions, Functions: []api.Function{f}})
	if got, want := fmt.Sprint(b.view().Kinds(9)), fmt.Sprint([]api.NodeKind{{
		Labels: api.Labels{Tags: []string{"south"}}, MemoryMB: f.MemoryMB,
	}}); got != want {
		t.Errorf("kinds %s, want %s", got, want)
	}
}

// Unchanged grants are repeated more rarely to a zone that sends nothing. It still always has a valid one, and hears of
// every change at once.
func TestGrantsToAnIdleZone(t *testing.T) {
	b := newBed(t, nil)
	b.node("a", 4, 1)
	b.step(&Event{Kind: EvShares, Shares: []api.Share{{From: "y", To: "z", Permille: 1000}}})
	var expires time.Time
	grants := func(ticks, slots int) (n int) {
		for range ticks {
			b.after(TickInterval)
			b.node("a", slots, 1)
			b.step(&Event{Kind: EvTick})
			if a := find(b.acts, ActGrant, ""); a != nil {
				n++
				expires = b.now.Add(time.Duration(a.Grant.TTLMs) * time.Millisecond)
			}
			if !b.now.Before(expires) {
				t.Fatalf("no valid grant at %v", b.now)
			}
		}
		return n
	}
	if n := grants(20, 4); n != 20 {
		t.Errorf("%d grants in 20 ticks, want 20 at first", n)
	}
	grants(int(grantIdle/TickInterval), 4)
	if n := grants(20, 4); n != 10 {
		t.Errorf("%d grants in 20 ticks to an idle zone, want 10", n)
	}
	if n := grants(1, 5) + grants(1, 6); n != 2 {
		t.Errorf("%d grants after two changes", n)
	}
}

// Beside a large share, a small one gets more room while its zone uses it, but at most half of an equal part.
func TestGrantsFollowUse(t *testing.T) {
	b := newBed(t, nil)
	b.step(&Event{Kind: EvShares, Shares: []api.Share{
		{From: "big", To: "z", Permille: 900}, {From: "y", To: "z", Permille: 10},
	}})
	room := func(ticks int, use bool) (slots int) {
		for range ticks {
			b.after(TickInterval)
			b.node("a", 8, 0)
			for _, a := range b.step(&Event{Kind: EvTick}) {
				if a.Kind == ActGrant && a.To == "y" {
					slots = a.Grant.Slots
				}
			}
			for more := use; more; {
				more = b.z.grantor.useGrant(b.now, "y", 0, b.z.Epoch())
			}
		}
		return slots
	}
	if idle, busy, later := room(4, false), room(8, true), room(40, false); idle != 2 || busy != 28 || later != 2 {
		t.Errorf("of 28 calls, y may send %d at first, %d while it sends all it may, and %d later", idle, busy, later)
	}
}
