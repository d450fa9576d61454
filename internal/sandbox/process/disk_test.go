package process

import (
	"slices"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

func TestOnlyWritersThatEndTheShortageAreKilled(t *testing.T) {
	of := func(tenant string, bytes int64) writer { return writer{&box{fn: &api.Function{Tenant: tenant}}, bytes} }
	for missing, want := range map[int64][]int64{1: {3}, 6: {3, 3}, 10: {3, 3, 2, 4}, 13: nil} {
		var got []int64
		for _, w := range toEndShortage([]writer{of("a", 4), of("b", 2), of("b", 3), of("b", 3), of("b", 0)}, missing) {
			got = append(got, w.bytes)
		}
		if !slices.Equal(got, want) {
			t.Errorf("for %d bytes: %v, want %v", missing, got, want)
		}
	}
}
