package zonesched

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/nodeagent"
)

func server(concurrency int) func(*api.Function) {
	return func(f *api.Function) { f.Concurrency = concurrency }
}

// measure lets the node report that its first sandbox holds most of its memory, and that a call uses this share.
func (w *wired) measure(node string, share int) {
	w.toNode(node, nodeagent.Event{Kind: nodeagent.EvMeasured, Sandbox: 1, HeldMB: 1, PeakMB: 90, Share: share})
}

func TestHotKeySpreadsOnlyIfItsHitsSlowEachOtherDown(t *testing.T) {
	for perPeerMs, wantStarts := range map[float64]int{0: 1, 10: 2} {
		w := newWired(t, 2, 1, server(200))
		w.call("k")
		hits := &w.z.fleet.fns["t/f"].hits
		*hits = hitTimes{}
		hits.add(hitPeers{}, 10)
		hits.add(hitPeers{sameKey: 2}, 10+2*perPeerMs)
		for i := range 150 { // together, they take longer than a start and a load
			w.begin(fmt.Sprint("hit", i), "k")
		}
		if w.starts != wantStarts {
			t.Errorf("if each hit adds %v ms: %d servers, want %d", perPeerMs, w.starts, wantStarts)
		}
	}
}

func TestFurtherCallInABusyServerEvictsNothing(t *testing.T) {
	h := &holding{concurrency: 10, memMB: 100}
	busy := sandboxes{h: h, servers: 1, busy: 1, heldMB: 3}
	idle := sandboxes{h: h, servers: 1, heldMB: 3}
	handler := sandboxes{h: &holding{}, busy: 1, heldMB: 3}
	if busy.growsMB(5) != 0 || idle.growsMB(5) != 20 || handler.growsMB(5) != 2 {
		t.Errorf("they grow by %d, %d and %d MB", busy.growsMB(5), idle.growsMB(5), handler.growsMB(5))
	}
}

func TestBatchingServerGetsItsConcurrency(t *testing.T) {
	for _, batching := range []bool{false, true} {
		w := newWired(t, 1, 8, func(f *api.Function) {
			server(4)(f)
			f.Batching = batching
		})
		w.call("")
		w.measure("n0", api.WholeSlot)
		w.call("")
		if r := w.view().Node(w.now, "n0").Sandboxes[0]; r.Idle != 1 || r.Busy != 0 {
			t.Errorf("an idle server is shown as %d warm, %d busy", r.Idle, r.Busy)
		}
		inFirst := 0
		for i := range 4 {
			if w.begin(fmt.Sprint("c", i), "") == "n0/1" {
				inFirst++
			}
		}
		if (inFirst == 4) != batching {
			t.Errorf("batching %v: the server has got %d of 4 calls", batching, inFirst)
		}
	}
}

func TestCallWaitsForItsKeyInAServerThatReportsNoFreePlace(t *testing.T) {
	w := newWired(t, 2, 1, server(8))
	home, _ := w.call("k")
	node, _, _ := strings.Cut(home, "/")
	w.measure(node, 10)
	w.call("k")
	w.begin("first", "k")
	report := w.nodes[node].Heartbeat(w.now)
	report.Sandboxes[0].Idle = 0
	w.toZone(&Event{Kind: EvHeartbeat, Heartbeat: report})
	w.begin("second", "k")
	w.end("first")
	if w.in["second"] != home || w.starts != 1 {
		t.Errorf("the call left %s: %v", home, w.in)
	}
}

func TestOnlyTheLoaderMakesOtherCallsMiss(t *testing.T) {
	w := newWired(t, 1, 1, server(8))
	w.call("")
	w.begin("loads", "k")
	w.begin("waits", "k")
	w.end("loads")
	if _, rank := w.call("k"); rank != 1 {
		t.Errorf("rank %d after the load", rank)
	}
}

func TestQueueInAServerIsNoRunTime(t *testing.T) {
	for besideMs, want := range map[time.Duration]float64{200: 100, 110: 110} {
		for _, key := range []string{"k", "other"} {
			w := newWired(t, 1, 1, server(8))
			w.call("k")
			w.call("other")
			w.begin("alone", "k")
			w.endAfter("alone", 100*time.Millisecond, api.OutcomeOK)
			w.begin("peer", key)
			for _, id := range []string{"teaches", "beside"} {
				w.begin(id, "k")
				w.endAfter(id, besideMs*time.Millisecond, api.OutcomeOK)
			}
			if got := w.samples[len(w.samples)-1].RunMs; got != want {
				t.Errorf("%d ms beside a call of %s teach %v ms", besideMs, key, got)
			}
		}
	}
}

func TestShortQueuesAddUpToACopyOfTheKey(t *testing.T) {
	for perPeerMs, wantCopies := range map[float64]int{10: 1, 100: 2} {
		w := newWired(t, 2, 1, server(8))
		w.call("k")
		w.begin("0", "k")
		for i := range 40 { // each call overlaps with one other
			w.z.fleet.fns["t/f"].hits = hitTimes{alone: ewma{v: 100, n: 1}, perPeer: ewma{v: perPeerMs, n: 1}}
			w.begin(fmt.Sprint(i+1), "k")
			w.end(fmt.Sprint(i))
			if i == 0 {
				w.toZone(&Event{Kind: EvPrewarm, ID: "t/f", Count: 1})
			}
		}
		if copies := slices.Compact(slices.Sorted(maps.Values(w.in))); len(copies) != wantCopies {
			t.Errorf("if a peer adds %v ms, the key is in %v", perPeerMs, copies)
		}
	}
}

func TestServerThatIsAlwaysBusyIsMeasured(t *testing.T) {
	var h hitTimes
	h.add(hitPeers{otherKeys: 5}, 100)
	h.add(hitPeers{sameKey: 1, otherKeys: 5}, 180)
	if got := h.lossMs(hitPeers{sameKey: 2, otherKeys: 5}); got != 160 {
		t.Errorf("a loss of %v ms", got)
	}
}
