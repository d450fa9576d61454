package activity

import (
	"cmp"
	"math"
	"slices"

	"github.com/rubato-faas/rubato/api/wire"
)

// The buckets of wire.Tally reach from leastMs to 55 minutes. A percentile is off by at most 5 %.
const (
	leastMs   = 0.05
	perDouble = 8
	buckets   = 26 * perDouble
)

// count adds a completed call. Rejected and canceled calls have no latency.
func count(t *wire.Tally, c *wire.CallSummary) {
	t.Calls++
	t.Failed += one(c.Status == wire.CallFailed)
	t.Rejected += one(c.Status == wire.CallRejected)
	t.Cold += one(c.Cold)
	t.Late += one(c.Late)
	t.HTTP2xx += one(c.HTTPStatus/100 == 2)
	t.HTTP3xx += one(c.HTTPStatus/100 == 3)
	t.HTTP4xx += one(c.HTTPStatus/100 == 4)
	t.HTTP5xx += one(c.HTTPStatus/100 == 5)
	if c.Status == wire.CallSucceeded || c.Status == wire.CallFailed {
		b := 0
		if c.DurationMs > leastMs {
			b = int(min(math.Log2(c.DurationMs/leastMs)*perDouble, buckets-1))
		}
		span(t, b, b+1)[0]++
	}
}

func one(is bool) uint64 {
	if is {
		return 1
	}
	return 0
}

// span returns the buckets from first to before end, which it adds if needed.
func span(t *wire.Tally, first, end int) []uint32 {
	if len(t.Buckets) == 0 {
		t.First = uint8(first)
	}
	if missing := int(t.First) - first; missing > 0 {
		t.First, t.Buckets = uint8(first), slices.Insert(t.Buckets, 0, make([]uint32, missing)...)
	}
	if missing := end - int(t.First) - len(t.Buckets); missing > 0 {
		t.Buckets = append(t.Buckets, make([]uint32, missing)...)
	}
	return t.Buckets[first-int(t.First) : end-int(t.First)]
}

// merge adds more to t. It ignores a histogram whose buckets do not exist.
func merge(t, more *wire.Tally) {
	t.Calls += more.Calls
	t.Failed += more.Failed
	t.Rejected += more.Rejected
	t.Cold += more.Cold
	t.Late += more.Late
	t.HTTP2xx += more.HTTP2xx
	t.HTTP3xx += more.HTTP3xx
	t.HTTP4xx += more.HTTP4xx
	t.HTTP5xx += more.HTTP5xx
	if end := int(more.First) + len(more.Buckets); len(more.Buckets) > 0 && end <= buckets {
		into := span(t, int(more.First), end)
		for i, n := range more.Buckets {
			into[i] += n
		}
	}
}

// mergeVersions adds more to all, which is in order of version. It ignores new versions once all has limit of them.
func mergeVersions(all []wire.VersionTally, limit int, more ...wire.VersionTally) []wire.VersionTally {
	for _, v := range more {
		i, found := slices.BinarySearchFunc(all, v.Version, func(t wire.VersionTally, version uint64) int {
			return cmp.Compare(t.Version, version)
		})
		if found {
			all[i].Calls += v.Calls
			all[i].Errors += v.Errors
		} else if len(all) < limit {
			all = slices.Insert(all, i, v)
		}
	}
	return all
}

// percentile returns the middle of the bucket that contains the quantile q, or 0 if there are no latencies.
func percentile(t *wire.Tally, q float64) float64 {
	total := 0.0
	for _, n := range t.Buckets {
		total += float64(n)
	}
	left := math.Ceil(q * total)
	for i, n := range t.Buckets {
		if left -= float64(n); left <= 0 && n > 0 {
			ms := leastMs * math.Exp2((float64(int(t.First)+i)+0.5)/perDouble)
			return math.Round(ms*1000) / 1000
		}
	}
	return 0
}
