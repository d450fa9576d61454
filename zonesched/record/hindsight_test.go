package record

import (
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/zonesched/policy"
)

// 8 of 10 executions end within the recorded interval, however much they vary.
func TestTheIntervalHoldsEightOfTen(t *testing.T) {
	k := CandidateOf("n", &policy.Candidate{Est: api.Estimate{Mu: math.Log(100), Sigma: 2}}, 0)
	within, rng := 0, rand.New(rand.NewPCG(1, 5))
	for range 10_000 {
		if x := 100 * math.Exp(2*rng.NormFloat64()); x >= k.LowMs && x <= k.HighMs {
			within++
		}
	}
	if within < 7800 || within > 8200 {
		t.Errorf("%d of 10,000 within %v-%v ms", within, k.LowMs, k.HighMs)
	}
}

// The remembered executions of a function are limited, and the newest one is found.
func TestHistoryIsBounded(t *testing.T) {
	var h History
	t0 := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	for i := range 3*maxSeen + 5 {
		h.Add(Execution{Node: 1, ExecMs: float64(i), At: t0.Add(time.Duration(i) * time.Millisecond)})
	}
	if got, ok := h.like(t0.Add(time.Second), &Candidate{node: 1}, 0, 0); !ok || got != 3*maxSeen+4 ||
		len(h.seen) != maxSeen {
		t.Errorf("found %v %v of %d", got, ok, len(h.seen))
	}
}

func TestRunTimeErrorsAreNotAttributedToTheDecision(t *testing.T) {
	const neither = "not attributed"
	on := func(startMs, execMs float64) Candidate {
		return Candidate{
			Free: startMs == 0, StartMs: startMs, ExecMs: execMs, ExpectedMs: startMs + execMs,
			sandbox: api.SandboxWarm,
		}
	}
	for name, x := range map[string]struct {
		chosen, other            Candidate
		waitedMs, ranMs, thereMs float64 // thereMs: another call's run on the other node
		want                     string
	}{
		"as predicted":           {on(0, 20), on(0, 300), 0, 20, 0, "saved 280.0 ms"},
		"slow anywhere":          {on(0, 20), on(0, 300), 0, 12000, 0, neither},
		"fast anywhere":          {on(0, 9000), on(0, 9300), 0, 20, 0, "saved 300.0 ms"},
		"another call was slow":  {on(0, 20), on(0, 25), 0, 20, 12000, "saved 5.0 ms"},
		"waited in vain":         {on(10, 20), on(0, 300), 500, 20, 0, "lost 220.0 ms"},
		"waited, and ran slowly": {on(10, 20), on(0, 300), 500, 12000, 0, "lost 220.0 ms"},
		"all nodes stayed busy":  {on(10, 20), on(15, 20), 12000, 20, 0, neither},
		"the queue was short":    {on(9000, 20), on(9100, 20), 10, 20, 0, "saved 100.0 ms"},
	} {
		x.chosen.Node = "a"
		x.other.Node, x.other.node = "b", 1
		d := Decision{Ended: true, Candidates: []Candidate{x.chosen, x.other}}
		var seen History
		if x.thereMs > 0 {
			seen.Add(Execution{Node: 1, Sandbox: api.SandboxWarm, ExecMs: x.thereMs})
		}
		now := d.At.Add(time.Duration(x.waitedMs+x.ranMs) * time.Millisecond)
		d.LookBack(now, &seen, Ended{Sandbox: api.SandboxWarm, WaitedMs: x.waitedMs})
		if h := d.Hindsight; !strings.Contains(d.Explain(), x.want) || h.RegretMs != h.CameMs-h.AlternativeMs {
			t.Errorf("%s: want %q: %+v", name, x.want, h)
		}
	}
}
