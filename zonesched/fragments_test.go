package zonesched

import (
	"math"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/zonesched/baseline"
	"github.com/rubato-faas/rubato/zonesched/policy"
)

// big deploys a function of 600 MB. The others need 100 MB.
func big(b *bed) {
	g, _ := b.view().Function("t/f")
	g.Name, g.MemoryMB = "big", 600
	b.step(&Event{Kind: EvFunctions, Functions: []api.Function{g}})
}

// host reports a node of 1200 MB with three slots and idle sandboxes of both functions.
func host(b *bed, name string, small, bigs int) {
	hb := b.report(name, 3, 0)
	hb.MemMB, hb.MemUsedMB = 1200, 100*small+600*bigs
	hb.Sandboxes = []wire.SandboxReport{
		{Function: "t/f@1", State: api.SandboxPrepared, Idle: small, MemoryMB: 100},
		{Function: "t/big@1", State: api.SandboxPrepared, Idle: bigs, MemoryMB: 600},
	}
	b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
}

// candidatesOn are the candidates that node gives for a call of fn that arrives now.
func candidatesOn(b *bed, fn, node string) (out []policy.Candidate) {
	f := b.z.fleet.fns["t/"+fn]
	b.z.pricer.gather(b.now, &call{
		inv: &api.Invocation{ID: "x", Tenant: "t", Function: fn}, fn: f, arrived: b.now, since: b.now,
	}, nil)
	for i := range b.z.pricer.cands {
		if k := b.z.pricer.cands[i]; b.z.fleet.nodes[k.Node].name == node {
			out = append(out, k)
		}
	}
	return out
}

// Slots without memory cost something for as long as the call runs, in proportion to the busy slots. This counts only
// on the node whose memory the call takes.
func TestCostOfFragments(t *testing.T) {
	b := newBed(t, nil)
	big(b)
	host(b, "a", 0, 2)
	host(b, "b", 3, 1)
	price := func(fn, node string) (ms, exec float64) {
		ks := candidatesOn(b, fn, node)
		if len(ks) == 0 || !ks[0].Free {
			t.Fatalf("%s cannot start on %s", fn, node)
		}
		return ks[0].Cost().FragmentMs, ks[0].Est.MedianMs()
	}
	if ms, _ := price("big", "a"); ms != 0 {
		t.Errorf("%v ms where nothing runs", ms)
	}
	b.invoke("big1", "big")
	b.ran("big1", "a")
	b.invoke("f1", "f")
	b.ran("f1", "b")
	// Two of six slots are busy, with 350 MB each on average. One more large call on a leaves no memory for the third
	// slot. Before, there was enough for 600/350 of two slots. On b it leaves 500 MB for the other slot.
	ms, exec := price("big", "a")
	if want := 2. / 6 * (1 - (2 - 600./350)) * exec; math.Abs(ms-want) > 1e-9 {
		t.Errorf("%v ms on a, want %v", ms, want)
	}
	if ms, _ := price("big", "b"); ms != 0 {
		t.Errorf("%v ms on b, which has room", ms)
	}
	if k := candidatesOn(b, "big", "a")[0].Cost(); math.Abs(k.OthersMs()-ms) > 1e-9 {
		t.Errorf("it costs others %v ms, want %v", k.OthersMs(), ms)
	}
	// Nodes with other labels run other calls, so their memory does not count.
	hb := b.report("arm", 8, 8)
	hb.Labels.Arch = "arm64"
	b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
	if again, _ := price("big", "a"); again != ms {
		t.Errorf("%v ms beside nodes of another kind, %v without", again, ms)
	}
	if err := b.z.Check(); err != nil {
		t.Error(err)
	}
	b.done("big1", "a")
	if ms, _ := price("big", "a"); ms != 0 {
		t.Errorf("%v ms after the other one has ended", ms)
	}
}

// A call waits until enough running calls have ended for its memory. Slots that it then leaves without memory are
// part of its cost.
func TestLargeCallWaitsForMemoryToo(t *testing.T) {
	b := newBed(t, nil)
	big(b)
	host(b, "a", 3, 0)
	for _, id := range []string{"f1", "f2", "f3"} {
		b.invoke(id, "f")
		b.ran(id, "a")
		b.after(time.Millisecond)
	}
	n := b.z.fleet.byName["a"]
	later := func() policy.Candidate {
		ks := candidatesOn(b, "big", "a")
		if len(ks) != 1 || ks[0].Free {
			t.Fatalf("candidates %+v, want one that starts later", ks)
		}
		return ks[0]
	}
	times := n.freeTimes(b.now, nil, nil)
	if k := later(); k.StartMs != math.Max(times[0], .1) || k.Fragments != 0 { // 900 MB are free
		t.Errorf("with memory to spare it starts in %v ms of %v and leaves %v slots without memory", k.StartMs, times,
			k.Fragments)
	}
	// 460 of 760 MB are free, so two calls have to end. Three slots are busy, with 100 MB each. The call needs one of
	// the two free slots, and leaves 60 MB for the other.
	n.spec.memMB = 760
	if k := later(); k.StartMs != times[1] || math.Abs(k.Fragments-.4) > 1e-9 {
		t.Errorf("it starts in %v ms of %v and leaves %v slots without memory, want after the second and .4",
			k.StartMs, times, k.Fragments)
	}
	if allocs := testing.AllocsPerRun(50, func() { n.freeAfter(b.now, 600) }); allocs > 0 {
		t.Errorf("%v allocations to find that out", allocs)
	}
	// The busy sandbox of its own function leaves all the memory that the call needs.
	n.spec.memMB = 1200
	for _, id := range []string{"f1", "f2", "f3"} {
		b.done(id, "a")
	}
	b.invoke("big1", "big")
	b.ran("big1", "a")
	if ks := candidatesOn(b, "big", "a"); len(ks) != 2 || ks[1].Free || ks[1].Sandbox != api.SandboxWarm ||
		ks[1].Fragments != 0 {
		t.Errorf("candidates %+v, want a second one, warm when it is free, and no slots without memory", ks)
	}
}

// In a full zone, a freed sandbox goes to the next call of its function. The exception is a call that would leave
// slots without memory and has a better node to wait for.
func TestFullZoneAvoidsFragments(t *testing.T) {
	rubato, err := baseline.New("rubato", policy.DefaultConfig())
	if err != nil {
		t.Fatal(err)
	}
	c := policy.Call{DeadlineMs: math.Inf(1), Reserved: -1, Nodes: 2, Slots: 4, Waiting: 10}
	k := policy.Candidate{
		Free: true, Sandbox: api.SandboxWarm, Est: api.Estimate{Mu: math.Log(100), Sigma: .1, UpperMs: 150},
	}
	ok, first := rubato.Admit(&c, &k, 150, 100)
	k.Fragments = .9
	if again, rank := rubato.Admit(&c, &k, 150, 100); !ok || again {
		t.Errorf("admitted: %v, and %v with rank %v (%v) where it leaves a slot without memory", ok, again, rank,
			first)
	}
	// Without a better node it may take the slot, after calls that leave no slot without memory.
	if again, rank := rubato.Admit(&c, &k, 1000, 100); !again || !first.Above(rank) {
		t.Errorf("admitted: %v, with rank %v, that of a call which leaves no slot without memory is %v", again,
			rank, first)
	}
}
