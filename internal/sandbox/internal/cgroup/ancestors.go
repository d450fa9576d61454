package cgroup

import (
	"iter"
	"math"
	"os"
	"path/filepath"
	"sync"

	"golang.org/x/sys/unix"
)

// ancestors yields dir and the cgroups above it, as far as they are mounted.
func ancestors(dir string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for d := dir; d != "" && unix.Access(filepath.Join(d, "cgroup.procs"), unix.F_OK) == nil && yield(d); {
			d = filepath.Dir(d)
		}
	}
}

// memoryFiles are the names that differ between the versions.
type memoryFiles struct {
	limit string
	// held returns the memory of a cgroup and its descendants that the kernel cannot reclaim.
	held func(dir string) (int64, error)
}

func memoryFilesOf(unified bool) memoryFiles {
	if !unified {
		return memoryFiles{"memory.limit_in_bytes", func(dir string) (int64, error) {
			v, err := Values(filepath.Join(dir, "memory.stat"), "total_rss", "total_shmem")
			return v[0] + v[1], err
		}}
	}
	return memoryFiles{"memory.max", func(dir string) (int64, error) {
		v, err := Values(filepath.Join(dir, "memory.stat"), "active_file", "inactive_file", "slab_reclaimable")
		if err != nil {
			return 0, err
		}
		current, err := readInt(filepath.Join(dir, "memory.current"))
		return current - v[0] - v[1] - v[2], err
	}}
}

// limits yields dir and its ancestors with their limits, if those are below the machine's memory.
func (f memoryFiles) limits(dir string) iter.Seq2[string, int64] {
	return func(yield func(string, int64) bool) {
		machine := machineMemory()
		for d := range ancestors(dir) {
			// "max" is not a number, and the root has no such file.
			if n, err := readInt(filepath.Join(d, f.limit)); err == nil && n < machine && !yield(d, n) {
				return
			}
		}
	}
}

// lowestLimit returns the memory that the cgroup in dir can use at most.
func (f memoryFiles) lowestLimit(dir string) int64 {
	lowest := machineMemory()
	for _, limit := range f.limits(dir) {
		lowest = min(lowest, limit)
	}
	return lowest
}

func machineMemory() int64 {
	var info unix.Sysinfo_t
	if unix.Sysinfo(&info) != nil {
		return math.MaxInt64
	}
	return int64(info.Totalram) * int64(info.Unit)
}

// ownMemory returns this process's cgroup with the memory controller, or "". It need not be writable.
var ownMemory = sync.OnceValues(func() (string, memoryFiles) {
	dirs, _ := ownDirs() // without cgroups, there are no limits
	if dir := dirs["memory"]; dir != "" {
		return dir, memoryFilesOf(false)
	}
	return dirs[""], memoryFilesOf(true)
})

// MemoryLimit returns the machine's memory, or the lowest limit of this process's cgroup and its ancestors if that is
// less.
func MemoryLimit() int64 {
	dir, files := ownMemory()
	return files.lowestLimit(dir)
}

// AvailableMemory yields each memory limit that the groups or this process share, and how much of it is free or
// reclaimable. The machine's memory is not among them.
func AvailableMemory() iter.Seq2[int64, int64] {
	dir, files := ownMemory()
	return files.available(dir)
}

func (f memoryFiles) available(dir string) iter.Seq2[int64, int64] {
	if shared := filepath.Join(dir, sharedGroup); dir != "" && unix.Access(shared, unix.F_OK) == nil {
		dir = shared
	}
	return func(yield func(limit, available int64) bool) {
		for d, limit := range f.limits(dir) {
			if held, err := f.held(d); err == nil && !yield(limit, limit-held) {
				return
			}
		}
	}
}

// taskCapacity returns how many tasks the groups below dir can have together. used is how many they have now.
func taskCapacity(dir string, used int64) int64 {
	capacity := machineTasks()
	for d := range ancestors(dir) {
		if limit, err := readInt(filepath.Join(d, "pids.max")); err == nil {
			current, _ := readInt(filepath.Join(d, "pids.current")) // includes this process and other programs
			capacity = min(capacity, max(0, limit-max(0, current-used)))
		}
	}
	return capacity
}

// machineTasks is the kernel's limit of tasks, or that of this process's user if it is lower.
var machineTasks = sync.OnceValue(func() int64 {
	limit := int64(1 << 22) // the highest that pids.max accepts
	for _, file := range []string{"/proc/sys/kernel/threads-max", "/proc/sys/kernel/pid_max"} {
		if n, err := readInt(file); err == nil {
			limit = min(limit, n)
		}
	}
	var user unix.Rlimit
	if os.Getuid() != 0 && unix.Getrlimit(unix.RLIMIT_NPROC, &user) == nil && user.Cur < uint64(limit) {
		limit = int64(user.Cur)
	}
	return limit
})
