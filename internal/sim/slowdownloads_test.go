package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// degrade slows down the link of the node that has the oldest download of this kind, without the zone's knowledge.
func degrade(t *testing.T, w *World, fromPeer bool) {
	t.Helper()
	for _, x := range w.shards[0].fleet.store.transfers {
		if fromPeer == (x.source != nil) {
			group := *x.to.group
			group.Core.LinkMbps = 2
			x.to.group = &group
			return
		}
	}
	t.Fatal("no such download")
}

// burstSurvives starts 32 calls at 1 s. Only those of one node's slots may be late.
func burstSurvives(t *testing.T, w *World, within time.Duration) {
	t.Helper()
	for i := range 32 {
		inv := &api.Invocation{ID: fmt.Sprint("c", i), Tenant: "t", Function: "f0"}
		w.At(0, time.Second, func() { w.Invoke(0, inv) })
	}
	w.Run(time.Second + within)
	succeeded := 0
	for i := range 32 {
		if r := w.Result(0, fmt.Sprint("c", i)); r != nil && r.Code == api.CodeOK {
			succeeded++
		}
	}
	if succeeded < 32-4 {
		t.Errorf("%d of 32 calls have succeeded", succeeded)
	}
	if err := w.Core(0).Check(); err != nil || w.Violation() != "" {
		t.Error(err, w.Violation())
	}
}

func TestBurstSurvivesASlowNode(t *testing.T) {
	for _, c := range []struct {
		name            string
		mb              int64
		peers, fromPeer bool
		at              time.Duration
	}{
		{name: "first download", mb: 30, at: 100 * time.Millisecond},
		{name: "first download, half complete", mb: 30, at: 2 * time.Second},
		{name: "download within a dispatch", mb: 12, at: 100 * time.Millisecond},
		{name: "root of a tree", mb: 30, peers: true, at: 100 * time.Millisecond},
		{name: "root of a tree, half complete", mb: 30, peers: true, at: 2 * time.Second},
		{name: "inner node of a tree", mb: 30, peers: true, fromPeer: true, at: 100 * time.Millisecond},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := storeWorld(t, 8, c.mb, 64, func(_ *Config, z *Zone) { z.Peers = c.peers })
			w.At(0, time.Second+c.at, func() { degrade(t, w, c.fromPeer) })
			burstSurvives(t, w, 25*time.Second)
		})
	}
}

// The first copy takes 20 s of the calls' 30. A second download that continued would make both late.
func TestContenderLeavesASlowStoreToTheFirstDownload(t *testing.T) {
	for _, peers := range []bool{false, true} {
		t.Run(fmt.Sprint("peers=", peers), func(t *testing.T) {
			w := storeWorld(t, 8, 30, 1000, func(_ *Config, z *Zone) { z.StoreMbps, z.Peers = 12, peers })
			burstEnds(t, w, api.CodeOK, 26*time.Second)
			if sent := w.StoreBytes(0); peers && sent > 35e6 {
				t.Errorf("the store has sent %d MB: peers did not follow the first download again", sent/1e6)
			}
		})
	}
}

func TestSlowPeerIsReplacedByTheStore(t *testing.T) {
	w := storeWorld(t, 3, 30, 64, func(_ *Config, z *Zone) { z.Peers = true })
	w.At(0, time.Second, func() { w.Prewarm(0, "t/f0", 1) })
	w.At(0, 2*time.Second, func() {
		holder := w.shards[0].fleet.store.transfers[0].to
		w.At(0, 9*time.Second, func() {
			group := *holder.group
			group.Core.LinkMbps = 1
			holder.group = &group
		})
	})
	w.At(0, 10*time.Second, func() { w.Prewarm(0, "t/f0", 12) })
	w.Run(35 * time.Second)
	for i := range w.shards[0].fleet.nodes {
		boxes := w.shards[0].fleet.nodes[i].core.Heartbeat(start).Sandboxes
		if len(boxes) == 0 || boxes[0].State < api.SandboxFetched {
			t.Errorf("node %d lacks the code", i)
		}
	}
}
