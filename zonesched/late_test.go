package zonesched

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
)

func TestRejectedFunctionIsRetested(t *testing.T) {
	for took, want := range map[time.Duration][]int{0: {3, 4, 5, 6, 7, 8}, 100 * time.Millisecond: {3, 7}} {
		b := newBed(t, func(c *Config) { c.WhenLate = LateReject })
		b.node("n1", 1, 1)
		var ran []int
		for i := range 9 {
			id := fmt.Sprint(i)
			if find(b.invoke(id, "f", func(inv *api.Invocation) { inv.BudgetMs = 2 }), ActRun, id) != nil {
				ran = append(ran, i)
				b.after(took)
				b.done(id, "n1")
			}
			b.after(time.Second)
		}
		if !slices.Equal(ran, want) {
			t.Errorf("with runs of %v, calls %v ran", took, ran)
		}
	}
}
