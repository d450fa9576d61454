package zonesched

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// demandBed measures a zone without ticks, so its nodes and calls stay as they are. Nodes have 4 slots and 1000 MB.
type demandBed struct {
	*bed
	due    map[string]int
	lastID int
}

func newDemandBed(t *testing.T, nodes int) *demandBed {
	b := &demandBed{bed: newBed(t, func(c *Config) { c.MaxWaiting = 30 })}
	b.step(&Event{Kind: EvHistories})
	b.after(time.Second)
	for i := range nodes {
		b.join(fmt.Sprint("n", i), "a", func(*wire.Heartbeat) {})
	}
	b.z.fleet.fns["t/f"].runMs.add(1000)
	b.z.reindex()
	return b
}

func (b *demandBed) join(name, class string, change func(*wire.Heartbeat)) {
	hb := b.report(name, 4, 4)
	hb.ClassName = class
	change(hb)
	b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
}

func (b *demandBed) add(name string, change func(*api.Function)) {
	f := *b.z.fleet.fns["t/f"].spec
	f.Name = name
	change(&f)
	b.step(&Event{Kind: EvFunctions, Functions: []api.Function{f}})
}

func (b *demandBed) send(function string, calls int, change ...func(*api.Invocation)) {
	for range calls {
		b.lastID++
		b.invoke(fmt.Sprint("c", b.lastID), function, change...)
	}
}

func (b *demandBed) measure(seconds int) (d *Demand) {
	for range seconds {
		b.after(time.Second)
		d = b.view().MeasureDemand(b.now, func(f string) int { return b.due[f] })
	}
	return d
}

func (b *demandBed) wants(class string, want float64) {
	b.t.Helper()
	if got, ok := b.measure(40).WantedNodes[class]; !ok || !(math.Abs(got-want) < 0.01) {
		b.t.Errorf("class %s: %.3f wanted nodes (exported: %v), want %.3f", class, got, ok, want)
	}
}

func TestDemandIsTheSameInPoolsOfAnySize(t *testing.T) {
	for _, nodes := range []int{2, 20} {
		b := newDemandBed(t, nodes)
		b.send("f", 6)
		b.wants("a", 1.5)
		for _, id := range sortedKeys(b.z.calls) {
			b.done(id, b.z.calls[id].run.node.name)
		}
		b.wants("a", 0.1)
		b.after(demandWarmFor)
		b.wants("a", 0)
		b.add("large", func(f *api.Function) { f.MemoryMB, f.MinWarm = 400, 6 })
		b.wants("a", 3)
		b.account(api.TenantActive, api.TenantLimits{MaxRunning: 2})
		b.wants("a", 1)
		b.step(&Event{Kind: EvFunctions, Deleted: []string{"t/large"}})
		b.wants("a", 0)
	}
}

func TestDemandOmitsColdStarts(t *testing.T) {
	b := newDemandBed(t, 0)
	b.add("g", func(f *api.Function) { f.DelayOff = true })
	b.join("n", "a", func(*wire.Heartbeat) {})
	b.z.fleet.fns["t/g"].runMs.add(1000)
	b.z.reindex()
	b.z.fleet.fns["t/g"].coldMs.add(3000)
	b.send("g", 4)
	b.wants("a", 0.25)
}

func TestDemandOfRejections(t *testing.T) {
	for name, c := range map[string]struct {
		perSecond, limit int
		async            bool
		want             float64
	}{
		"none":                 {want: 1.25},
		"few":                  {perSecond: 2, want: 1.75},
		"flood":                {perSecond: 100, want: 2.5},
		"asynchronous retries": {perSecond: 100, async: true, want: 1.25},
		"at the limit":         {perSecond: 100, limit: 2, want: 0.5},
		"near the limit":       {perSecond: 100, limit: 35, want: 1.5},
	} {
		b := newDemandBed(t, 1)
		b.z.cfg.MaxWaitRuns = 0
		b.account(api.TenantActive, api.TenantLimits{MaxRunning: c.limit})
		b.send("f", 34)
		var got float64
		for range 40 {
			b.send("f", c.perSecond, func(inv *api.Invocation) { inv.Async = c.async })
			got = b.measure(1).WantedNodes["a"]
		}
		if math.Abs(got-c.want) > 0.01 {
			t.Errorf("%s: %.2f wanted nodes, want %v", name, got, c.want)
		}
	}
}

func TestDemandOfBacklogsSharesTheTenantsLimit(t *testing.T) {
	b := newDemandBed(t, 1)
	b.send("f", 2)
	b.send("deadline", 2)
	b.due = map[string]int{"t/f": 1e6, "t/deadline": 1e6}
	b.wants("a", 2)
	b.account(api.TenantActive, api.TenantLimits{MaxRunning: 5})
	b.measure(60)
	b.wants("a", 1.25)
}

func TestDemandOfCallsThatHang(t *testing.T) {
	b := newDemandBed(t, 5)
	b.send("f", 20)
	b.wants("a", 5)
	b.z.fleet.findStuck(b.now)
	b.wants("a", 0.1)

	for function, want := range map[string]float64{"f": 5, "deadline": 4} { // only f has ever succeeded
		b = newDemandBed(t, 5)
		b.send(function, 17)
		b.wants("a", 4.25)
		b.done("c1", b.z.calls["c1"].run.node.name, func(c *wire.Completion) {
			c.Outcome, c.Code = api.OutcomeTimeout, api.CodeDeadline
		})
		b.wants("a", 4)
		b.send(function, 4)
		b.wants("a", want)
	}
}

func TestDemandCountsAFunctionOnce(t *testing.T) {
	b := newDemandBed(t, 3)
	b.join("large", "b", func(hb *wire.Heartbeat) { hb.MemMB = 2000 })
	b.join("gpu", "gpu", func(hb *wire.Heartbeat) { hb.Labels.Accelerator = "gpu" })
	b.add("plain", func(f *api.Function) { f.MinWarm = 20 })
	b.wants("a", 1)
	b.wants("b", 0.5)
	b.wants("gpu", 0)
	b.add("large", func(f *api.Function) { f.MinWarm, f.MemoryMB = 1, 1500 })
	b.add("model", func(f *api.Function) { f.MinWarm, f.Needs.Accelerator = 1, "gpu" })
	b.wants("a", 1)
	b.wants("b", 1.5)
	b.wants("gpu", 0.1)
}

func TestDemandOfANewLeader(t *testing.T) {
	old := newDemandBed(t, 1)
	old.send("f", 1)
	old.done("c1", "n0")
	if d := old.measure(5); len(d.WantedNodes) > 0 {
		t.Errorf("before it has measured: %v", d)
	}
	histories, _ := old.view().Histories()
	for _, readable := range []bool{true, false} {
		b := newDemandBed(t, 1)
		b.step(&Event{Kind: EvDepose})
		b.step(&Event{Kind: EvLead, Epoch: api.Epoch{Generation: 1, Revision: 9}, Resumed: true})
		if d := b.measure(60); len(d.WantedNodes) > 0 {
			t.Errorf("without histories: %v", d)
		}
		if readable {
			b.step(&Event{Kind: EvHistories, Histories: histories})
			b.wants("a", 0.1)
		} else {
			b.after(demandWarmFor)
			b.wants("a", 0)
		}
	}
}

// A new leader has not seen enough calls to let them share slots.
func TestDemandUsesTheSharesThatNodesReport(t *testing.T) {
	for byUse, want := range map[bool]float64{true: 0.4, false: 1} {
		b := newDemandBed(t, 0)
		b.join("n", "a", func(hb *wire.Heartbeat) { hb.ByUse, hb.Sandboxes[0].Share = byUse, 10 })
		b.send("f", 4)
		b.wants("a", want)
	}
}

func TestDemandOfUnplaceableCalls(t *testing.T) {
	b := newDemandBed(t, 1)
	b.add("model", func(f *api.Function) { f.Needs.Accelerator = "gpu" })
	b.send("f", 100)
	for i := range 10 {
		b.z.cfg.MaxWaiting = []int{1, 1000}[i/5] // also while the queue is full
		b.send("model", 1)
		d := b.measure(75)
		if n := d.Unplaceable["accelerator gpu"]; n <= 0 || n > 1 || len(d.Unplaceable) != 1 {
			t.Fatalf("between retries: %v", d)
		}
	}
	if d := b.measure(20); len(d.Unplaceable) > 0 {
		t.Errorf("after the last retry: %v", d)
	}
	for i := range 400 {
		name, tenant := fmt.Sprint("f", i), fmt.Sprint("t", i/20)
		b.add(name, func(f *api.Function) { f.Tenant, f.Needs.Tags = tenant, []string{name} })
		b.send(name, 1, func(inv *api.Invocation) { inv.Tenant = tenant })
		if want := map[int]int{19: maxNeedsOfTenant + 1, 399: maxNeeds}[i]; want > 0 {
			if d := b.measure(1); len(d.Unplaceable) != want {
				t.Errorf("%d keys, want %d", len(d.Unplaceable), want)
			}
		}
	}
}

func BenchmarkDemand(b *testing.B) {
	zone := newDemandBed(&testing.T{}, 2000)
	functions := make([]api.Function, 10_000)
	for i := range functions {
		functions[i] = *zone.z.fleet.fns["t/f"].spec
		functions[i].Name, functions[i].MinWarm = fmt.Sprint("f", i), 1
	}
	zone.step(&Event{Kind: EvFunctions, Functions: functions})
	zone.send("f", 4000)
	if d := zone.measure(20); d.WantedNodes["a"] < 1000 {
		b.Fatal(d)
	}
	for b.Loop() {
		zone.measure(1)
	}
}
