package ops

import (
	"bytes"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"strconv"
	"strings"
	"sync"

	"github.com/prometheus/procfs"
)

// A daemon's heap is small, and each call allocates. With Go's default, it collects many times per second. So the heap
// may grow by maxHeadroom between collections, or by a share of a small machine's memory, but at least double as usual.
const (
	maxHeadroom, headroomShare = 128 << 20, 32
	maxGCPercent               = 400
)

// TuneGC sets the garbage collector's target from now on, unless GOGC or GOMEMLIMIT is set. It is idempotent.
var TuneGC = sync.OnceFunc(func() {
	if os.Getenv("GOGC") == "" && os.Getenv("GOMEMLIMIT") == "" {
		own, _ := os.ReadFile("/proc/self/cgroup") // without it, only the root's limit counts
		adjustGC(min(maxHeadroom, min(hostMemory(), cgroupMemory("/sys/fs/cgroup", own))/headroomShare))
	}
})

// adjustGC runs again after each collection.
func adjustGC(headroom uint64) {
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	debug.SetGCPercent(gcPercent(live[0].Value.Uint64(), headroom))
	runtime.AddCleanup(new(*byte), adjustGC, headroom)
}

func gcPercent(live, headroom uint64) int {
	return int(min(max(100*headroom/max(live, 1), 100), maxGCPercent))
}

// hostMemory returns 0 if it is not known.
func hostMemory() uint64 {
	fs, err := procfs.NewDefaultFS()
	if err != nil {
		return 0
	}
	info, err := fs.Meminfo()
	if err != nil || info.MemTotalBytes == nil {
		return 0
	}
	return *info.MemTotalBytes
}

// cgroupMemory returns the lowest limit of a process's cgroup and its parents. own is its /proc/PID/cgroup.
func cgroupMemory(root string, own []byte) uint64 {
	_, path, _ := bytes.Cut(own, []byte("0::"))
	least := ^uint64(0)
	for dir := filepath.Join("/", strings.TrimSpace(string(path))); ; dir = filepath.Dir(dir) {
		text, _ := os.ReadFile(filepath.Join(root, dir, "memory.max")) // missing or "max" without a limit
		if limit, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64); err == nil {
			least = min(least, limit)
		}
		if dir == "/" {
			return least
		}
	}
}
