package record

import (
	"strings"
	"testing"
)

func TestOverflowIsCalledSoonerOnlyIfItWas(t *testing.T) {
	for hereMs, want := range map[float64]string{900: "complete it sooner", 300: "later calls would have waited"} {
		d := Decision{
			Kind: "forwarded", Clause: "no_free_slot", Now: -1, Candidates: []Candidate{{}},
			Forward: Forward{Zone: "hub", ExpectedMs: 500, HereMs: hereMs},
		}
		if got := d.Explain(); !strings.Contains(got, want) {
			t.Errorf("%s\nwant %q", got, want)
		}
	}
}
