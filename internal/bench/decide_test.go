package bench

import (
	"strings"
	"testing"
)

func TestDecisionAllocatesNothing(t *testing.T) {
	o := DefaultDecideOptions()
	o.Nodes, o.Decisions = []int{100}, 200
	r, err := Decide(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]float64{}
	for _, x := range r.Results {
		got[x.Name] = x.Value
	}
	for name := range strings.FieldsSeq("allocs p50_us p99_us p999_us per_s") {
		if _, ok := got["n100."+name]; !ok {
			t.Errorf("no %s in %v", name, r.Results)
		}
	}
	if got["n100.allocs"] > .5 {
		t.Errorf("%v", got)
	}
}
