package machine

import (
	"math"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// limits are the files with the memory limit of a container, of cgroup v2 and v1.
var limits = []string{"/sys/fs/cgroup/memory.max", "/sys/fs/cgroup/memory/memory.limit_in_bytes"}

// memoryMB returns the machine's memory, or the limit of the container if that is less.
func memoryMB() int {
	bytes := uint64(math.MaxUint64)
	var info unix.Sysinfo_t
	if unix.Sysinfo(&info) == nil {
		bytes = uint64(info.Totalram) * uint64(info.Unit)
	}
	for _, file := range limits {
		b, err := os.ReadFile(file)
		if n, perr := strconv.ParseUint(strings.TrimSpace(string(b)), 10, 64); err == nil && perr == nil {
			bytes = min(bytes, n)
		}
	}
	return int(bytes >> 20)
}
