package coordinator

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
)

func sharesFrom(from string, zones []*zone, turn int) string {
	table := plan(zones, requested(zones, turn)...)
	return fmt.Sprint(slices.DeleteFunc(table, func(s api.Share) bool { return s.From != from }))
}

func TestSharesTowardsFasterZones(t *testing.T) {
	speeds := []api.ZoneSpeed{{Zone: "fast", GainPermille: 600}, {Zone: "big"}}
	for name, c := range map[string]struct {
		fastBusy, bigBusy int
		want              string
	}{
		"all have room":             {0, 0, "[*:edge->big=10 *:edge->fast=20]"},
		"the faster one is full":    {20, 0, "[*:edge->big=10 *:edge->fast=20]"},
		"the largest is overloaded": {0, 500, "[*:edge->fast=20]"},
	} {
		zones := []*zone{
			{name: "big", digest: api.Digest{Slots: 100, Busy: c.bigBusy}},
			{name: "edge", digest: api.Digest{Tier: api.TierEdge, Slots: 10, Speeds: speeds, Probing: true}},
			{name: "fast", digest: api.Digest{Tier: api.TierEdge, Slots: 20, Busy: c.fastBusy}},
		}
		if got := sharesFrom("edge", zones, 0); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

func TestUnmeasuredZonesTakeTurns(t *testing.T) {
	zones := []*zone{
		{name: "a", digest: api.Digest{Site: "a", Slots: 1, Probing: true, Speeds: []api.ZoneSpeed{{Zone: "measured"}}}},
		{name: "b", digest: api.Digest{Slots: 1}},
		{name: "c", digest: api.Digest{Slots: 1}},
		{name: "empty"},
		{name: "measured", digest: api.Digest{Slots: 1}},
		{name: "site", digest: api.Digest{Site: "site", Slots: 1}},
	}
	probed := map[string]bool{}
	for turn := range zones {
		requests := requested(zones, turn)
		if len(requests) != 1 {
			t.Fatalf("turn %d: %v", turn, requests)
		}
		probed[requests[0].To] = true
	}
	if got := fmt.Sprint(probed); got != "map[b:true c:true]" {
		t.Errorf("probed %s, want b and c", got)
	}
}

// A pin is worth a log entry although its share is tiny, and only one.
func TestSharesTowardsPins(t *testing.T) {
	p := newPlanner(t)
	names := []string{"core", "edge", "vault"}
	now, tables := t0, [][]api.Share{}
	step := func(ev *Event) { tables = append(tables, stepAndCommit(p, now, ev)...) }
	step(&Event{Kind: ZonesChanged, Zones: names})
	step(&Event{Kind: LeaderChanged, Leading: true})
	for round := range uint64(5) {
		for i, slots := range []int{100, 20, 4} {
			d := api.Digest{Zone: names[i], Seq: round + 1, Slots: slots}
			if round > 1 {
				d.Pins = []string{"vault", "unknown"}
			}
			step(&Event{Kind: DigestArrived, Digest: d})
		}
		now = now.Add(2 * time.Second)
		step(&Event{Kind: Tick})
	}
	const want = "[*:core->edge=10 *:core->vault=1 *:edge->core=10 *:edge->vault=1 *:vault->core=10]"
	if len(tables) != 2 || fmt.Sprint(tables[1]) != want {
		t.Errorf("tables %v, want a second one %s", tables, want)
	}
}

// If not all pins fit into the table, each zone still gets its most recently needed ones.
func TestPinsBeyondTheTable(t *testing.T) {
	zones := make([]*zone, 100)
	for i := range zones {
		zones[i] = &zone{name: fmt.Sprintf("z%02d", i), digest: api.Digest{Slots: 4}}
		for k := range api.MaxDigestZones {
			zones[i].digest.Pins = append(zones[i].digest.Pins, fmt.Sprintf("z%02d", (i+k+1)%len(zones)))
		}
	}
	table := plan(zones, requested(zones, 0)...)
	for _, z := range zones {
		if len(table) > api.MaxShares ||
			!slices.ContainsFunc(table, func(s api.Share) bool { return s.From == z.name && s.To == z.digest.Pins[0] }) {
			t.Fatalf("%d rows, and none from %s to %s", len(table), z.name, z.digest.Pins[0])
		}
	}
}
