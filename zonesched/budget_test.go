package zonesched

import (
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// newMeteredBed is a site with a budget of 1 MB, whose only slot is busy for long.
func newMeteredBed(t *testing.T) *siteBed {
	b := newSiteBed(t, func(c *Config) { c.ForwardBudgetMB = 1 })
	b.block()
	return b
}

// leaves reports whether a call is forwarded. If so, it gets the response a.
func (b *siteBed) leaves(id string, a wire.Response, change ...func(*api.Invocation)) bool {
	b.grant()
	if b.invoke(id, "f", change...); find(b.acts, ActForward, id) == nil {
		b.step(&Event{Kind: EvCancel, ID: id})
		return false
	}
	b.after(40 * time.Millisecond)
	b.receipt(id)
	a.ID, a.Timing.Zone = id, "core"
	b.step(&Event{Kind: EvForwardDone, ID: id, Response: &a})
	return true
}

func TestBudgetCountsBothDirectionsForADay(t *testing.T) {
	b := newMeteredBed(t)
	if !b.leaves("first", wire.Response{ResultRef: "r", ResultBytes: 500_000}, sized(200_000)) {
		t.Fatalf("it stays: %v", text(b.acts))
	}
	var d api.Digest
	if b.view().DescribeLinks(b.now, &d); d.Budget.String() != "0.7 of 1 MB" || d.Links[0].RTTMs != 40 {
		t.Errorf("digest: %v, %+v", d.Budget, d.Links)
	}
	if b.leaves("second", wire.Response{}, sized(200_000)) {
		t.Error("a call leaves although it and its predicted response exceed the budget")
	}
	b.explains("second", "did not fit into the forwarding budget: 0.7 of 1 MB")
	b.explains("second", "Link to zone core: RTT 40.0 ms")
	b.after(24 * time.Hour)
	if !b.leaves("tomorrow", wire.Response{}, sized(200_000)) {
		t.Errorf("it stays on the next day: %v", text(b.acts))
	}
}

func TestBudgetExemptsWhatTheSiteCannotAvoid(t *testing.T) {
	b := newMeteredBed(t)
	spent := Spending{Day: b.now.Unix() / 86400, Bytes: 1e6}
	b.step(&Event{Kind: EvHistories, Spending: spent}) // by an earlier leader
	if b.leaves("plain", wire.Response{}) {
		t.Error("a call leaves although the budget is spent")
	}
	if !b.leaves("to its input", wire.Response{}, object("hub:x", 50e6)) {
		t.Error("a call stays although its input would have to cross the link")
	}
	b.pin("core")
	if !b.leaves("pinned", wire.Response{}, sized(200_000)) || b.view().Spending() != spent {
		t.Errorf("a pinned call stays, or is charged: %+v", b.view().Spending())
	}
}

func TestBudgetCountsStreams(t *testing.T) {
	b := newMeteredBed(t)
	b.leaves("stream", wire.Response{Streams: true})
	if !b.responded("stream", api.CodeOK).Metered {
		t.Fatal("the gateway is not told to report its chunks")
	}
	for _, metered := range []bool{true, false} {
		b.step(&Event{Kind: EvStreamed, Stream: &wire.StreamUse{Zone: "core", Bytes: 250_000, TookMs: 240, Metered: metered}})
		b.after(time.Second)
	}
	var d api.Digest
	b.view().DescribeLinks(b.now, &d)
	if d.Budget.SpentBytes/1e4 != 25 || !strings.Contains(d.Links[0].Speeds(), "down 10.0") {
		t.Errorf("%v; %s", d.Budget, d.Links[0].Speeds())
	}
}

func TestResponseSizesFollowRoutes(t *testing.T) {
	var s responseSizes
	route := func(hash uint32) *api.Invocation { return &api.Invocation{Sketch: &api.Sketch{Route: hash}} }
	for i := range uint32(10 * maxSizedRoutes) { // invented paths do not displace routes in use
		s.add(route(1), 800_000)
		s.add(route(2), 2)
		s.add(route(100+i), 2)
	}
	large, short, unknown := s.predict(route(1)), s.predict(route(2)), s.predict(route(3))
	if large != 800_000 || short != 2 || unknown < 200_000 || unknown > 400_000 || len(s.routes) != maxSizedRoutes {
		t.Errorf("%d, %d and %d bytes; %d routes", large, short, unknown, len(s.routes))
	}
}
