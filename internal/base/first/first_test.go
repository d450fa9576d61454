package first

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func TestNIsTheStartOfASort(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		all := rapid.SliceOf(rapid.IntRange(0, 30)).Draw(t, "all")
		n := rapid.SampledFrom([]int{1, 2, 3, 7, math.MaxInt}).Draw(t, "n")
		got, total := N(slices.Values(all), n, cmp.Compare)
		want := slices.Sorted(slices.Values(all))[:min(n, len(all))]
		if !slices.Equal(got, want) || total != len(all) {
			t.Fatalf("got %v of %d, want %v of %d", got, total, want, len(all))
		}
	})
}

func TestNDoesNotSortAllValues(t *testing.T) {
	all := rand.New(rand.NewPCG(1, 2)).Perm(100_000)
	comparisons := 0
	got, _ := N(slices.Values(all), 100, func(a, b int) int {
		comparisons++
		return cmp.Compare(a, b)
	})
	if comparisons > 2*len(all) || cap(got) > 400 {
		t.Errorf("%d comparisons and a buffer of %d for %d values", comparisons, cap(got), len(all))
	}
}
