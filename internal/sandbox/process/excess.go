package process

import "fmt"

// maxReported is how many functions the watcher remembers to have reported. After that it reports all again.
const maxReported = 1000

// reportExcess reports a function that uses more memory than it declares. Only functions that were stored
// without HoldMemory can do so. The function's log gets a line for each sandbox, the node's log one in all.
func (b *box) reportExcess(used int64) {
	if b.excessReported {
		return
	}
	b.excessReported = true
	fn := b.quota.fn
	if b.rt.watcher.firstReport(fn.Key()) {
		b.rt.cfg.Log.Warn("a function uses more memory than it declares; deploy it again to enforce its limit",
			"function", fn.Key(), "used_mb", used>>20, "memory_mb", fn.MemoryMB)
	}
	b.out.note(fmt.Sprintf("rubato: this function uses %d MB, but declares %d MB\n", used>>20, fn.MemoryMB))
}

// firstReport reports whether it is called for the first time with this function.
func (w *watcher) firstReport(function string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.reported[function] {
		return false
	}
	if w.reported == nil || len(w.reported) >= maxReported {
		w.reported = map[string]bool{}
	}
	w.reported[function] = true
	return true
}
