// Package first selects the first values of an unordered sequence, for pages and bounded lists of a large catalog.
package first

import (
	"iter"
	"slices"
)

// N returns the n smallest values in order, and how many values there were. It reads all once, and holds at most 2n of
// them. n must be positive.
func N[T any](all iter.Seq[T], n int, compare func(a, b T) int) (kept []T, total int) {
	for v := range all {
		dropped := total > len(kept) // then kept begins with n sorted values
		total++
		if dropped && compare(v, kept[n-1]) >= 0 {
			continue
		}
		kept = append(kept, v)
		if len(kept)/2 == n {
			slices.SortFunc(kept, compare)
			kept = kept[:n]
		}
	}
	slices.SortFunc(kept, compare)
	return kept[:min(n, len(kept))], total
}
