package zonesched

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/zonesched/internal/link"
)

// object is an input with this name and size.
func object(name string, bytes int64) func(*api.Invocation) {
	return func(i *api.Invocation) { i.Inputs = []api.Object{{Key: "t/" + name + "@1", Bytes: bytes}} }
}

// grants lets another zone offer room, only for calls with inputs there if inputsOnly is set.
func (b *bed) grants(zone, site string, inputsOnly bool) {
	b.step(&Event{Kind: EvGrant, Grant: &wire.Grant{
		ID: b.z.grantor.seq + 1, From: zone, To: "z", Epoch: b.z.Epoch(), Slots: 9, TTLMs: 600_000, Site: site,
		InputsOnly: inputsOnly,
	}})
}

// The data of a call is copied from another site before the call runs here, and only once.
func TestDataOfAnotherSite(t *testing.T) {
	b := newBed(t, func(cfg *Config) { cfg.Site, cfg.CopiesFor = "shop", time.Minute })
	b.node("n1", 2, 2)
	b.invoke("i1", "f", object("hub:x", 5e6))
	if a := find(b.acts, ActCopy, "i1"); a == nil || find(b.acts, ActRun, "i1") != nil {
		t.Fatalf("it does not wait for its data: %v", text(b.acts))
	}
	b.after(300 * time.Millisecond)
	b.step(&Event{Kind: EvCopied, ID: "i1"})
	if find(b.acts, ActRun, "i1") == nil {
		t.Fatalf("it does not run although its data is here: %v", text(b.acts))
	}
	b.invoke("i2", "f", object("hub:x", 5e6))
	if find(b.acts, ActRun, "i2") == nil {
		t.Errorf("it waits for data of which there is a copy: %v", text(b.acts))
	}
	b.done("i2", "n1", func(m *wire.Completion) { m.Outcome, m.Code, m.RunMs = api.OutcomeInternal, api.CodeNotFound, 0 })
	if find(b.acts, ActCopy, "i2") == nil {
		t.Errorf("the copy was deleted, and does not come again: %v", text(b.acts))
	}
	b.step(&Event{Kind: EvCopied, ID: "i2"})
	b.after(time.Minute)
	b.node("n1", 4, 2)
	b.invoke("i3", "f", object("hub:x", 5e6))
	if find(b.acts, ActCopy, "i3") == nil {
		t.Errorf("the copy is too old: %v", text(b.acts))
	}
	b.step(&Event{Kind: EvCopied, ID: "i3", Err: errors.Join(api.ErrUnavailable, errors.New("cut"))})
	if a := find(b.acts, ActRespond, "i3"); a == nil || a.Response.Code != api.CodeUnavailable || !a.Response.Rejected {
		t.Errorf("its data cannot come: %v", text(b.acts))
	}
	b.invoke("i4", "f", object("hub:y", api.MaxCopyBytes+1))
	if a := find(b.acts, ActRespond, "i4"); a == nil || a.Response.Code != api.CodeTooLarge {
		t.Errorf("its data is too large to be copied: %v", text(b.acts))
	}
}

// A call waited for the nodes' reports, and then waits for its data. The first timer does not end the second wait.
func TestDataOfAParkedCall(t *testing.T) {
	b := newBed(t, func(cfg *Config) { cfg.Site, cfg.CopiesFor = "shop", time.Minute })
	b.node("n1", 2, 2)
	b.step(&Event{Kind: EvDepose})
	b.step(&Event{Kind: EvLead, Epoch: api.Epoch{Generation: 1, Revision: 6}, Resumed: true})
	b.invoke("i", "f", object("hub:x", 5e6))
	b.node("n1", 2, 2)
	parked := find(b.acts, ActWake, "i")
	if parked == nil {
		t.Fatalf("it does not wait for reports: %v", text(b.acts))
	}
	b.after(time.Second)
	wake := &Event{Kind: EvWake, ID: "i", Gen: parked.Gen}
	if b.step(wake); find(b.acts, ActCopy, "i") == nil {
		t.Fatalf("its data does not come: %v", text(b.acts))
	}
	if b.step(wake); find(b.acts, ActRespond, "i") != nil {
		t.Errorf("it ends: %v", text(b.acts))
	}
}

// A call goes where its data lies, if there is room.
func TestCallGoesToItsData(t *testing.T) {
	for _, c := range []struct {
		name      string
		bytes     int64
		forwarded bool
	}{{"hub:x", 50e6, true}, {"hub:x", 10, false}, {"x", 50e6, false}} {
		b := newBed(t, func(cfg *Config) { cfg.Site, cfg.CopiesFor = "shop", time.Minute })
		b.node("n1", 2, 2)
		b.grants("core", "", false)
		b.invoke("i", "f", object(c.name, c.bytes))
		a := find(b.acts, ActForward, "i")
		if a != nil != c.forwarded {
			t.Errorf("%s with %d bytes: %v", c.name, c.bytes, text(b.acts))
		}
		if a != nil && a.Call.Inputs[0].Key != "t/x@1" {
			t.Errorf("there, its input is called %s", a.Call.Inputs[0].Key)
		}
	}
}

// A zone of the hub sends a site only the calls for its inputs, unless the plan allows others. It finds the site among
// many other zones.
func TestCallsForInputsOfASite(t *testing.T) {
	for _, c := range []struct{ input, to string }{{"x", "hub"}, {"shop:x", "shop"}, {"farm:x", "farm"}} {
		b := newBed(t, nil) // without nodes, so that every call should leave
		for _, site := range []string{"cafe", "farm", "port", "shop", "yard"} {
			b.grants(site, site, true)
			b.grants("hub-"+site, "", false)
		}
		b.invoke("i", "f", object(c.input, 50e6))
		if a := find(b.acts, ActForward, "i"); a == nil || !strings.HasPrefix(a.To, c.to) {
			t.Errorf("a call for %s does not go to %s: %v", c.input, c.to, text(b.acts))
		}
	}
}

// A call of a site for an input of the hub takes the better one of two zones there.
func TestBetterZoneWithTheInput(t *testing.T) {
	b := newBed(t, func(cfg *Config) { cfg.Site = "shop" }) // without nodes, so that every call should leave
	b.grants("far", "", false)
	b.grants("near", "", false)
	b.z.peers.grants["far"].link = link.New(500 * time.Millisecond)
	for i := range 8 {
		id := fmt.Sprint("i", i)
		b.invoke(id, "f", object("hub:x", 1))
		if a := find(b.acts, ActForward, id); a == nil || a.To != "near" {
			t.Fatalf("%s does not go to the nearer zone: %v", id, text(b.acts))
		}
	}
}

// Calls move between a site and the hub, as long as the other side can copy their data.
func TestCallsBetweenSites(t *testing.T) {
	stored := func(i *api.Invocation) { i.PayRef, i.PayBytes = "ref", 300_000 }
	plain := func(*api.Invocation) {}
	for _, c := range []struct {
		name      string
		from, to  string
		call      func(*api.Invocation)
		forwarded bool
	}{
		{"the same site", "shop", "shop", object("x", 1), true},
		{"a site and the hub, with an input", "shop", "", object("x", 1), true},
		{"a site and the hub, with a large input", "shop", "", object("x", api.MaxCopyBytes+1), false},
		{"a site and the hub, with a large input there", "shop", "", object("hub:x", api.MaxCopyBytes+1), true},
		{"a site and the hub, with a stored payload", "shop", "", stored, true},
		{"the hub and a site, with an input", "", "shop", object("x", 1), true},
		{"the hub and a site, with an input there", "", "shop", object("shop:x", 1), true},
		{"the hub and a site, with an input of another site", "", "shop", object("farm:x", 1), false},
		{"two sites", "shop", "farm", plain, false},
	} {
		b := newBed(t, func(cfg *Config) { cfg.Site = c.from }) // without nodes, so that every call should leave
		b.grants("far", c.to, false)
		b.invoke("x", "f", c.call)
		a := find(b.acts, ActForward, "x")
		if a != nil != c.forwarded {
			t.Errorf("%s: forwarded %v, want %v: %v", c.name, a != nil, c.forwarded, text(b.acts))
		}
		if a != nil && a.Call.PayRef != "" && a.Call.PayPlace != "shop" {
			t.Errorf("%s: its payload is at %q", c.name, a.Call.PayPlace)
		}
	}
}
