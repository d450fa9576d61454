package zonesched

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

func accountEvent(state api.TenantState, l api.TenantLimits) *Event {
	return &Event{Kind: EvAccounts, Accounts: map[string]*api.Account{"t": {State: state, Limits: l}}}
}

func (b *bed) account(state api.TenantState, l api.TenantLimits) {
	b.t.Helper()
	b.step(accountEvent(state, l))
	if err := b.z.Check(); err != nil {
		b.t.Fatal(err)
	}
}

// grantsWithAccounts is granted for a leader of this release.
func (b *bed) grantsWithAccounts(from string, slots int) {
	b.step(&Event{Kind: EvGrant, Grant: &wire.Grant{
		ID: 1, From: from, To: "z", Slots: slots, TTLMs: 60_000, Accounts: true,
	}})
}

func (b *bed) rejectedWith(id string, code api.Code, want string) {
	b.t.Helper()
	if a := b.responded(id, code); !a.Rejected || !strings.Contains(a.Message, want) {
		b.t.Errorf("want a rejection with %q, got %+v", want, a)
	}
}

func TestTenantLimitHoldsCallsOfAllItsFunctions(t *testing.T) {
	b := limitedBed(t, noLimit)
	b.invoke("i1", "f")
	b.account(api.TenantActive, api.TenantLimits{MaxRunning: 1})
	for _, id := range []string{"i2", "i3", "i4"} {
		b.after(time.Millisecond)
		b.invoke(id, "deadline")
		b.ran(id, "")
	}
	b.explains("i2", "It is waiting: the tenant is at its concurrency limit (max-running 1).")
	b.done("i1", "a")
	b.ran("i2", "a")
	b.ran("i3", "")
	b.account(api.TenantActive, api.TenantLimits{MaxRunning: 2})
	if b.z.calls["i3"].state == callHeld || b.z.calls["i4"].state != callHeld {
		t.Fatalf("want only the older call released: %v", text(b.acts))
	}
	wake := *find(b.acts, ActWake, "i4")
	b.now = wake.At
	b.step(&Event{Kind: EvWake, ID: "i4", Gen: wake.Gen})
	b.rejectedWith("i4", api.CodeOverloaded, "tenant t is limited to 2 per zone; the cluster's")
	b.invoke("i5", "f")
	b.ran("i5", "")
	b.account(api.TenantActive, api.TenantLimits{})
	if b.z.calls["i5"].state == callHeld {
		t.Error("a call is held without a limit")
	}
}

func TestEachLevelOfNestedCallsHasTheTenantLimit(t *testing.T) {
	b := limitedBed(t, noLimit)
	b.account(api.TenantActive, api.TenantLimits{MaxRunning: 1})
	for depth := range 3 {
		nested := func(inv *api.Invocation) { inv.Depth = depth }
		b.invoke(fmt.Sprint("first", depth), "f", nested)
		b.ran(fmt.Sprint("first", depth), "a")
		b.invoke(fmt.Sprint("second", depth), "f", nested)
		b.ran(fmt.Sprint("second", depth), "")
	}
	b.invoke("destination", "f", func(inv *api.Invocation) { inv.Depth, inv.Async = 5, true })
	b.ran("destination", "")
	b.done("first2", "a")
	b.ran("second2", "a")
}

// TestRunningNeverExceedsTheLimit, with a limit of the tenant beside that of the function.
func TestRunningNeverExceedsTheTenantLimit(t *testing.T) {
	started := 0
	for seed := range uint64(20) {
		w := &limitWorld{
			bed: newBed(t, func(c *Config) { c.HedgeBudget, c.NodeTimeout, c.Records = .1, time.Hour, 64 }),
			rng: rand.New(rand.NewPCG(seed, 1)), wakes: map[string]Action{}, nodes: []*limitNode{{name: "a"}, {name: "b"}},
		}
		change := func() {
			ofFunction, ofTenant, state := 1+w.rng.IntN(4), 1+w.rng.IntN(4), api.TenantActive
			if w.most = max(w.most, ofFunction); w.rng.IntN(5) == 0 { // until both have changed
				state = api.TenantSuspended
			}
			f, _ := w.view().Function("t/f")
			w.do(&Event{Kind: EvFunctions, Functions: []api.Function{f}, MaxRunning: map[string]int{"t/f": ofFunction}})
			if w.most = min(ofFunction, ofTenant); state == api.TenantSuspended {
				w.most = 0
			}
			w.do(accountEvent(state, api.TenantLimits{MaxRunning: ofTenant}))
		}
		change()
		for i := range 500 {
			switch n, x := w.nodes[w.rng.IntN(len(w.nodes))], w.rng.IntN(100); {
			case x < 25 && i < 250:
				w.do(&Event{Kind: EvArrive, Call: &api.Invocation{ID: fmt.Sprint(i), Tenant: "t", Function: "f", Async: x < 8}})
			case x < 55:
				w.complete(n)
			case x < 70:
				w.report(n)
			case x < 97:
				w.pass(time.Duration(w.rng.IntN(250)) * time.Millisecond)
			default:
				change()
			}
		}
		if started += w.started; !w.view().Idle() {
			t.Errorf("seed %d: %d calls are left", seed, w.view().InProgress())
		}
	}
	if started == 0 {
		t.Error("nothing was checked")
	}
}

func TestSuspensionStartsNothingAndLetsRunningCallsComplete(t *testing.T) {
	b := limitedBed(t, 1)
	b.invoke("runs", "f")
	b.invoke("held", "f", func(inv *api.Invocation) { inv.Async = true })
	b.account(api.TenantSuspended, api.TenantLimits{})
	if b.rejectedWith("held", api.CodeDenied, "tenant t is suspended"); !b.responded("held", api.CodeDenied).Limited {
		t.Error("the asynchronous call would not return to its queue")
	}
	b.invoke("forwarded", "f", func(inv *api.Invocation) { inv.Forwarded = "far" })
	b.rejectedWith("forwarded", api.CodeDenied, "tenant t is suspended")
	b.done("runs", "a")
	b.responded("runs", api.CodeOK)
	if a := find(b.node("a", 8, 1), ActRetire, "t/f@1"); a == nil || a.Deleted {
		t.Errorf("idle sandboxes must go, and their files stay: %v", text(b.acts))
	}
	b.invoke("operator", "f", func(inv *api.Invocation) { inv.Exempt = true })
	b.ran("operator", "a")
	b.account(api.TenantActive, api.TenantLimits{})
	b.invoke("resumed", "deadline")
	b.ran("resumed", "a")
}

func TestCallOfAnEarlierLeaderCompletesUnderSuspension(t *testing.T) {
	b := newBed(t, nil)
	b.account(api.TenantSuspended, api.TenantLimits{})
	hb := b.report("a", 8, 1)
	hb.Running = []wire.RunningReport{{ID: "old", Function: "t/f@1"}}
	b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
	b.after(time.Minute)
	b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
	b.invoke("old", "f", func(inv *api.Invocation) { inv.Async = true })
	b.done("old", "a")
	b.responded("old", api.CodeOK)
}

func TestAccountsBoundPrewarms(t *testing.T) {
	for _, c := range []struct {
		state  api.TenantState
		limits api.TenantLimits
		want   uint64
	}{
		{api.TenantActive, api.TenantLimits{MaxRunning: 2}, 2},
		{api.TenantActive, api.TenantLimits{Zones: []string{"z"}}, 5},
		{api.TenantActive, api.TenantLimits{Zones: []string{"far"}}, 0},
		{api.TenantSuspended, api.TenantLimits{}, 0},
	} {
		b := newBed(t, nil)
		b.node("a", 16, 0)
		b.limit(noLimit, func(f *api.Function) { f.MinWarm = 5 })
		b.account(c.state, c.limits)
		b.silence(warmDelay + TickInterval)
		if got := b.view().Counters().Prewarmed; got != c.want {
			t.Errorf("%+v: %d sandboxes were started", c, got)
		}
	}
}

func TestTenantZonesPinAllVersions(t *testing.T) {
	b := limitedBed(t, noLimit)
	old, _ := b.view().Function("t/f")
	newest := old
	newest.Version, newest.Sites = 2, []string{"z"}
	b.step(&Event{Kind: EvFunctions, Functions: []api.Function{newest}, Published: []api.Function{old}})
	b.account(api.TenantActive, api.TenantLimits{Zones: []string{"far"}})
	alias := func(inv *api.Invocation) { inv.Qualifier, inv.Version = "live", 1 }

	b.grantsWithAccounts("other", 100)
	b.invoke("unreachable", "f", alias)
	b.rejectedWith("unreachable", api.CodeUnavailable, "tenant t is limited to zone far")
	b.grantsWithAccounts("far", 0)
	b.invoke("alias", "f", alias)
	b.forwarded("alias", "far")
	b.invoke("nowhere", "f")
	b.rejectedWith("nowhere", api.CodeUnavailable, "function f can run in no zone: it is pinned to z, and tenant t is")
	var d api.Digest
	if b.view().RequestShares(b.now, &d); !slices.Equal(d.Pins, []string{"far"}) {
		t.Errorf("it asks for shares towards %v", d.Pins)
	}

	b.account(api.TenantActive, api.TenantLimits{Zones: []string{"z"}})
	b.invoke("back", "f", alias, func(inv *api.Invocation) { inv.Forwarded = "far" }) // without a grant
	b.ran("back", "a")
}

func TestModelCallsFollowTheAccountOfTheirCaller(t *testing.T) {
	b := newBed(t, nil)
	b.discover("owner")
	b.attach("gpu", llama)
	b.step(&Event{Kind: EvAccounts, Accounts: map[string]*api.Account{"owner": {State: api.TenantSuspended}}})
	b.chat("here", "owner")
	b.ran("here", "gpu")
	b.account(api.TenantActive, api.TenantLimits{Zones: []string{"far"}})
	b.chat("excluded", "owner")
	b.rejectedWith("excluded", api.CodeUnavailable, "limited to zone far")
	b.step(&Event{Kind: EvFunctions, Deleted: []string{"t/f", "t/deadline"}})
	b.account(api.TenantActive, api.TenantLimits{Zones: []string{"farther"}})
	if pins := b.z.peers.pinnedZones(); !slices.Equal(pins, []string{"farther"}) {
		t.Errorf("it asks for shares towards %v", pins)
	}
}

// BenchmarkArrivalWithAccounts is BenchmarkArrival in a zone of 10 nodes, for a tenant with limits.
func BenchmarkArrivalWithAccounts(b *testing.B) {
	for _, n := range []int{0, 10_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			bed, all := limitedBed(&testing.T{}, noLimit), map[string]*api.Account{}
			for i := range 9 {
				bed.node(fmt.Sprint("n", i), 4, i%2)
			}
			for i := range n {
				all["t"+strings.TrimPrefix(fmt.Sprint(i), "0")] = &api.Account{
					State: api.TenantActive, Limits: api.TenantLimits{MaxRunning: 100, Zones: []string{"z"}},
				}
			}
			bed.step(&Event{Kind: EvAccounts, Accounts: all})
			inv := &api.Invocation{ID: "i", Tenant: "t", Function: "f"}
			var out []Action
			b.ReportAllocs()
			for b.Loop() {
				out = bed.z.Step(bed.now, &Event{Kind: EvArrive, Call: inv}, out[:0])
				done := &wire.Completion{Node: find(out, ActRun, "i").Node, Boot: 1, ID: "i", RunMs: 1, Start: api.SandboxWarm}
				out = bed.z.Step(bed.now, &Event{Kind: EvCompletion, Completion: done}, out[:0])
			}
		})
	}
}
