package zonesched

import (
	"fmt"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/zonesched/record"
)

// siblingOfF returns a zone that outranks the bed's own as the home of f, or one that does not.
func siblingOfF(outranks bool) string {
	f := api.Hash("t/f")
	for i := 0; ; i++ {
		if name := fmt.Sprint("s", i); rendezvous(api.Hash(name), f) > rendezvous(api.Hash("z"), f) == outranks {
			return name
		}
	}
}

var homeOfF = siblingOfF(true)

// sibling delivers the grant of a sibling. It lasts for an hour.
func (b *bed) sibling(name string, change ...func(*wire.Grant)) {
	b.boot[name]++
	g := &wire.Grant{
		ID: b.boot[name], From: name, To: b.z.cfg.Zone, Epoch: api.Epoch{Generation: 1}, Slots: 1e6, TTLMs: 3600e3,
		Accounts: true, HomeKinds: []api.NodeKind{{MemoryMB: 1000}},
	}
	for _, c := range change {
		c(g)
	}
	b.step(&Event{Kind: EvGrant, Grant: g})
}

func useHomes(c *Config) { c.HomeZones, c.ForwardRTT = true, time.Millisecond }

// homeBed has a warm sandbox of f, whose home is another zone.
func homeBed(t *testing.T) *bed {
	b := newBed(t, useHomes)
	b.after(rateWindow)
	b.node("a", 8, 1)
	b.sibling(homeOfF)
	return b
}

// homed makes a call and completes it. It returns why the call stayed, or "" if it went home.
func (b *bed) homed(change ...func(*api.Invocation)) string {
	b.t.Helper()
	b.boot["calls"]++
	id := fmt.Sprint("h", b.boot["calls"])
	left := find(b.invoke(id, "f", change...), ActForward, id) != nil
	d, _ := b.view().Decision(id)
	if d.Home.Zone == "" || d.Home.Stayed == "" && !left {
		b.t.Fatalf("%+v: %v", d.Home, text(b.acts))
	}
	if left {
		b.respondsFromHome(id, &wire.Response{Timing: wire.Timing{Start: api.SandboxWarm}})
	} else {
		b.done(id, "a")
	}
	return d.Home.Stayed
}

func (b *bed) respondsFromHome(id string, a *wire.Response) {
	a.ID = id
	b.step(&Event{Kind: EvForwardDone, ID: id, Response: a})
}

func TestRareCallsGoHomeDespiteALocalSandbox(t *testing.T) {
	b := homeBed(t)
	b.invoke("i", "f")
	b.forwarded("i", homeOfF)
	b.explains("i", "home zone is "+homeOfF+". The call was sent there because the function is rarely called")
	b.respondsFromHome("i", &wire.Response{Rejected: true, Code: api.CodeUnavailable})
	b.ran("i", "a")
	b.done("i", "a")
	b.explains("i", "that zone rejected it")

	b = newBed(t, nil) // the setting is off
	b.after(rateWindow)
	b.node("a", 8, 1)
	b.sibling(homeOfF)
	b.invoke("i", "f")
	b.ran("i", "a")
}

func TestAHomeWithAnOlderVersionRejectsTheCall(t *testing.T) {
	from, home := homeBed(t), homeBed(t)
	update := func(f *api.Function) { f.Version = 2 }
	from.limit(noLimit, update)
	inv := find(from.invoke("i", "f"), ActForward, "i").Call
	inv.Forwarded = homeOfF
	home.step(&Event{Kind: EvShares, Shares: []api.Share{{From: homeOfF, To: "z", Permille: 1}}})
	home.step(&Event{Kind: EvTick})
	arrival := &Event{Kind: EvArrive, Call: inv, GrantEpoch: home.z.Epoch()}
	home.step(arrival)
	home.rejectedWith("i", api.CodeUnavailable, "does not have version 2")
	home.limit(noLimit, update)
	home.step(arrival)
	home.ran("i", "a")
}

func TestCallsThatStay(t *testing.T) {
	grant := func(change func(*wire.Grant)) func(*bed) { return func(b *bed) { b.sibling(homeOfF, change) } }
	deploy := func(change func(*api.Function)) func(*bed) { return func(b *bed) { b.limit(noLimit, change) } }
	limits := func(l api.TenantLimits) func(*bed) { return func(b *bed) { b.account(api.TenantActive, l) } }
	streams := func(i *api.Invocation) { i.Streams = true }
	after := func(a *wire.Response) func(*bed) {
		return func(b *bed) {
			b.invoke("first", "f", streams)
			b.after(time.Millisecond)
			b.respondsFromHome("first", a)
		}
	}
	for name, c := range map[string]struct {
		want    string
		prepare func(*bed)
		call    func(*api.Invocation)
	}{
		"a request that may stream": {"", nil, streams},
		"inputs of this site":       {"", nil, func(i *api.Invocation) { i.Inputs = []api.Object{{Key: "t/k", Bytes: 1e8}} }},

		"key":     {record.StayedKey, nil, func(i *api.Invocation) { i.Affinity = "k" }},
		"batch":   {record.StayedOrigin, nil, func(i *api.Invocation) { i.Batch = true }},
		"nested":  {record.StayedOrigin, nil, func(i *api.Invocation) { i.Depth = 1 }},
		"payload": {record.StayedFar, nil, func(i *api.Invocation) { i.PayBytes = 5e6 }},
		"upgrade": {record.StayedStream, nil, func(i *api.Invocation) { i.HTTP = &api.HTTPRequest{Upgrade: "websocket"} }},

		"stream":        {record.StayedStream, after(&wire.Response{Streams: true}), streams},
		"fast start":    {record.StayedFar, after(&wire.Response{Timing: wire.Timing{InitMs: 0.5}}), nil},
		"min_warm":      {record.StayedWarm, deploy(func(f *api.Function) { f.MinWarm = 1 }), nil},
		"single server": {record.StayedWarm, deploy(func(f *api.Function) { f.SingleServer = true }), nil},
		"prewarmed":     {record.StayedWarm, func(b *bed) { b.step(&Event{Kind: EvPrewarm, ID: "t/f", Count: 1}) }, nil},
		"limit":         {record.StayedLimit, func(b *bed) { b.limit(5) }, nil},
		"tenant limit":  {record.StayedLimit, limits(api.TenantLimits{MaxRunning: 5}), nil},
		"tenant zones":  {record.StayedForbidden, limits(api.TenantLimits{Zones: []string{"z"}}), nil},
		"pin":           {record.StayedForbidden, deploy(func(f *api.Function) { f.Sites = []string{"z"} }), nil},
		"small nodes":   {record.StayedForbidden, grant(func(g *wire.Grant) { g.HomeKinds[0].MemoryMB = 50 }), nil},
		"full":          {record.StayedFull, grant(func(g *wire.Grant) { g.Load = 0.95 }), nil},
		"label": {record.StayedForbidden, func(b *bed) {
			hb := b.report("a", 8, 1)
			hb.Labels.Tags = []string{"ssd"}
			b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
			b.limit(noLimit, func(f *api.Function) { f.Version, f.Needs.Tags = 2, []string{"ssd"} })
		}, nil},
		"new leader": {record.StayedUnrated, func(b *bed) {
			b.step(&Event{Kind: EvLead, Epoch: api.Epoch{Generation: 2}})
			b.step(&Event{Kind: EvHeld, ID: homeOfF})
			b.node("a", 8, 1)
		}, nil},
		"a home without nodes": {record.StayedAtHome, func(b *bed) {
			b.sibling(siblingOfF(false))
			b.sibling(homeOfF, func(g *wire.Grant) { g.HomeKinds = nil })
		}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			b := homeBed(t)
			if c.prepare != nil {
				c.prepare(b)
			}
			if c.call == nil {
				c.call = func(*api.Invocation) {}
			}
			if got := b.homed(c.call); got != c.want {
				t.Errorf("it stayed because %q, want %q", got, c.want)
			}
		})
	}
}

func TestHomesFollowTheRateWithHysteresis(t *testing.T) {
	b := homeBed(t)
	const between = (busyRate + rareRate) / 2
	for _, phase := range []struct {
		rate float64
		want string
	}{{between, ""}, {2 * busyRate, record.StayedBusy}, {between, record.StayedBusy}, {rareRate / 2, ""}} {
		got := ""
		for end := b.now.Add(3 * rateWindow); b.now.Before(end); b.after(duration(1000 / phase.rate)) {
			got = b.homed()
		}
		if got != phase.want {
			t.Errorf("at %v calls/s, a call stayed because %q, want %q", phase.rate, got, phase.want)
		}
	}
}

func TestNoForecastStartsAFunctionThatWasSentHome(t *testing.T) {
	for _, key := range []string{"", "stays"} {
		b := newBed(t, useHomes)
		b.timer("f", 5, 0)
		b.node("n", 8, 0)
		b.sibling(homeOfF)
		if find(b.invoke("i", "f", func(i *api.Invocation) { i.Affinity = key }), ActRun, "i") != nil {
			b.done("i", "n")
		}
		prewarms := b.idleFor(6*time.Minute, func(hb *wire.Heartbeat) { hb.SeenSeq = b.z.fleet.byName["n"].seq.sent })
		if (len(prewarms) > 0) != (key != "") {
			t.Errorf("after a call with the key %q: prewarms at %v", key, prewarms)
		}
	}
}

func TestSiblingsAgreeAndALossMovesOnlyItsFunctions(t *testing.T) {
	const zones, functions = 16, 4000
	homes := func(own int, after time.Duration) (all []string) {
		b := newBed(t, func(c *Config) { c.HomeZones, c.Zone = true, fmt.Sprint("z", own) })
		for i := 1; i < zones; i++ {
			b.sibling(fmt.Sprint("z", (own+i)%zones))
		}
		b.sibling("z7", func(g *wire.Grant) { g.TTLMs = 1000 })
		for f := range functions {
			all = append(all, b.z.cfg.Zone)
			if home, _ := b.z.peers.homeOf(b.now.Add(after), fmt.Sprint("t/f", f)); home != nil {
				all[f] = home.from
			}
		}
		return all
	}
	first, second, afterLoss, count := homes(0, 0), homes(3, 0), homes(0, time.Second), map[string]int{}
	for f, home := range first {
		count[home]++
		if second[f] != home || (afterLoss[f] != home) != (home == "z7") {
			t.Fatalf("function %d has the homes %s and %s, and %s without z7", f, home, second[f], afterLoss[f])
		}
	}
	for zone, n := range count {
		if len(count) != zones || n > functions/zones*5/4 {
			t.Errorf("%s is the home of %d functions, and %d zones have some", zone, n, len(count))
		}
	}
}

func TestOnlySiblingsGetHomeKinds(t *testing.T) {
	b := homeBed(t)
	b.step(&Event{Kind: EvShares, Shares: []api.Share{
		{Class: api.AllClasses, From: "shop", To: "z", Permille: 1000},
		{Class: api.AllClasses, From: "y", To: "z", Permille: 10},
		{Class: api.SiblingsClass, From: "y", To: "z", Permille: 1},
	}})
	got := map[string][]int{}
	for _, a := range b.step(&Event{Kind: EvTick}) {
		if a.Kind == ActGrant {
			got[a.To] = append(got[a.To], len(a.Grant.HomeKinds))
			if a.Grant.Slots < leastSiblingCalls {
				t.Errorf("%s may send %d calls", a.To, a.Grant.Slots)
			}
		}
	}
	if fmt.Sprint(got) != "map[shop:[0] y:[1]]" {
		t.Errorf("kinds in the grants: %v", got)
	}
}
