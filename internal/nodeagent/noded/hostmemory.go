package noded

import (
	"bytes"
	"fmt"
	"os"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox"
)

const meminfoFile = "/proc/meminfo"

// A host or a cgroup is short of memory if less than 1/reserveDivisor of it is available, or of a large one
// maxReserveMB.
const reserveDivisor, maxReserveMB = 10, 2048

func lackMB(total, available int) int {
	return max(min(total/reserveDivisor, maxReserveMB)-available, 0)
}

// shortMB returns how much memory the host lacks, or the cgroup that lacks most.
func shortMB(meminfo string, runtimes map[api.Runtime]sandbox.Runtime) int {
	short := hostShortMB(meminfo)
	for _, rt := range runtimes {
		if m, ok := rt.(sandbox.MemoryLimited); ok {
			for limit, available := range m.AvailableMemory() {
				short = max(short, lackMB(int(limit>>20), int(available>>20)))
			}
		}
	}
	return short
}

// hostShortMB returns how much memory the host lacks; 0 if that is not known. The node's own limit does not cover
// this: other programs or nodes may share the host.
func hostShortMB(file string) int {
	b, _ := os.ReadFile(file)
	mb := func(field string) (int, bool) {
		_, rest, _ := bytes.Cut(b, []byte(field))
		var kB int
		_, err := fmt.Sscan(string(rest), &kB)
		return kB >> 10, err == nil
	}
	total, _ := mb("MemTotal:")
	available, ok := mb("MemAvailable:")
	if !ok {
		return 0
	}
	return lackMB(total, available)
}
