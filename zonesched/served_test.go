package zonesched

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/internal/base/callid"
	"github.com/rubato-faas/rubato/zonesched/internal/recent"
	"github.com/rubato-faas/rubato/zonesched/term"
)

// newID returns an ID as a gateway makes it, and lets a millisecond pass.
func (b *bed) newID() string {
	b.after(time.Millisecond)
	return idAt(b.now)
}

func idAt(t time.Time) string { return strings.ToLower(ulid.MustNew(ulid.Timestamp(t), nil).String()) }

// serve runs a call of another scheduler to its end. from is its zone, or "" for this one.
func (b *bed) serve(from, id string, result []byte) {
	b.t.Helper()
	b.node("n", 4, 4)
	b.sendAgain(from, id)
	b.ran(id, "n")
	b.done(id, "n", func(c *wire.Completion) { c.Result = result })
	b.responded(id, api.CodeOK)
}

// sendAgain brings a call whose sender has had no response from this leader.
func (b *bed) sendAgain(from, id string) {
	b.step(&Event{Kind: EvArrive, Remote: true, Resumed: true, FirstLeader: b.z.Epoch(), Call: &api.Invocation{
		ID: id, Tenant: "t", Function: "f", Forwarded: from, MayHaveEnded: true,
	}})
}

func TestCallWhoseResponseWasLostRunsOnce(t *testing.T) {
	for _, from := range []string{"", "edge"} {
		b := newBed(t, nil)
		b.after(time.Hour)
		id := b.newID()
		b.serve(from, id, []byte("result"))
		b.sendAgain(from, id)
		if a := b.responded(id, api.CodeOK); string(a.Result) != "result" {
			t.Errorf("from %q: got %+v again", from, a)
		}
		firstCopy := &api.Invocation{ID: id, Tenant: "t", Function: "f", Forwarded: from}
		b.step(&Event{Kind: EvArrive, Remote: true, Call: firstCopy})
		b.responded(id, api.CodeOK)

		b.silence(term.InheritFor + TickInterval)
		b.node("n", 4, 4)
		b.sendAgain(from, id)
		if a := b.responded(id, api.CodeUnavailable); a.Rejected {
			t.Errorf("from %q: a forgotten call is said not to have run", from)
		}
		b.serve(from, b.newID(), nil) // a later one cannot have been forgotten
	}
}

func TestLateFirstCopyIsDiscarded(t *testing.T) {
	for _, from := range []string{"", "edge"} {
		b := newBed(t, nil)
		neverResent, id := b.newID(), b.newID()
		b.serve(from, id, nil)
		b.silence(recent.ResentTTL - time.Second)
		b.node("n", 4, 4)
		firstCopy := &api.Invocation{ID: id, Tenant: "t", Function: "f", Forwarded: from}
		b.step(&Event{Kind: EvArrive, Remote: true, Call: firstCopy})
		b.responded(id, api.CodeUnavailable)

		b.step(&Event{Kind: EvArrive, Remote: true, Call: &api.Invocation{ID: neverResent, Tenant: "t", Function: "f"}})
		b.ran(neverResent, "n")
	}
}

func TestIDFromAClockThatIsAheadAffectsNoOtherCall(t *testing.T) {
	b := newBed(t, nil)
	ahead := []string{idAt(b.now.Add(3 * time.Hour)), idAt(b.now.Add(2 * time.Hour))}
	for _, id := range ahead {
		b.serve("", id, nil)
	}
	for _, wantAhead := range []int{2, 2, 1, 0} {
		b.after(time.Hour)
		lost := idAt(b.now.Add(-2 * time.Second))
		b.silence(TickInterval)
		b.serve("", lost, nil)
		for _, id := range ahead {
			b.sendAgain("", id)
			b.responded(id, api.CodeUnavailable)
		}
		if got := len(b.z.served.ahead); got != wantAhead {
			t.Errorf("%d IDs are kept, want %d", got, wantAhead)
		}
	}
}

func TestTooManyIDsThatAreAheadEnterTheHorizon(t *testing.T) {
	b := newBed(t, nil)
	first := b.now.Add(time.Hour)
	for i := range maxAhead + 1 {
		inv := &api.Invocation{ID: idAt(first.Add(time.Duration(i) * time.Millisecond))}
		b.z.served.add(b.now, inv, &wire.Response{})
	}
	b.silence(term.InheritFor + TickInterval)
	if got := len(b.z.served.known); got != maxAhead {
		t.Errorf("%d IDs are kept", got)
	}
	b.node("n", 4, 4)
	b.sendAgain("", idAt(first))
	b.responded(idAt(first), api.CodeUnavailable)
}

func TestOtherZoneGetsNoKeptResponse(t *testing.T) {
	b := newBed(t, nil)
	id := b.newID()
	b.serve("edge", id, []byte("result"))
	b.sendAgain("shop", id)
	b.ran(id, "n")
}

func TestEvictedResponseLeavesItsCallInDoubt(t *testing.T) {
	b, large := newBed(t, nil), make([]byte, api.InlineBytes)
	var ids []string
	for range maxKeptBytes/len(large) + 1 {
		ids = append(ids, b.newID())
		b.serve("edge", ids[len(ids)-1], large)
	}
	first, last := ids[0], ids[len(ids)-1]
	held := b.z.HeldFor(b.now, "edge", api.Epoch{})
	if !slices.Contains(held, zoneview.HeldCall{ID: first, Ended: true}) ||
		!slices.Contains(held, zoneview.HeldCall{ID: last}) {
		t.Errorf("the zone says that it has %+v", held)
	}
	b.sendAgain("edge", first)
	b.responded(first, api.CodeUnavailable)
	b.sendAgain("edge", last)
	b.responded(last, api.CodeOK)
}

func TestZoneSaysWhichCallsItHasForgottenEarly(t *testing.T) {
	b := newBed(t, func(c *Config) { c.MaxCalls, c.MaxWaiting = 4, 4 })
	b.after(time.Hour)
	var ids []string
	for range 5 {
		ids = append(ids, b.newID())
		b.serve("edge", ids[len(ids)-1], nil)
	}
	held := b.z.HeldFor(b.now, "edge", api.Epoch{})
	if gap := held[len(held)-1]; gap != (zoneview.HeldCall{Horizon: int64(callid.HorizonOf(ids[0]))}) {
		t.Errorf("the zone says that it has %+v", held)
	}
}

// The gateway has lost its connection, and the leader was replaced meanwhile.
func TestNodesHorizonDecidesAboutCallsThatMayHaveEnded(t *testing.T) {
	for name, c := range map[string]struct {
		oldNode  bool
		waitedMs float64
		runs     bool
	}{
		"a later call":             {runs: true},
		"a node of 0.8.0":          {oldNode: true},
		"older than nodes tell of": {waitedMs: 10_000},
	} {
		t.Run(name, func(t *testing.T) {
			b, _ := successor(t)
			forgotten, later := b.newID(), b.newID()
			for _, node := range []string{"near", "far"} {
				hb := b.report(node, 2, 0)
				if hb.Horizon = int64(callid.HorizonOf(forgotten)); c.oldNode && node == "far" {
					hb.Horizon = 0
				}
				b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
			}
			for id, runs := range map[string]bool{forgotten: false, later: c.runs} {
				b.step(&Event{Kind: EvArrive, Resumed: true, Call: &api.Invocation{
					ID: id, Tenant: "t", Function: "f", MayHaveEnded: true, WaitedMs: c.waitedMs,
				}})
				if failed := find(b.acts, ActRespond, id) != nil; failed == runs {
					t.Errorf("want the call to run: %v; got %s", runs, text(b.acts))
				}
			}
		})
	}
}

// Later calls have completed, so the horizon covers the call, which has arrived 20 s ago.
func TestNodesListsDecideAboutResumedCalls(t *testing.T) {
	const window = 15_000
	for name, c := range map[string]struct {
		inv     api.Invocation
		listed  bool
		reachMs int64
		want    api.Code
	}{
		"it was only queued":   {inv: api.Invocation{MayHaveEnded: true, UnconfirmedMs: 3000}, reachMs: window},
		"a list that suffices": {inv: api.Invocation{MayHaveEnded: true, UnconfirmedMs: 3000}, reachMs: 4000},
		"a list that is short": {api.Invocation{MayHaveEnded: true, UnconfirmedMs: 3000}, false, 2000, api.CodeUnavailable},
		"a node of 0.11.0":     {api.Invocation{MayHaveEnded: true, UnconfirmedMs: 3000}, false, 0, api.CodeUnavailable},
		"never confirmed":      {api.Invocation{MayHaveEnded: true}, false, window, api.CodeUnavailable},
		"no ping was missed":   {},
		"listed":               {listed: true, reachMs: window, want: api.CodeUnavailable},
		"its key is listed":    {api.Invocation{IdemKey: "k", Keyed: orderKey}, true, window, api.CodeExists},
	} {
		b, _ := successor(t)
		inv := c.inv
		inv.ID, inv.Tenant, inv.Function, inv.WaitedMs = b.newID(), "t", "f", 20_000
		for _, node := range []string{"near", "far"} {
			hb := b.report(node, 2, 0)
			hb.Horizon, hb.ForgottenMs = int64(callid.HorizonOf(b.newID())), c.reachMs
			if c.listed {
				hb.Forgotten = []uint64{api.Hash(cmp.Or(inv.Keyed.KeyOf(), inv.ID))}
			}
			b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
		}
		b.step(&Event{Kind: EvArrive, Resumed: true, Call: &inv})
		a := find(b.acts, ActRespond, inv.ID)
		if (a == nil) != (c.want == api.CodeOK) || a != nil && a.Response.Code != c.want {
			t.Errorf("%s: got %s, want %q", name, text(b.acts), c.want)
		}
	}
}

func BenchmarkServedCalls(b *testing.B) {
	served, now := newServedCalls(DefaultConfig().MaxCalls), t0
	inv, a := &api.Invocation{Tenant: "t"}, &wire.Response{Result: make([]byte, 100)}
	ids := make([]string, 1<<18)
	for i := range ids {
		ids[i] = fmt.Sprintf("%026d", i)
	}
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		now = now.Add(100 * time.Microsecond)
		inv.ID = ids[i%len(ids)]
		served.add(now, inv, a)
	}
}
