package record

import (
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// The first sentence about a delayed call names what was wrong with the free node.
func TestExplainSaysWhyAFreeNodeWasSkipped(t *testing.T) {
	busy := Candidate{Node: "b", Sandbox: "warm", ExpectedMs: 20}
	for want, free := range map[string]Candidate{
		"It skipped a (free, but cold) and waited for b.": {Node: "a", Sandbox: "prepared", ExpectedMs: 90},
		"(free, but without the affinity key's state)":    {Node: "a", Sandbox: "warm", LacksKey: true},
		"(free, but with more data to fetch)":             {Node: "a", Sandbox: "warm", Missing: 1},
		"(free, but slower)":                              {Node: "a", Sandbox: "warm", ExpectedMs: 90},
		"(free, but at a higher cost)":                    {Node: "a", Sandbox: "warm", ExpectedMs: 10},
		"It waited for a sandbox on b instead of":         {Node: "b", Sandbox: "none"},
	} {
		d := Decision{Kind: "delayed", Clause: "gain_no_deadline", Now: 0, Best: 1, Candidates: []Candidate{free, busy}}
		if got := d.Explain(); !strings.Contains(got, want) {
			t.Errorf("want %q in:\n%s", want, got)
		}
	}
}

func TestExplainTellsHintsFromInputs(t *testing.T) {
	for _, c := range []struct {
		hints []Input
		use   api.S3Use
		want  []string
	}{
		{[]Input{{Bytes: 5e6}, {}}, api.S3Use{Hits: 3, Misses: 1, SavedBytes: 4e6, DownloadedBytes: 1e6}, []string{
			"a (warm, 1.0 MB not cached", "request: 2. Counted for placement: 1, with 5.0 MB", "nothing is prefetched",
			"hits 3, misses 1, saved 4.0 MB, downloaded 1.0 MB", "the function's own downloads",
		}},
		{[]Input{{}}, api.S3Use{}, []string{"None counted", "no reads of store minio passed through a proxy on a"}},
	} {
		d := Decision{
			Kind: "run", Clause: "best_is_free", S3: "minio", Hints: c.hints, Ended: true,
			Candidates: []Candidate{{Node: "a", Sandbox: "warm", Missing: 1e6}},
			Timing:     wire.Timing{Node: "a", FetchMs: 1, RunMs: 1, S3: c.use},
		}
		got := d.Explain()
		for _, want := range c.want {
			if !strings.Contains(got, want) || strings.Contains(got, "to fetch") {
				t.Errorf("want %q, and nothing to fetch, in:\n%s", want, got)
			}
		}
	}
}
