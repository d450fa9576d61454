package zonesched

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/zonesched/policy"
	"github.com/rubato-faas/rubato/zonesched/record"
)

// A reader of ended calls gets each one once, in the order of their ends, with what is known of the call and its end.
func TestEndedCallsAreToldOnceInOrder(t *testing.T) {
	b := newBed(t, nil)
	b.node("n1", 2, 2)
	_, next, _ := b.view().Ended(0, 10)
	b.invoke("first", "f", func(i *api.Invocation) {
		i.Inputs, i.PayBytes, i.BudgetMs, i.Priority, i.Affinity = []api.Object{
			{Key: "t/secret@0", Bytes: 5},
		}, 7, 900, 8, "a"
	})
	b.after(time.Millisecond)
	b.invoke("second", "f")
	b.done("second", "n1")
	b.after(9 * time.Millisecond)
	b.done("first", "n1", func(c *wire.Completion) { c.Start, c.InitMs = api.SandboxPrepared, 3 })
	got, next, lost := b.view().Ended(next, 10)
	if len(got) != 2 || lost != 0 || got[0].ID != "second" || got[1].ID != "first" {
		t.Fatalf("%d lost, ended: %+v", lost, got)
	}
	d := got[1]
	if d.Arrived != t0 || d.PayloadBytes != 7 || d.BudgetMs != 900 || d.Priority != 8 || d.Affinity == 0 ||
		d.Start != "prepared" || d.ExecMs != 13 || d.TotalMs != 10 || d.Candidates != nil {
		t.Errorf("recorded %+v", d)
	}
	if len(d.Inputs) != 1 || d.Inputs[0] != (record.Input{Hash: api.Hash("t/secret@0"), Bytes: 5}) {
		t.Errorf("recorded inputs %+v", d.Inputs)
	}
	if got, _, _ = b.view().Ended(next, 10); len(got) != 0 {
		t.Errorf("told again: %+v", got)
	}
}

// Records that were overwritten before they were read are counted.
func TestOverwrittenEndsAreCounted(t *testing.T) {
	b := newBed(t, func(c *Config) { c.Records = 4 })
	b.node("n1", 1, 1)
	_, next, _ := b.view().Ended(0, 10)
	for id := range strings.FieldsSeq("a b c d e f") {
		b.invoke(id, "f")
		b.done(id, "n1")
	}
	got, after, lost := b.view().Ended(next, 3)
	if lost != 2 || len(got) != 3 || got[0].ID != "c" {
		t.Fatalf("%d lost, then %+v", lost, got)
	}
	if got, _, lost = b.view().Ended(after, 3); lost != 0 || len(got) != 1 || got[0].ID != "f" {
		t.Fatalf("%d lost, then %+v", lost, got)
	}
}

// A call whose record was overwritten gets a new one at its end. A refused call has one, too.
func TestLongAndRefusedCallsAreRecorded(t *testing.T) {
	b := newBed(t, func(c *Config) { c.Records, c.MaxCalls, c.MaxWaiting = 4, 2, 2 })
	b.node("n1", 2, 2)
	_, next, _ := b.view().Ended(0, 10)
	b.invoke("long", "f")
	for id := range strings.FieldsSeq("a b c d e f") {
		b.invoke(id, "f")
		b.done(id, "n1")
	}
	b.invoke("other", "f")
	b.invoke("other", "f")   // being worked on
	b.invoke("refused", "f") // the third
	b.invoke("nobody", "unheard-of")
	b.done("long", "n1")
	got, _, lost := b.view().Ended(next, 10)
	if lost != 5 || len(got) != 3 || got[1].ID != "refused" || got[2].ID != "long" {
		t.Fatalf("%d lost, ended %+v", lost, got)
	}
	if d := got[1]; d.Kind != "refused" || d.Code != api.CodeOverloaded ||
		!strings.Contains(d.Explain(), "The zone rejected it") {
		t.Errorf("refused: %+v, %s", d, d.Explain())
	}
	if d := got[2]; !d.Ended || d.Code != api.CodeOK || d.Arrived != t0 ||
		!strings.Contains(d.Explain(), "no longer retained") {
		t.Errorf("long: %+v, %s", d, d.Explain())
	}
	if d, ok := b.view().Decision("other"); !ok || d.Ended {
		t.Errorf("the record of a call that is being worked on: %+v", d)
	}
}

// Many other calls overwrite the records of calls that still run or wait. These calls are found all the same.
func TestCallsUnderWayAreFoundWithoutRecord(t *testing.T) {
	b := newBed(t, func(c *Config) { c.Records = 4 })
	b.node("n1", 2, 2)
	for id := range strings.FieldsSeq("runs busy waits") {
		b.invoke(id, "f", func(i *api.Invocation) { i.Priority = 8 })
	}
	for i := range 6 {
		b.invoke(fmt.Sprint(i), "f")
		b.step(&Event{Kind: EvCancel, ID: fmt.Sprint(i)})
	}
	for id, words := range map[string]string{"runs": "It is running on n1", "waits": "It has not completed yet"} {
		d, ok := b.view().Decision(id)
		if text := d.Explain(); !ok || d.ID != id || d.Function != "t/f" || d.Priority != 8 || d.Ended ||
			!strings.Contains(text, "no longer retained") || !strings.Contains(text, words) ||
			strings.Contains(text, "mode") {
			t.Errorf("%v %+v, %s", ok, d, text)
		}
	}
	b.done("runs", "n1")
	if d, ok := b.view().Decision("runs"); !ok || !d.Ended {
		t.Errorf("at its end: %v %+v", ok, d)
	}
	if d, ok := b.view().Decision("0"); ok {
		t.Errorf("of an earlier call: %+v", d)
	}
}

// Property: a record keeps the cheapest candidates, and the two that the policy named.
func TestTheCheapestAreRecorded(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		b := newBed(t, nil)
		n := rapid.IntRange(1, 32).Draw(rt, "candidates")
		for i := range n {
			b.node(fmt.Sprint("n", i), 1, 0)
		}
		var all []float64
		o := &options{}
		for i := range n {
			start := float64(rapid.IntRange(0, 40).Draw(rt, "start_ms"))
			o.cands = append(o.cands, policy.Candidate{Node: int32(i), StartMs: start,
				Est: api.Estimate{Mu: 1}})
			all = append(all, o.cands[i].CostMs())
		}
		take := rapid.IntRange(0, n-1).Draw(rt, "take")
		f := b.z.fleet.fns["t/f"]
		c := &call{inv: &api.Invocation{ID: "i", Tenant: "t", Function: "f"}, fn: f}
		b.z.records.decided(b.now, c, o, &policy.Choice{Verb: policy.Run, Take: take, Now: -1})
		d, _ := b.view().Decision("i")
		if len(d.Candidates) > maxRecorded || d.Candidates[d.Best].Node != fmt.Sprint("n", take) {
			rt.Fatalf("%d candidates, the choice is %v", len(d.Candidates), d.Candidates[d.Best])
		}
		var others []float64
		for i := range d.Candidates {
			if i != d.Best {
				others = append(others, d.Candidates[i].CostMs)
			}
		}
		slices.Sort(others)
		slices.Sort(all)
		// The choice may be one of the cheapest: then the next one takes its place.
		for i, cost := range others {
			if cost > all[min(i+1, len(all)-1)] {
				rt.Fatalf("%v is kept of %v", others, all)
			}
		}
		if want := min(n-1, maxRecorded-3); len(others) < want {
			rt.Fatalf("%d others are kept of %d", len(others), n)
		}
	})
}
