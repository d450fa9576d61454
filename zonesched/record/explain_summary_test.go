package record

import (
	"fmt"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/zonesched/policy"
)

func TestSummaryHasTheReasonAndCountsEachWaitOnce(t *testing.T) {
	limit := Limit{Reached: true, MaxRunning: 1, WaitedMs: 2000}
	for _, c := range []struct {
		d                Decision
		headline, phases string
	}{
		{
			Decision{Limit: limit, Timing: wire.Timing{QueueMs: 2005}},
			"concurrency limit (max-running 1). Then it ran", "[{wait Concurrency limit 2000} {wait Queue (for a slot) 5}]",
		},
		{
			Decision{Async: true, BacklogMs: 2000, Limit: limit},
			"2.0 s in the backlog. Then it ran", "[{wait Backlog (since acceptance) 2000}]",
		},
		{Decision{Async: true, Limit: limit}, "waited 2000.0 ms", "[{wait Backlog (since acceptance) 2000}]"}, // 0.11.0
		{Decision{KeySavesMs: 780}, "key's state, which saves 780 ms", "[]"},
		{Decision{Kind: "forwarded", Forward: Forward{Zone: "core", ExpectedMs: 240}}, "forwarded to zone core", "[]"},
	} {
		c.d.Clause = "best_is_free"
		c.d.Candidates = []Candidate{{Node: "a", Free: true}}
		s := c.d.Summarize()
		if !strings.Contains(s.Headline, c.headline) || strings.Contains(s.Headline, "Chosen") {
			t.Errorf("want %q, and no details, in %q", c.headline, s.Headline)
		}
		if got := fmt.Sprint(s.Phases); got != c.phases {
			t.Errorf("phases %s, want %s", got, c.phases)
		}
	}
}

func TestAnAbsurdBoundIsUnknown(t *testing.T) {
	var k policy.Candidate
	k.Est.UpperMs = 7995280772692435
	if c := CandidateOf("a", &k, 1); strings.Contains(c.String(), "bound") {
		t.Error(c.String())
	}
}
