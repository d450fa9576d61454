package zonesched

import (
	"math"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/zonesched/policy"
	"github.com/rubato-faas/rubato/zonesched/record"
)

// The time of an alternative is measured if the function has just run there in the same state, and predicted
// otherwise.
func TestHindsight(t *testing.T) {
	for _, x := range []struct {
		name  string
		after time.Duration // since the function ran on the cold node
		ran   bool
		basis string
		ms    float64
	}{
		{"measured", time.Second, true, record.HindsightMeasured, 51},
		{"long ago", 2 * time.Minute, true, record.HindsightPredicted, 1001},
		{"never", 0, false, record.HindsightPredicted, 1001},
	} {
		b := newBed(t, nil)
		b.node("warm", 1, 1)
		if x.ran {
			b.z.fleet.fns["t/f"].history.Add(record.Execution{Node: 1, Sandbox: api.SandboxNone, ExecMs: 50, At: b.now})
			// in another state
			b.z.fleet.fns["t/f"].history.Add(record.Execution{Node: 1, Sandbox: api.SandboxWarm, ExecMs: 5, At: b.now})
			// of other data
			b.z.fleet.fns["t/f"].history.Add(record.Execution{
				Node: 1, Sandbox: api.SandboxNone, Missing: 1 << 30, ExecMs: 5, At: b.now,
			})
			// on another node
			b.z.fleet.fns["t/f"].history.Add(record.Execution{Node: 0, Sandbox: api.SandboxNone, ExecMs: 5, At: b.now})
		}
		b.after(x.after)
		b.node("warm", 1, 1)
		b.node("cold", 1, 0)
		b.invoke("i", "f")
		b.ran("i", "warm")
		b.after(12 * time.Millisecond)
		b.done("i", "warm")
		d, _ := b.view().Decision("i")
		h := d.Hindsight
		if h.Node != "cold" || h.Basis != x.basis || math.Abs(h.AlternativeMs-x.ms) > 1 || h.CameMs != 12 ||
			math.Abs(h.RegretMs-(12-h.AlternativeMs)) > 1e-9 {
			t.Errorf("%s: %+v", x.name, h)
		}
		if k := d.Candidates[d.Best]; k.LowMs >= k.ExpectedMs || k.HighMs <= k.ExpectedMs ||
			math.Abs(k.ExpectedMs-11) > .5 {
			t.Errorf("%s: expected %v within %v-%v ms", x.name, k.ExpectedMs, k.LowMs, k.HighMs)
		}
		if w := d.Explain(); !strings.Contains(w, "The best alternative, cold") ||
			!strings.Contains(w, "The decision saved") {
			t.Errorf("%s: in words: %s", x.name, w)
		}
	}
}

// A call that waited for a busy sandbox is compared with the start that it declined on the same node, and the other
// way round. What the call did itself is no alternative.
func TestHindsightOnTheSameNode(t *testing.T) {
	b := newBed(t, nil)
	b.node("a", 2, 1)
	b.invoke("first", "f")
	b.ran("first", "a")
	b.invoke("i", "f")
	if d, _ := b.view().Decision("i"); d.Kind != api.DecisionDelayed.String() {
		t.Fatalf("%+v", d)
	}
	b.after(10 * time.Millisecond)
	b.done("first", "a")
	b.ran("i", "a")
	b.after(10 * time.Millisecond)
	b.done("i", "a")
	d, _ := b.view().Decision("i")
	if h := d.Hindsight; h.Node != "a" || h.Sandbox != api.SandboxPrepared.String() ||
		h.Basis != record.HindsightPredicted || h.CameMs != 20 || h.AlternativeMs < 900 || h.RegretMs > -880 {
		t.Errorf("%+v", h)
	}
	if w := d.Explain(); !strings.Contains(w, "The best alternative, a (cold, artifact prepared)") {
		t.Errorf("in words: %s", w)
	}
	// It waits in vain, and starts there in the end: a start at once would have been better.
	b.invoke("first2", "f")
	b.ran("first2", "a")
	b.invoke("j", "f")
	if d, _ := b.view().Decision("j"); d.Kind != api.DecisionDelayed.String() {
		t.Fatalf("%+v", d)
	}
	for range 200 {
		b.after(20 * time.Millisecond)
		if b.step(&Event{Kind: EvWake, ID: "j", Gen: b.z.calls["j"].gen}); find(b.acts, ActRun, "j") != nil {
			break
		}
	}
	b.ran("j", "a")
	b.after(time.Second)
	b.done("j", "a", func(m *wire.Completion) { m.Start, m.RunMs = api.SandboxPrepared, 1000 })
	if d, _ := b.view().Decision("j"); d.Hindsight.Node != "a" || d.Hindsight.Sandbox != api.SandboxPrepared.String() ||
		d.Hindsight.Basis != record.HindsightPredicted || d.Hindsight.RegretMs < 10 || d.Hindsight.RegretMs > 2000 ||
		math.Abs(d.Hindsight.SavedMs+d.Hindsight.RegretMs) > 2 {
		t.Errorf("%+v", d.Hindsight)
	}
	b.done("first2", "a")
	b.invoke("alone", "f")
	b.ran("alone", "a")
	b.after(10 * time.Millisecond)
	b.done("alone", "a")
	if d, _ := b.view().Decision("alone"); d.Hindsight.Node != "" || d.Hindsight.CameMs != 10 {
		t.Errorf("a call with one way to go: %+v", d.Hindsight)
	}

	// It queued for one node and got a slot on the other first: what it did there is no alternative.
	b = newBed(t, nil)
	b.node("a", 1, 1)
	b.node("b", 1, 1)
	b.invoke("on a", "f")
	b.invoke("on b", "f")
	b.invoke("q", "f")
	reserved := b.z.calls["q"].reserved.name
	other := map[string]string{"a": "b", "b": "a"}[reserved]
	b.after(9 * time.Millisecond)
	for _, id := range []string{"on a", "on b"} {
		if b.z.calls[id].run.node.name == other {
			b.done(id, other)
			break
		}
	}
	b.ran("q", other)
	b.after(10 * time.Millisecond)
	b.done("q", other)
	if d, _ := b.view().Decision("q"); d.Kind != api.DecisionQueued.String() || d.Hindsight.Node != reserved {
		t.Errorf("waited for %s, ran on %s: %+v", reserved, other, d.Hindsight)
	}
}

// A call that is refused as late was not delayed, whatever the policy would have decided.
func TestRefusedAsLateIsNotDelayed(t *testing.T) {
	b := newBed(t, func(c *Config) { c.WhenLate = LateReject })
	b.node("warm", 1, 1)
	b.node("bare", 1, 0)
	b.invoke("i1", "f")
	b.ran("i1", "warm")
	// warm is ready in 10 ms and more, bare takes a second
	b.invoke("i2", "f", func(i *api.Invocation) { i.BudgetMs = 5 })
	b.responded("i2", api.CodeDeadline)
	d, ok := b.view().Decision("i2")
	if !ok || d.Kind != api.DecisionRefused.String() || d.Clause != "late_everywhere" {
		t.Errorf("%v %+v", ok, d)
	}
}

// A call that is refused or forwarded since it would be late everywhere leaves a record.
func TestLateCallsLeaveARecord(t *testing.T) {
	for _, when := range []string{LateReject, LateForward} {
		b := newBed(t, func(c *Config) { c.WhenLate = when })
		b.node("cold", 1, 0)
		b.step(&Event{
			Kind:  EvGrant,
			Grant: &wire.Grant{ID: 1, From: "y", To: "z", Epoch: api.Epoch{Revision: 1}, Slots: 4, TTLMs: 1000},
		})
		b.invoke("first", "deadline")
		b.invoke("i", "f", func(i *api.Invocation) { i.BudgetMs = 50 })
		d, ok := b.view().Decision("i")
		want, words := "refused", "rejected immediately"
		if when == LateForward {
			want, words = "forwarded", "forwarded to another zone"
		}
		if !ok || d.Kind != want || d.Clause != "late_everywhere" || len(d.Candidates) != 1 ||
			d.Ended != (when == LateReject) || !strings.Contains(d.Explain(), words) {
			t.Errorf("%s: %v %+v\n%s\n%s", when, ok, d, d.Explain(), text(b.acts))
		}
	}
}

// Of a call whose time was up, held back or running, the record says what the alternative would have been, too:
// that is where waiting hurt.
func TestHindsightOfCallsThatWereCutOff(t *testing.T) {
	for _, runs := range []bool{false, true} {
		b := newBed(t, nil)
		b.node("warm", 1, 1)
		b.node("cold", 1, 0)
		b.invoke("first", "f")
		b.ran("first", "warm")
		b.invoke("i", "f", func(i *api.Invocation) { i.BudgetMs = 5000 })
		if d, _ := b.view().Decision("i"); d.Kind != api.DecisionDelayed.String() {
			t.Fatalf("not delayed: %+v", d)
		}
		if runs {
			b.after(15 * time.Millisecond)
			b.done("first", "warm")
			b.ran("i", "warm")
		}
		b.after(7 * time.Second)
		b.step(&Event{Kind: EvWake, ID: "i", Gen: b.z.calls["i"].gen})
		b.responded("i", api.CodeDeadline)
		d, _ := b.view().Decision("i")
		h := d.Hindsight
		if !h.Cut || h.Node != "cold" || h.CameMs < 7000 || h.RegretMs < 5000 ||
			math.Abs(h.CameMs-h.AlternativeMs-h.RegretMs) > 1e-9 {
			t.Errorf("runs %t: %+v", runs, h)
		}
		if w := d.Explain(); !strings.Contains(w, "was aborted after") || strings.Contains(w, "decision lost") == runs {
			t.Errorf("runs %t, in words: %s", runs, w)
		}
	}
}

// A freed slot goes to one of those that wait for a reason, and the record says which.
func TestFreedSlotsAreExplained(t *testing.T) {
	for class, want := range map[uint8]string{0: policy.FirstByMatch, 1: firstByClass} {
		b := newBed(t, nil)
		b.node("a", 1, 1)
		b.invoke("first", "f")
		b.ran("first", "a")
		b.invoke("i", "f")
		if class > 0 { // it has been passed over often enough
			b.z.queue.passed[classOf(b.z.calls["i"].inv.Priority)] = 1 << 20
		}
		b.after(20 * time.Millisecond)
		b.done("first", "a")
		b.ran("i", "a")
		d, _ := b.view().Decision("i")
		if f := d.Freed; f.By != want || f.Waiting != 1 || f.Slot.Node != "a" || f.Slot.ExpectedMs <= 0 ||
			!f.At.Equal(b.now) {
			t.Errorf("%+v, want it by %s", f, want)
		}
		if w := d.Explain(); !strings.Contains(w, "Waiting calls: 1. It ranked first by "+want) {
			t.Errorf("in words: %s", w)
		}
	}
}

// The estimate for an unknown function is a guess, so there is nothing to regret.
func TestUnknownFunctionHasNoRegret(t *testing.T) {
	b := newBed(t, nil)
	b.z.pricer.pred = nil
	b.node("a", 1, 0)
	b.node("b", 1, 0)
	b.invoke("i", "f")
	d, _ := b.view().Decision("i")
	at := "a"
	if d.Candidates[d.Best].Node == "b" {
		at = "b"
	}
	b.after(5 * time.Second)
	b.done("i", at)
	if d, _ = b.view().Decision("i"); d.Hindsight.CameMs != 5000 || d.Hindsight.Node != "" || d.Hindsight.RegretMs != 0 ||
		!strings.Contains(d.Explain(), "the function had no measurements yet") {
		t.Errorf("%+v: %s", d.Hindsight, d.Explain())
	}
}
