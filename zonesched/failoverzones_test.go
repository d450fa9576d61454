package zonesched

import (
	"errors"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/zonesched/term"
)

// A new leader asks other zones which calls of its zone they have, and resumes those there.
func TestCallsThatAnotherZoneHas(t *testing.T) {
	start := func(t *testing.T, grant wire.Grant) *bed {
		b, before := afterFailover(t)
		b.step(&Event{Kind: EvDepose})
		grant.ID, grant.From, grant.To, grant.Epoch, grant.Slots, grant.TTLMs = 1, "far", "z", before, 1, 1
		b.step(&Event{Kind: EvGrant, Grant: &grant})
		b.after(b.z.cfg.NodeTimeout) // the grant ended long ago, but its call may still run
		report := func() {
			for _, name := range []string{"near", "far"} {
				hb := b.report(name, 2, 0)
				if b.z.Epoch().IsZero() {
					hb.Epoch = before
				}
				b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
			}
		}
		report()
		e := before
		e.Revision += 2
		b.step(&Event{Kind: EvLead, Epoch: e})
		if a := find(b.acts, ActAskHeld, ""); a == nil || a.To != "far" {
			t.Fatalf("it does not ask: %v", text(b.acts))
		}
		b.resume("there")
		b.invoke("again", "f", func(i *api.Invocation) { i.IdemKey, i.Keyed = "k", &api.Keyed{Key: "hash"} })
		b.resume("nowhere")
		report()
		if find(b.acts, ActRun, "") != nil {
			t.Fatalf("it did not wait for the other zone: %v", text(b.acts))
		}
		return b
	}
	t.Run("it answers", func(t *testing.T) {
		b := start(t, wire.Grant{})
		b.step(&Event{Kind: EvHeld, ID: "far", Held: []zoneview.HeldCall{{ID: "there"}, {ID: "keyed", Key: "hash"}}})
		for _, id := range []string{"there", "keyed"} {
			if a := find(b.acts, ActForward, id); a == nil || !a.Resumed || a.To != "far" || a.Call.Forwarded != "z" {
				t.Errorf("%s does not go on there: %v", id, text(b.acts))
			}
		}
		if find(b.acts, ActRun, "nowhere") == nil {
			t.Errorf("a call that nobody knows does not run: %v", text(b.acts))
		}
		b.step(&Event{Kind: EvForwardDone, ID: "there", Response: &wire.Response{ID: "there"}})
		b.responded("there", api.CodeOK)
	})
	for name, c := range map[string]struct {
		ended, late, grants bool
		want                ActionKind
	}{
		"it has completed the call":            {ended: true, want: ActForward},
		"a late retry":                         {ended: true, late: true, grants: true, want: ActForward},
		"a late retry, and it is silent":       {ended: true, late: true, want: ActRun},
		"it is silent, and may still run that": {late: true, want: ActForward},
	} {
		t.Run(name, func(t *testing.T) {
			b := start(t, wire.Grant{})
			b.after(term.ReportTimeout)
			b.step(&Event{Kind: EvHeld, ID: "far", Held: []zoneview.HeldCall{{ID: "first", Key: "other", Ended: c.ended}}})
			b.done("nowhere", b.z.calls["nowhere"].run.node.name)
			if c.late {
				b.after(b.z.cfg.NodeTimeout)
			}
			if c.grants {
				b.step(&Event{Kind: EvGrant, Grant: &wire.Grant{From: "far", To: "z", Epoch: b.z.Epoch(), TTLMs: 1000}})
			}
			b.invoke("retry", "f", func(i *api.Invocation) { i.IdemKey, i.Keyed = "o", &api.Keyed{Key: "other"} })
			id := map[ActionKind]string{ActForward: "first", ActRun: "retry"}[c.want]
			if find(b.acts, c.want, id) == nil {
				t.Errorf("want %v of %s: %v", c.want, id, text(b.acts))
			}
		})
	}
	t.Run("it has a new leader", func(t *testing.T) {
		b := start(t, wire.Grant{})
		b.step(&Event{Kind: EvHeld, ID: "far", Held: []zoneview.HeldCall{{}}})
		b.responded("nowhere", api.CodeUnavailable) // it may have ended there
	})
	t.Run("it does not, and takes only calls for its inputs", func(t *testing.T) {
		b := start(t, wire.Grant{Site: "shop", InputsOnly: true})
		b.step(&Event{Kind: EvArrive, Resumed: true, Call: &api.Invocation{
			ID: "data", Tenant: "t", Function: "f", Inputs: []api.Object{{Key: "t/shop:x@1"}},
		}})
		b.after(term.ReportTimeout)
		b.step(&Event{Kind: EvHeld, ID: "far", Err: errors.New("cut")})
		b.responded("data", api.CodeUnavailable)
		if find(b.acts, ActRun, "nowhere") == nil {
			t.Errorf("a call that cannot be there does not run: %v", text(b.acts))
		}
	})
	t.Run("it does not", func(t *testing.T) {
		b := start(t, wire.Grant{})
		for _, reply := range []Event{{Err: errors.New("no leader")}, {Held: []zoneview.HeldCall{{Retry: true}}}} {
			reply.Kind, reply.ID = EvHeld, "far"
			if acts := b.step(&reply); len(acts) != 1 || acts[0].Kind != ActAskHeld || !acts[0].At.After(b.now) {
				t.Fatalf("want only a later retry: %v", text(acts))
			}
		}
		b.after(term.ReportTimeout)
		b.step(&Event{Kind: EvHeld, ID: "far", Err: errors.New("silent")})
		b.responded("there", api.CodeUnavailable)
		if find(b.acts, ActRun, "again") == nil {
			t.Errorf("a call that may run twice does not run: %v", text(b.acts))
		}
	})
}

// The other zone's leader hangs, so a question gets no reply.
func TestNewLeaderAsksUntilItHasAReply(t *testing.T) {
	b := newBed(t, nil)
	theirs, ours := api.Epoch{Revision: 1}, b.z.Epoch()
	grant := func() bool {
		b.step(&Event{Kind: EvGrant, Grant: &wire.Grant{ID: 1, From: "far", To: "z", Epoch: theirs, Slots: 1, TTLMs: 1000}})
		return find(b.acts, ActAskHeld, "") != nil
	}
	grant()
	ours.Revision++
	b.step(&Event{Kind: EvDepose})
	b.step(&Event{Kind: EvLead, Epoch: ours})
	if b.silence(heldTimeout); find(b.acts, ActAskHeld, "") == nil || grant() {
		t.Error("want another question after a timeout, and none for a grant of the same leader")
	}
	if theirs.Revision++; !grant() {
		t.Error("it does not ask the next leader")
	}
	if b.silence(2*b.z.cfg.NodeTimeout - heldTimeout - TickInterval); b.view().KnowsRunning(b.now) {
		t.Error("it gives up before its deadline")
	}
	if b.silence(TickInterval); !b.view().KnowsRunning(b.now) {
		t.Error("it waits beyond its deadline")
	}
}

// A scheduler that leads right after its start learns of other zones only from their next grants.
func TestZonesThatGrantAfterTheTermBegan(t *testing.T) {
	b := newBed(t, nil)
	epoch := b.z.Epoch()
	b.step(&Event{Kind: EvDepose})
	epoch.Revision++
	b.step(&Event{Kind: EvLead, Epoch: epoch, Resumed: true})
	asks := func(zone string) bool {
		grant := &wire.Grant{ID: 1, From: zone, To: "z", Epoch: epoch, Slots: 1, TTLMs: 1000}
		return find(b.step(&Event{Kind: EvGrant, Grant: grant}), ActAskHeld, "") != nil
	}
	if !asks("far") || asks("far") {
		t.Error("want one question, after the first grant")
	}
	if b.after(term.ReportTimeout); asks("new") || b.view().KnowsRunning(b.now) {
		t.Error("want it to wait for far, and no longer for further zones")
	}
	b.step(&Event{Kind: EvHeld, ID: "far", Held: []zoneview.HeldCall{{ID: "there"}}})
	if !b.view().KnowsRunning(b.now) || !b.view().Inherited("there") {
		t.Error("the reply does not count")
	}
}

// A zone tells another one which of its calls it has, and which it has ended, also if the records were overwritten.
func TestHeldFor(t *testing.T) {
	b := newBed(t, func(c *Config) { c.Records = 1 })
	b.node("n", 4, 4)
	for _, id := range []string{"ends", "runs"} {
		b.step(&Event{Kind: EvArrive, Resumed: true, Call: &api.Invocation{
			ID: id, Tenant: "t", Function: "f", Forwarded: "edge", IdemKey: "k", Keyed: &api.Keyed{Key: id},
		}})
	}
	b.invoke("own", "f")
	b.done("ends", "n")
	want := []zoneview.HeldCall{{ID: "runs", Key: "runs"}, {ID: "ends", Key: "ends", Ended: true}, {}}
	if got := b.z.HeldFor(b.now, "edge", api.Epoch{}); !slices.Equal(got, want) {
		t.Errorf("%+v, want %+v", got, want)
	}
	b.after(term.InheritFor + 1)
	if got := b.z.HeldFor(b.now, "edge", api.Epoch{}); !slices.Equal(got, want[:1]) {
		t.Errorf("later %+v, want %+v", got, want[:1])
	}
	b.step(&Event{Kind: EvDepose})
	if got := b.z.HeldFor(b.now, "edge", api.Epoch{}); !slices.Equal(got, []zoneview.HeldCall{{Retry: true}}) {
		t.Errorf("it does not lead: %+v, want a retry", got)
	}
}

// A retry is drawn to this zone only if it gets a cached result here. After any other outcome, it runs as a new call.
func TestKeysOfCompletedCalls(t *testing.T) {
	for name, c := range map[string]struct {
		response wire.Response
		event    bool
		want     string
	}{
		"result":         {want: "hash"},
		"returned error": {response: wire.Response{Code: api.CodeFunction, Result: []byte("{}")}, want: "hash"},
		"failed event":   {response: wire.Response{Code: api.CodeFunction, Result: []byte("{}")}, event: true},
		"crash":          {response: wire.Response{Code: api.CodeFunction}},
		"timeout":        {response: wire.Response{Code: api.CodeDeadline}},
		"cancellation":   {response: wire.Response{Code: api.CodeCanceled}},
	} {
		s, now := newServedCalls(1), time.Unix(1, 0)
		inv := &api.Invocation{ID: "a", Forwarded: "edge", IdemKey: "k", Keyed: &api.Keyed{Key: "hash", Event: c.event}}
		s.add(now, inv, &c.response)
		if got := s.completedFor(now, "edge"); len(got) != 1 || got[0].Key != c.want {
			t.Errorf("%s: %+v, want the key %q", name, got, c.want)
		}
	}
}

func TestOnlyTheLatestKeysAreListed(t *testing.T) {
	s, now := newServedCalls(2*maxCompletedKeys), time.Unix(1, 0)
	for i := range maxCompletedKeys + 1 {
		id := strconv.Itoa(i)
		inv := &api.Invocation{ID: id, Forwarded: "edge", IdemKey: id, Keyed: &api.Keyed{Key: id}}
		s.add(now, inv, &wire.Response{})
	}
	want := []zoneview.HeldCall{{ID: "0", Ended: true}, {ID: "1", Key: "1", Ended: true}}
	if got := s.completedFor(now, "edge")[:2]; !slices.Equal(got, want) {
		t.Errorf("the list begins with %+v, want %+v", got, want)
	}
}

// When a new leader of another zone has asked for its calls, the earlier one can forward no more.
func TestReplacedLeaderForwardsNothing(t *testing.T) {
	b := newBed(t, nil)
	b.node("n", 4, 4)
	b.step(&Event{Kind: EvShares, Shares: []api.Share{{From: "edge", To: "z", Permille: 1000}}})
	b.step(&Event{Kind: EvTick})
	grant := find(b.acts, ActGrant, "").Grant
	forward := func(id string, revision int64) {
		b.step(&Event{
			Kind: EvArrive, Call: &api.Invocation{ID: id, Tenant: "t", Function: "f", Forwarded: "edge"},
			GrantID: grant.ID, GrantEpoch: grant.Epoch, Epoch: api.Epoch{Revision: revision},
		})
	}
	forward("before", 1)
	b.ran("before", "n")
	b.z.HeldFor(b.now, "edge", api.Epoch{Revision: 2})
	forward("late", 1)
	if a := b.responded("late", api.CodeUnavailable); !a.Rejected {
		t.Errorf("%+v", a)
	}
	forward("next", 2)
	b.ran("next", "n")
	forward("of an older release", 0)
	b.ran("of an older release", "n")
}

func TestLeaderThatSawNoPredecessorAsksOtherZones(t *testing.T) {
	b, epoch := afterFailover(t)
	b.step(&Event{Kind: EvDepose})
	epoch.Revision += 2
	b.step(&Event{Kind: EvLead, Epoch: epoch, Resumed: true})
	asks := func(zone string) bool {
		b.step(&Event{Kind: EvGrant, Grant: &wire.Grant{ID: 1, From: zone, To: "z", Epoch: epoch, Slots: 1, TTLMs: 1}})
		return slices.ContainsFunc(b.acts, func(a Action) bool { return a.Kind == ActAskHeld && a.To == zone })
	}
	if !asks("early") {
		t.Error("it does not ask a zone that may have calls of its predecessor")
	}
	b.after(term.ReportTimeout)
	if asks("late") {
		t.Error("it asks a zone that has appeared later")
	}
}
