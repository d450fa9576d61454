package attached

import "time"

// withBuffers estimates a model's memory from the size of its files: a fifth more, for the context and buffers.
func withBuffers(bytes int64) int64 { return bytes + bytes/5 }

// maxModelBytes bounds what a server can claim, so that sums do not overflow.
const maxModelBytes = 1 << 42

// megabytes rounds up, so that 0 stays "unknown".
func megabytes(bytes int64) int { return int((min(max(bytes, 0), maxModelBytes) + 1<<20 - 1) >> 20) }

// memoryLimit estimates the memory of an Ollama without memory_mb. At first there is no limit, and Ollama evicts by
// itself, which is safe. Once a load has evicted another model, the limit is the most that was ever loaded at once, and
// the scheduler chooses the victims.
type memoryLimit struct {
	peakMB    int
	pushedOut time.Time
}

// estimateTTL is how long an eviction limits the memory. It can be too low, and only loads beyond it show that.
const estimateTTL = 15 * time.Minute

// estimateMB returns 0 for no limit.
func (l *memoryLimit) estimateMB(now time.Time) int {
	if now.Sub(l.pushedOut) >= estimateTTL {
		return 0
	}
	return l.peakMB
}

// notePushedOut sets the limit if a copy has disappeared during a load, although it was not due to expire.
func (l *memoryLimit) notePushedOut(now time.Time, before, after map[string]loadedCopy) {
	for key, c := range before {
		if _, stays := after[key]; !stays && c.expires.After(now) {
			l.pushedOut = now
		}
	}
}
