package zonesched

import (
	"fmt"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/nodeagent"
)

func TestForwardedCallsLeaveCapacityForOwnCallers(t *testing.T) {
	for name, c := range map[string]struct {
		slots, sandboxes, ownAtOnce, want int
		ownMs                             uint32
		runMs                             uint32
		pause                             time.Duration
		needsZone                         bool
		sites                             []string
	}{
		"slots":             {slots: 8, sandboxes: 32, want: 7},
		"memory":            {slots: 32, sandboxes: 8, want: 7},
		"small zone":        {slots: 7, sandboxes: 7, want: 7},
		"no recent caller":  {slots: 8, sandboxes: 8, pause: ownCallersFor, want: 8},
		"sender has no way": {slots: 8, sandboxes: 8, needsZone: true, want: 8},
		"pinned":            {slots: 8, sandboxes: 8, sites: []string{"z"}, want: 8},
		"busy, short calls": {slots: 8, sandboxes: 8, ownAtOnce: 5, want: 7},
		"own long jobs too": {slots: 8, sandboxes: 8, ownAtOnce: 5, ownMs: 60_000, runMs: 60_000, want: 7},
		"busy, long jobs":   {slots: 8, sandboxes: 8, ownAtOnce: 5, runMs: 60_000, want: 3},
	} {
		w := newWired(t, 1, c.sandboxes, func(f *api.Function) { f.DelayOff, f.Sites = true, c.sites },
			func(cfg *nodeagent.Config) { cfg.Slots, cfg.ByUse = c.slots, false })
		for i := range max(c.ownAtOnce, 1) {
			inv := &api.Invocation{ID: fmt.Sprint("own", i), Tenant: "t", Function: "f", Sketch: &api.Sketch{Route: 10}}
			if i == 0 {
				inv.Sketch.Route += c.ownMs
			}
			w.toZone(&Event{Kind: EvArrive, Call: inv})
		}
		for i := range max(c.ownAtOnce, 1) {
			w.end(fmt.Sprint("own", i))
		}
		w.tickAfter(c.pause)
		w.z.grantor.given["far"] = &grantOut{left: 100, expires: w.now.Add(time.Hour)}
		for i := range 12 {
			w.toZone(&Event{Kind: EvArrive, GrantEpoch: w.z.Epoch(), Call: &api.Invocation{
				ID: fmt.Sprint("far", i), Tenant: "t", Function: "f", Forwarded: "far", NeedsZone: c.needsZone,
				Sketch: &api.Sketch{Route: max(c.runMs, 10)},
			}})
		}
		if running := w.z.fleet.totals.calls; running != c.want || w.view().InProgress() != 12 {
			t.Errorf("%s: %d of %d forwarded calls run", name, running, w.view().InProgress())
		}
		w.begin("own", "")
		w.end("far0")
		if isExempt := c.needsZone || c.sites != nil; w.in["own"] == "" && !isExempt {
			t.Errorf("%s: the zone's own call waits behind them", name)
		}
	}
}

func TestHubQueuesWhatItHasGranted(t *testing.T) {
	const sites = 500
	w := newWired(t, 4, 8, func(f *api.Function) { f.DelayOff = true }, func(c *nodeagent.Config) { c.ByUse = false })
	pinned, _ := w.view().Function("t/f")
	pinned.Name, pinned.Sites = "report", []string{"z"}
	w.step(&Event{Kind: EvFunctions, Functions: []api.Function{pinned}})
	w.call("")
	var shares []api.Share
	for i := range sites {
		shares = append(shares, api.Share{From: fmt.Sprint("site", i), To: "z", Permille: 100})
	}
	w.step(&Event{Kind: EvShares, Shares: shares})
	var burst []*Event
	for i, a := range w.step(&Event{Kind: EvTick}) {
		if a.Kind != ActGrant {
			continue
		}
		for k := range 1 + a.Grant.Slots {
			inv := &api.Invocation{ID: fmt.Sprint(a.To, "-", k), Tenant: "t", Function: "f", Forwarded: a.To}
			inv.Sketch = &api.Sketch{Route: 2000}
			inv.NeedsZone = i%2 == 0 // its site has no fitting node
			if k == 0 {
				inv.Function, inv.Async = "report", true
			}
			burst = append(burst, &Event{Kind: EvArrive, Call: inv, GrantID: a.Grant.ID, GrantEpoch: a.Grant.Epoch})
		}
	}
	for _, ev := range burst {
		w.step(ev)
	}
	w.arrive(api.Invocation{Sketch: &api.Sketch{Route: 2000}})
	if accepted := w.view().InProgress(); len(burst) < 3*sites || accepted != len(burst)+1 {
		t.Errorf("of %d calls of sites and one of its own, the hub has %d", len(burst), accepted)
	}
}

func TestForwardedCallYieldsOnlyBriefly(t *testing.T) {
	for wait, want := range map[time.Duration]string{5 * time.Millisecond: "own", time.Second: "c"} {
		w := newWired(t, 1, 1, nil)
		w.call("")
		w.begin("first", "")
		w.z.grantor.given["far"] = &grantOut{left: 1, expires: w.now.Add(time.Hour)}
		inv := &api.Invocation{ID: "c", Tenant: "t", Function: "f", Forwarded: "far", Sketch: &api.Sketch{Route: 10}}
		w.toZone(&Event{Kind: EvArrive, GrantEpoch: w.z.Epoch(), Call: inv})
		w.begin("own", "")
		w.endAfter("first", wait, api.OutcomeOK)
		if w.in[want] == "" {
			d, _ := w.view().Decision("c")
			t.Errorf("after %v: %s", wait, d.Explain())
		}
	}
}
