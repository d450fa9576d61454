package zonesched

import (
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// reindex is for tests that set a function's measurements directly.
func (z *Zone) reindex() {
	for _, f := range z.fleet.fns {
		f.indexed.wasUsed = f.indexed.wasUsed || !f.lastAt.IsZero()
		z.fleet.index.update(f)
	}
}

// tickFor lets time pass, with a tick and a report of the node n every half minute.
func (b *bed) tickFor(d time.Duration) {
	for end := b.now.Add(d); b.now.Before(end); {
		b.after(30 * time.Second)
		b.node("n", 4, 0)
		b.step(&Event{Kind: EvTick})
	}
}

func (b *bed) wantActive(want ...string) {
	b.t.Helper()
	if got := slices.Collect(b.z.fleet.index.active.Keys()); !slices.Equal(got, want) {
		b.t.Errorf("active functions %q, want %q", got, want)
	}
	if err := b.z.Check(); err != nil {
		b.t.Error(err)
	}
}

func TestFirstCallAfterAnIdleHour(t *testing.T) {
	b := &demandBed{bed: newBed(t, nil)}
	b.step(&Event{Kind: EvHistories})
	b.add("pinned", func(f *api.Function) { f.Sites = []string{"far"} })
	b.add("gpu", func(f *api.Function) { f.Needs.Accelerator, f.MemoryMB = "gpu", 700 })
	b.tickFor(time.Minute)
	b.wantActive()
	b.invoke("first", "f")
	b.done("first", "n")
	b.invoke("away", "pinned")
	b.tickFor(59 * time.Minute)
	b.wantActive("t/f", "t/pinned")

	views := func() []any {
		loads := b.view().FunctionLoads(b.now, 10)
		loads[0].RatePerS = 0 // it falls with time
		return []any{loads, b.z.fleet.meanMs(), b.view().Kinds(10), b.z.peers.pinnedZones()}
	}
	before := views()
	b.tickFor(5 * time.Minute)
	b.wantActive()
	if after := views(); !reflect.DeepEqual(after, before) || b.z.fleet.meanMs() == 100 {
		t.Errorf("dormant functions show as %v, want %v", after, before)
	}
	b.wants("", 0)

	b.node("n", 4, 0)
	b.invoke("again", "f")
	b.ran("again", "n")
	b.invoke("nowhere", "gpu")
	b.wantActive("t/f", "t/gpu")
	if d := b.measure(1); d.Unplaceable["gpu"] == 0 && len(d.Unplaceable) != 1 {
		t.Errorf("the autoscaler does not see the rejected call: %+v", d)
	}
}

func TestFunctionsInUseNeverBecomeDormant(t *testing.T) {
	b := &demandBed{bed: newBed(t, nil)}
	b.add("long", func(f *api.Function) { f.Timeout = 3 * time.Hour })
	b.add("warm", func(f *api.Function) { f.MinWarm = 1 })
	b.granted("far", 4)
	b.add("away", func(f *api.Function) { f.Timeout, f.Sites = 3*time.Hour, []string{"far"} })
	b.invoke("forwarded", "away")
	b.forwarded("forwarded", "far")
	b.node("n", 4, 0)
	b.invoke("running", "long")
	for range 130 { // without other work of a tick, which would give up the silent node and zone
		b.after(time.Minute)
		b.z.findDormant(b.now)
	}
	b.wantActive("t/away", "t/long", "t/warm")
}

// A new leader has seen no call, but autoscalers must count what the last one had.
func TestNewLeaderWakesFunctionsInUse(t *testing.T) {
	b := &demandBed{bed: newBed(t, nil)}
	b.add("old", func(*api.Function) {})
	b.timer("deadline", 1, 1)
	b.timer("old", 60, 50)
	hb := b.report("n", 4, 0)
	hb.Running = []wire.RunningReport{{ID: "inherited", Function: b.z.fleet.fns["t/f"].key}}
	b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
	b.wantActive("t/deadline", "t/f")
}

// After any changes, the indexes hold what a zone has that gets the final catalog at once.
func TestIndexesFollowTheCatalog(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		b := newBed(t, nil)
		base := *b.z.fleet.fns["t/f"].spec
		b.node("n", 4, 0)
		names := rapid.SampledFrom([]string{"f", "g", "h"})
		for i := range 30 {
			tenant := rapid.SampledFrom([]string{"t", "u"}).Draw(r, "tenant")
			name := names.Draw(r, "name")
			id := tenant + "/" + name
			switch rapid.IntRange(0, 6).Draw(r, "change") {
			case 0, 1:
				f := base
				f.Tenant, f.Name, f.Version, f.MemoryMB = tenant, name, uint64(i+2), 100+i%2
				f.Calls = rapid.SliceOfN(names, 0, 2).Draw(r, "calls")
				f.Sites = rapid.SliceOfN(rapid.SampledFrom([]string{"z", "y"}), 0, 2).Draw(r, "zones")
				f.Secrets = rapid.MapOfN(names, names, 0, 1).Draw(r, "secrets")
				ev := &Event{Kind: EvFunctions, Functions: []api.Function{f}, MaxRunning: map[string]int{}}
				if old := b.z.fleet.fns[id]; old != nil && i%3 == 0 {
					ev.Published = []api.Function{*old.spec}
				}
				if i%4 == 0 {
					ev.MaxRunning[id] = i % 3
				}
				b.step(ev)
			case 2:
				b.step(&Event{Kind: EvFunctions, Deleted: []string{id}})
			case 3:
				state := SecretState{ID: id, Stamp: uint64(i % 3), Problem: []string{"", "no key"}[i%2]}
				b.step(&Event{Kind: EvSecrets, Secrets: []SecretState{state}})
			case 4:
				limits := api.TenantLimits{MaxRunning: i % 3, Zones: []string{"y"}[:i%2]}
				b.step(&Event{Kind: EvAccounts, Accounts: map[string]*api.Account{
					tenant: {State: api.TenantActive, Limits: limits},
				}})
			case 5:
				b.invoke(fmt.Sprint("c", i), name)
			default:
				for _, call := range sortedKeys(b.z.calls) {
					if c := b.z.calls[call]; c != nil && c.state == callRunning {
						b.done(call, "n")
					}
				}
			}
			if err := b.z.Check(); err != nil {
				r.Fatal(err)
			}
			for id, f := range b.z.fleet.fns {
				if len(f.spec.Calls) == 0 && f.below != (chain{}) {
					r.Fatalf("%s calls nothing, but has the chain %v", id, f.below)
				}
			}
		}
	})
}
