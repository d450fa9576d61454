package zonesched

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/zonesched/policy"
)

// storeBed has four nodes. On an idle link, each downloads an object in 100 ms. The functions f and neighbor read from
// one S3 store, and other from a second one.
type storeBed struct {
	*bed
	calls int
}

const storeObjectBytes = 10e6

func newStoreBed(t *testing.T) *storeBed {
	b := &storeBed{bed: newBed(t, nil)}
	for name, store := range map[string]string{"f": "store", "neighbor": "store", "other": "second"} {
		f := *b.z.fleet.fns["t/f"].spec
		f.Name, f.S3, f.Version = name, store, 2
		b.step(&Event{Kind: EvFunctions, Functions: []api.Function{f}})
	}
	for i := range 4 {
		hb := b.report(fmt.Sprint("n", i), 1, 0)
		b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
	}
	return b
}

func (b *storeBed) newRead(function string) *api.Invocation {
	b.calls++
	id := fmt.Sprint("c", b.calls)
	hints := []api.Object{{Key: api.S3Key("t", "store", "bucket", id), Bytes: storeObjectBytes}}
	return &api.Invocation{ID: id, Tenant: "t", Function: function, Hints: hints}
}

// transfer is the time of a download, and the part of it before the first byte or in pauses of the function.
type transfer struct{ tookMs, waitMs float64 }

func each(tookMs, waitMs float64) func(string) transfer {
	return func(string) transfer { return transfer{tookMs, waitMs} }
}

func oneSlow(node string) transfer {
	if node == "n3" {
		return transfer{1000, 1}
	}
	return transfer{100, 1}
}

// rounds lets all nodes download at the same time, and pauses after each round.
func (b *storeBed) rounds(function string, count int, pause time.Duration, timeOn func(node string) transfer) {
	b.t.Helper()
	for range count {
		var runs []Action
		longestMs := 0.0
		for range b.z.fleet.totals.slots {
			inv := b.newRead(function)
			run := find(b.step(&Event{Kind: EvArrive, Call: inv}), ActRun, inv.ID)
			if run == nil {
				b.t.Fatalf("%s has not started: %v", inv.ID, text(b.acts))
			}
			runs = append(runs, *run)
			longestMs = max(longestMs, timeOn(run.Node).tookMs)
		}
		b.after(duration(longestMs))
		for _, run := range runs {
			took := timeOn(run.Node)
			b.done(run.ID, run.Node, func(m *wire.Completion) {
				m.FetchedBytes, m.S3.DownloadedBytes, m.Sandboxes = storeObjectBytes, storeObjectBytes, nil
				m.FetchMs, m.TransferMs = took.tookMs, took.tookMs-took.waitMs
			})
		}
		b.after(pause)
	}
}

// price is what a further download of the function would cost others, while nothing runs.
func (b *storeBed) price(function string) float64 {
	inv := b.newRead(function)
	c := b.z.pricer.newCall(b.now, inv, b.z.fleet.find(inv), nil)
	return b.z.pricer.gather(b.now, &c, nil).cands[0].ContentionMs
}

func (b *storeBed) mbps(node string) float64 { return b.z.fleet.byName[node].spec.linkMbps }

func TestOnlyOverlappingSlowTransfersGiveAStoreAPrice(t *testing.T) {
	uneven := func(node string) transfer {
		waitMs := 1 + 300*float64(node[1]-'0')
		return transfer{99 + waitMs, waitMs}
	}
	for name, c := range map[string]struct {
		timeOn   func(string) transfer
		pause    time.Duration
		isPriced bool
	}{
		"congested":                 {each(400, 1), 0, true},
		"congested and distant":     {each(700, 300), 0, true},
		"busy, but fast":            {each(100, 1), 0, false},
		"slow, but idle":            {each(400, 1), time.Minute, false},
		"slow first byte or reader": {each(400, 301), 0, false},
		"uneven first byte":         {uneven, 0, false},
		"nodes of 0.10.0":           {each(400, 400), 0, false},
	} {
		b := newStoreBed(t)
		b.rounds("f", 1, 0, each(100, 1))
		for round := range 16 {
			b.rounds("f", 1, c.pause, c.timeOn)
			if price := b.price("f"); price > 0 && !c.isPriced || price == 0 && c.isPriced {
				t.Errorf("%s: after round %d, a download costs others %.0f ms", name, round, price)
			}
		}
	}
}

func TestOnlySlowedFunctionsPayForACongestedStore(t *testing.T) {
	b := newStoreBed(t)
	b.rounds("f", 1, 0, each(100, 1))
	for range 8 {
		b.rounds("neighbor", 1, 0, each(100, 1))
		b.rounds("other", 1, 0, each(100, 1))
		b.rounds("f", 4, 0, each(400, 1))
	}
	if b.price("f") < 100 || b.price("neighbor") > 0 || b.price("other") > 0 || b.price("deadline") > 0 {
		t.Errorf("prices: %.0f ms, %.0f ms in another bucket, %.0f ms at another store, and %.0f ms without downloads",
			b.price("f"), b.price("neighbor"), b.price("other"), b.price("deadline"))
	}
	if mbps := b.mbps("n0"); mbps < 600 {
		t.Errorf("the store's delay has lowered a link of 800 Mbit/s to %.0f", mbps)
	}
	b.after(5 * time.Minute)
	if price := b.price("f"); price > 0 {
		t.Errorf("a store that has become idle costs %.0f ms", price)
	}
}

func TestAStoreThatLimitsEachConnectionHasNoPrice(t *testing.T) {
	b := newStoreBed(t)
	for range 8 {
		b.rounds("other", 1, 0, each(100, 1))
		b.rounds("f", 2, 0, each(400, 1))
		if price := b.price("f"); price > 0 {
			t.Fatalf("a download costs others %.0f ms", price)
		}
	}
}

func TestASlowNodeIsNotTakenForACongestedStore(t *testing.T) {
	for _, wasFast := range []bool{false, true} {
		b := newStoreBed(t)
		if wasFast {
			b.rounds("f", 4, 0, each(100, 1))
		}
		for round := range 40 {
			b.rounds("f", 1, 0, oneSlow)
			// A node that turns slow looks like congestion, until its speed has fallen.
			if price := b.price("f"); price > 0 && (!wasFast || round == 39) {
				t.Fatalf("was fast %v: after round %d, a download costs others %.0f ms", wasFast, round, price)
			}
		}
		if slow, fast := b.mbps("n3"), b.mbps("n0"); slow > 120 || math.Abs(fast-800) > 1 {
			t.Errorf("was fast %v: links of 80 and 800 Mbit/s are measured as %.0f and %.0f", wasFast, slow, fast)
		}
	}
}

// Calls avoid a node that seems slow, so its cache would stay empty.
func TestAFirstDownloadFromACongestedStoreDoesNotCondemnItsNode(t *testing.T) {
	for _, isCongested := range []bool{false, true} {
		b := newStoreBed(t)
		b.rounds("f", 1, 0, each(100, 1))
		unlucky := b.z.fleet.byName["n3"]
		unlucky.link = storeLink{resource: unlucky.link.resource}
		b.rounds("f", 1, 0, oneSlow)
		b.z.stopUsing(unlucky, &unlucky.health.draining) // it gets no second download
		if isCongested {
			b.rounds("f", 2, 0, each(400, 1))
		}
		unlucky.updateLink(b.now)
		if mbps := b.mbps("n3"); (mbps > 200) != isCongested {
			t.Errorf("congested %v: the node has %.0f Mbit/s", isCongested, mbps)
		}
	}
}

// A congested store makes a call prefer the busy node with its input, but only for as long as any other setup would.
func TestAStoresPriceKeepsTheLimitOnWaiting(t *testing.T) {
	for name, c := range map[string]struct {
		change  func(*policy.Config)
		limitMs float64
	}{
		"default":            {func(*policy.Config) {}, 3000},
		"delay_max is set":   {func(cfg *policy.Config) { cfg.DelayMax = time.Second }, 1000},
		"delay_grows is off": {func(cfg *policy.Config) { cfg.DelayGrows = false }, 2000},
	} {
		cfg := policy.DefaultConfig()
		c.change(&cfg)
		b := newStoreBed(t)
		b.rounds("f", 1, 0, each(100, 1))
		b.rounds("f", 8, 0, each(400, 1))
		download := policy.Candidate{
			Free: true, Sandbox: api.SandboxWarm, MissingBytes: 10 * storeObjectBytes,
			Est: api.Estimate{Mu: math.Log(1000)},
		}
		b.z.fleet.nodes[0].contendStore(b.now, b.z.fleet.fns["t/f"], &download)
		holder := policy.Candidate{StartMs: 5000, Sandbox: api.SandboxWarm}
		for waitedMs, want := range map[float64]policy.Verb{0.8 * c.limitMs: policy.Delay, c.limitMs: policy.Run} {
			call := policy.Call{WaitedMs: waitedMs, DeadlineMs: math.Inf(1)}
			got := policy.NewRubato(cfg).Decide(&call, []policy.Candidate{download, holder}, b.z.rng)
			if got.Verb != want {
				t.Errorf("%s: after %v ms: %v", name, waitedMs, got.Clause)
			}
		}
	}
}

func TestAStoresPriceDoesNotCountAsContentionForCores(t *testing.T) {
	b := newStoreBed(t)
	b.rounds("f", 1, 0, each(100, 1))
	b.rounds("f", 8, 0, each(400, 1))
	n, c := b.z.fleet.nodes[0], &call{fn: b.z.fleet.fns["t/f"]}
	n.cpu.units = 0.5
	cached, missing := policy.Candidate{}, policy.Candidate{MissingBytes: storeObjectBytes}
	n.contend(b.now, c, &cached)
	n.contend(b.now, c, &missing)
	if cached.CoresMs == 0 || missing.CoresMs != cached.CoresMs || missing.ContentionMs <= cached.ContentionMs {
		t.Errorf("with the input %+v, without it %+v", cached, missing)
	}
}

func TestAColdCallsHintIsBookedOnItsLink(t *testing.T) {
	b := newBed(t, nil)
	b.node("n", 4, 0)
	var setupMs []float64
	for _, id := range []string{"a", "b"} {
		acts := b.invoke(id, "f", func(inv *api.Invocation) {
			inv.Hints = []api.Object{{Key: api.S3Key("t", "store", "bucket", id), Bytes: 100e6}}
		})
		setupMs = append(setupMs, find(acts, ActRun, id).Run.Echo.SetupMs)
	}
	if stallMs := setupMs[1] - setupMs[0]; stallMs != 800 {
		t.Errorf("the second download stalls for %v ms, want 800", stallMs)
	}
}

func TestAFullZoneToleratesADownloadThatCostsLessThanItsRun(t *testing.T) {
	for _, c := range []struct {
		missing            int64
		othersMs, wantedMs float64
	}{{1e6, 50, 50}, {1e6, 5000, 200}, {0, 50, 0}} {
		k := policy.Candidate{
			MissingBytes: c.missing, ContentionMs: c.othersMs, Est: api.Estimate{Mu: math.Log(300), SetupMs: 100},
		}
		if got := toleratedMs(&k); math.Abs(got-c.wantedMs) > 1 {
			t.Errorf("%+v: %v ms", c, got)
		}
	}
}
