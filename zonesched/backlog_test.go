package zonesched

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/nodeagent"
)

// batch has one sandbox, and a backlog on disk that the zone gets as its window allows.
type batch struct {
	*wired
	keys            []string // of the jobs on disk
	delivered, done []string
	budgetMs        int64
}

func newBatch(t *testing.T, keys []string) *batch {
	b := &batch{wired: newWired(t, 1, 1, nil), keys: keys}
	b.deliver()
	return b
}

func (b *batch) deliver() {
	for ; len(b.keys) > 0; b.keys = b.keys[1:] {
		waiting, window := b.view().AsyncWindow(b.delivered, 500, maxAside)
		b.delivered = waiting
		if window <= 0 {
			return
		}
		id := fmt.Sprint(b.keys[0], len(b.keys))
		b.delivered = append(b.delivered, id)
		inv := &api.Invocation{ID: id, Tenant: "t", Function: "f", Affinity: b.keys[0], Async: true, BudgetMs: b.budgetMs}
		b.toZone(&Event{Kind: EvArrive, Call: inv})
	}
}

// run completes so many calls, one after the other.
func (b *batch) run(calls int) {
	for range calls {
		id := b.z.fleet.nodes[0].running[0].id
		b.done = append(b.done, id)
		b.endAfter(id, 500*time.Millisecond, api.OutcomeOK)
		b.deliver()
	}
}

var sixKeys = slices.Repeat([]string{"a", "b", "c", "d", "e", "f"}, 20)

func TestJobsFollowTheirKeys(t *testing.T) {
	b := newBatch(t, sixKeys)
	b.run(len(sixKeys))
	loads := slices.DeleteFunc(b.samples, func(s *api.Sample) bool { return s.KeyRank <= 2 })
	if len(loads) > 20 || !b.view().Idle() {
		t.Errorf("%d loads: %v", len(loads), b.done)
	}
}

func TestLiveCallersPassABacklogWithKeys(t *testing.T) {
	for _, live := range []api.Invocation{{Function: "f"}, {Function: "f", Affinity: "new"}, {Function: "deadline"}} {
		b := newBatch(t, sixKeys)
		b.run(20)
		live.ID, live.Tenant = "live", "t"
		b.toZone(&Event{Kind: EvArrive, Call: &live})
		b.run(3)
		if b.in["live"] == "" || len(b.delivered) < 50 {
			t.Errorf("%s %q beside %d jobs: %v", live.Function, live.Affinity, len(b.delivered), b.done[20:])
		}
	}
}

func TestABusyKeyDoesNotStarveJobs(t *testing.T) {
	b := newBatch(t, append([]string{"a", "x", "y", "z"}, slices.Repeat([]string{"a"}, 199)...))
	b.run(maxPasses + 5)
	if b.in["z200"] == "" {
		t.Error(b.done)
	}
}

func TestJobsWithALimitOrADeadlineKeepTheirOrder(t *testing.T) {
	for _, isLimited := range []bool{true, false} {
		b := newBatch(t, nil)
		b.tickAfter(time.Minute) // a new leader holds limited calls
		if isLimited {
			f, _ := b.view().Function("t/f")
			b.toZone(&Event{Kind: EvFunctions, Functions: []api.Function{f}, MaxRunning: map[string]int{"t/f": 20}})
		} else {
			b.budgetMs = 60_000
		}
		b.keys = sixKeys
		b.deliver()
		b.run(4)
		if fmt.Sprint(b.done) != "[a120 b119 c118 d117]" {
			t.Errorf("limited %v: %v", isLimited, b.done)
		}
	}
}

func TestJobExpiresWhileItIsSetAside(t *testing.T) {
	b := newBatch(t, sixKeys)
	b.arrive(api.Invocation{Async: true, BudgetMs: 1000})
	b.fireAfter(time.Second)
	if !slices.Equal(b.codes, []api.Code{api.CodeDeadline}) {
		t.Error(b.codes)
	}
}

func TestJobsThatAreSetAsideGetTheNewestVersion(t *testing.T) {
	b := newBatch(t, sixKeys)
	published, _ := b.view().Function("t/f")
	next := published
	next.Version++
	b.toZone(&Event{Kind: EvFunctions, Functions: []api.Function{next}, Published: []api.Function{published}})
	b.run(1)
	if c := b.z.queue.waiting[0]; c.fn.spec.Version != next.Version {
		t.Errorf("%s waits for version %d", c.inv.ID, c.fn.spec.Version)
	}
}

// The sites ignore grants, as those of 0.10.0 do.
func TestBacklogsOfManySitesTakeTurnsAndGetNoCallerRejected(t *testing.T) {
	const sites = 200
	b := &batch{wired: newWired(t, 1, 1, func(f *api.Function) { f.Sites = []string{"z"} })}
	b.z.cfg.MaxWaiting = 400
	for i := range 8 * sites {
		site := fmt.Sprint("site", i/8)
		inv := &api.Invocation{ID: fmt.Sprint(site, "-", i), Tenant: "t", Function: "f", Async: true, Forwarded: site}
		inv.Sketch = &api.Sketch{Route: 500}
		b.toZone(&Event{Kind: EvArrive, Call: inv})
	}
	if held := b.view().InProgress(); held > 400+sites || len(b.z.queue.backlogged("site199")) != 1 {
		t.Errorf("the hub has %d jobs, and paces %v", held, b.z.queue.backlogged("site199"))
	}
	b.keys = []string{"own"}
	b.run(1)
	b.begin("live", "")
	b.run(2)
	if b.in["live"] == "" {
		t.Errorf("the hub's caller has not begun after %v", b.done)
	}
	b.run(2 * sites)
	served := map[string]bool{}
	for _, id := range b.done {
		served[strings.Split(id, "-")[0]] = true
	}
	if len(served) != sites+2 {
		t.Errorf("%d senders were served", len(served))
	}
}

func TestOnlyABackloggedReceiverPacesJobs(t *testing.T) {
	for function, wantOpen := range map[string]bool{"t/f": false, "t/other": true} {
		w := newTwoZones(t, 1, nil)
		w.redeploy(false, func(f *api.Function) { f.Sites = []string{"core"} })
		w.step(&Event{Kind: EvGrant, Grant: &wire.Grant{
			From: "core", To: "z", Epoch: api.Epoch{Generation: 1}, TTLMs: 1000, Backlogged: []uint64{api.Hash(function)},
		}})
		w.invoke("job", "f", func(inv *api.Invocation) { inv.Async = true })
		if _, window := w.view().AsyncWindow([]string{"job"}, 1000, maxAside); (window > 0) != wantOpen {
			t.Errorf("beside a backlog of %s, the window is %d", function, window)
		}
		if find(w.invoke("live", "f"), ActForward, "live") == nil {
			t.Errorf("a synchronous call is held back: %s", text(w.acts))
		}
		w.redeploy(false, func(f *api.Function) { f.Sites = []string{"core", "idle"} })
		w.step(&Event{Kind: EvGrant, Grant: &wire.Grant{From: "idle", To: "z", Epoch: api.Epoch{Generation: 1}, TTLMs: 1000}})
		if _, window := w.view().AsyncWindow([]string{"job"}, 1000, maxAside); window <= 0 {
			t.Error("one slow zone stops the jobs for another")
		}
	}
}

func TestJobsThatAreSetAsideGetTheirResponse(t *testing.T) {
	for _, ev := range []Event{{Kind: EvDepose}, {Kind: EvFunctions, Deleted: []string{"t/f"}}} {
		b := newBatch(t, sixKeys)
		b.explains(b.delivered[9], "waiting in the backlog")
		b.toZone(&Event{Kind: EvCancel, ID: b.delivered[9]})
		b.toZone(&ev)
		if b.view().InProgress() > 1 || len(b.z.queue.backlogs) > 0 {
			t.Errorf("%v: %d calls remain", ev.Kind, b.view().InProgress())
		}
	}
}

func TestJobExpiresWhereverItWaits(t *testing.T) {
	for name, limits := range map[string]map[string]int{"queue and backlog": nil, "concurrency limit": {"t/f": 1}} {
		w := newWired(t, 1, 1, nil)
		w.call("")
		w.toZone(&Event{Kind: EvFunctions, Functions: []api.Function{*w.z.fleet.fns["t/f"].spec}, MaxRunning: limits})
		w.after(w.z.cfg.NodeTimeout) // a new leader cannot count the running calls yet
		w.toNode("n0", nodeagent.Event{Kind: nodeagent.EvTick})
		timers := map[string]Action{}
		for i := range 20 {
			id := fmt.Sprint("job", i)
			w.toZone(&Event{Kind: EvArrive, Call: &api.Invocation{
				ID: id, Tenant: "t", Function: "f", Affinity: id, Async: true, StartWithinMs: 500,
			}})
			timers[id] = *find(w.acts, ActWake, id)
		}
		w.after(500 * time.Millisecond)
		for _, id := range sortedKeys(timers) {
			if c := w.z.calls[id]; c != nil && !timers[id].At.After(w.now) {
				w.toZone(&Event{Kind: EvWake, ID: id, Gen: c.gen})
			}
		}
		if left := sortedKeys(w.z.calls); !slices.Equal(left, []string{"job0"}) || w.stops > 0 {
			t.Errorf("%s: %q are left, want only the running job; %d stops", name, left, w.stops)
		}
	}
}
