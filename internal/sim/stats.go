package sim

import (
	"maps"
	"math"
	"slices"
)

// Hist is a histogram of times. Its buckets are one percent wide, from a microsecond to ten million seconds. Results
// are accurate within half a percent. Merging two histograms loses nothing.
type Hist struct {
	// counts has only the buckets in use, since each function has a histogram in each zone.
	counts map[uint16]uint32
	n      uint64
}

const (
	histBase    = 1e-3 // ms
	histBuckets = 2800
)

var histStep = math.Log(1.01)

// Add adds a time in ms.
func (h *Hist) Add(ms float64) {
	if h.counts == nil {
		h.counts = map[uint16]uint32{}
	}
	i := 0
	if ms > histBase {
		i = min(int(math.Log(ms/histBase)/histStep), histBuckets-1)
	}
	h.counts[uint16(i)]++
	h.n++
}

// Merge adds the counts of another histogram.
func (h *Hist) Merge(o *Hist) {
	if o.n == 0 {
		return
	}
	if h.counts == nil {
		h.counts = map[uint16]uint32{}
	}
	for i, c := range o.counts {
		h.counts[i] += c
	}
	h.n += o.n
}

// Quantile returns the time in ms below which the share q of all times lies, or 0 if there are none.
func (h *Hist) Quantile(q float64) float64 {
	want := uint64(math.Ceil(q * float64(h.n)))
	seen := uint64(0)
	for _, i := range slices.Sorted(maps.Keys(h.counts)) {
		seen += uint64(h.counts[i])
		if seen >= max(want, 1) {
			return histBase * math.Exp((float64(i)+.5)*histStep)
		}
	}
	return 0
}

// Stats are the results that callers observed, of one function or of all. Times are sums over successful calls, in ms.
type Stats struct {
	// Calls is the number of calls that arrived after the warm-up. Each Succeeded, was Rejected by the scheduler, Failed,
	// or is still Open. OpenWithDeadline counts the open calls with a deadline.
	Calls, Succeeded, Rejected, Failed, Open, OpenWithDeadline uint64
	// Deadlines counts calls with a deadline, and all rejected calls. Misses counts those of them without a result in
	// time. Rejected calls without a deadline are included, so that a policy cannot look better by rejecting calls.
	Deadlines, Misses uint64
	// RejectedNoDeadline counts the rejected calls without a deadline.
	RejectedNoDeadline uint64
	// ColdStarts counts calls that found no warm sandbox. Delayed calls waited although a slot was free. Forwarded
	// calls went to another zone.
	ColdStarts, Delayed, Forwarded uint64
	// SafeWaits counts delayed calls for which even the bound of the node available at once was before the deadline.
	// SafeWaitMisses counts those of them that missed the deadline.
	SafeWaits, SafeWaitMisses uint64
	FetchedBytes              int64
	// TotalMs is the time from arrival to response, minus Config.Late. ExecMs is the time on the node (fetch, start,
	// run). DelayMs is the time delayed, and QueueMs the time without a free slot.
	TotalMs, ExecMs, DelayMs, QueueMs float64
	// MaxWaitMs is the longest time that one call was delayed and queued.
	MaxWaitMs float64
	Latency   Hist
}

// Add adds the results of o.
func (s *Stats) Add(o *Stats) {
	s.Calls += o.Calls
	s.Succeeded += o.Succeeded
	s.Rejected += o.Rejected
	s.Failed += o.Failed
	s.Open += o.Open
	s.OpenWithDeadline += o.OpenWithDeadline
	s.Deadlines += o.Deadlines
	s.Misses += o.Misses
	s.ColdStarts += o.ColdStarts
	s.Delayed += o.Delayed
	s.Forwarded += o.Forwarded
	s.SafeWaits += o.SafeWaits
	s.SafeWaitMisses += o.SafeWaitMisses
	s.RejectedNoDeadline += o.RejectedNoDeadline
	s.FetchedBytes += o.FetchedBytes
	s.TotalMs += o.TotalMs
	s.ExecMs += o.ExecMs
	s.DelayMs += o.DelayMs
	s.QueueMs += o.QueueMs
	s.MaxWaitMs = max(s.MaxWaitMs, o.MaxWaitMs)
	s.Latency.Merge(&o.Latency)
}

// Total returns the sum of all.
func Total(all []Stats) (sum Stats) {
	for i := range all {
		sum.Add(&all[i])
	}
	return sum
}
