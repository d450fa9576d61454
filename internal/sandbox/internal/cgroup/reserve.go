package cgroup

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
)

// sharedGroup is the parent of all groups. Its limits keep a reserve of memory, tasks and CPU time for this process.
// All processes in one cgroup share it, and it exists only while it has children.
const sharedGroup = "rubato-sandboxes"

const (
	// The memory reserve is a tenth of the limit within these bounds, but at most a quarter. When the groups need more
	// than the rest, the kernel kills one of their processes.
	minMemoryReserve, maxMemoryReserve = 256 << 20, 1 << 30
	// The task reserve is an eighth of the capacity and at least minTaskReserve, but at most a quarter. When the groups
	// have used the rest, they cannot create processes or threads.
	minTaskReserve = 256
	// startTasks is how many tasks a new group may add if the others have used all of theirs.
	startTasks = 128
)

// memoryBound returns how much of a memory limit the groups may use together.
func memoryBound(limit int64) int64 {
	return limit - min(max(limit/10, minMemoryReserve), maxMemoryReserve, limit/4)
}

// taskBound returns how many tasks the groups may have together. used is how many they have as a new one is created.
// The last eighth is released only then, so that a few large groups do not keep all others from starting.
func taskBound(capacity, used int64) int64 {
	reserve := min(max(capacity/8, minTaskReserve), capacity/4)
	most := capacity - reserve
	return min(max(most-most/8, used+startTasks), most)
}

// sharedWeight is the CPU share of all groups together: that of one thread per core. In v2, selfGroup has twice that.
// In v1 and in the root cgroup, each thread of this process competes with it.
func sharedWeight() int { return min(100*runtime.NumCPU(), 5000) }

// makeGroup creates the directory of a group, and sharedGroup above it. Another group's Close can remove that
// in between: then the kernel returns ENOENT, or ENODEV during the removal.
func makeGroup(dir string) (err error) {
	const attempts = 10
	for range attempts {
		if err = os.Mkdir(filepath.Dir(dir), 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
		if err = os.Mkdir(dir, 0o755); !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ENODEV) {
			break
		}
	}
	return err
}

// removeShared removes the sharedGroup in dir, unless it has children.
func removeShared(dir string) { _ = syscall.Rmdir(filepath.Join(dir, sharedGroup)) }

// reserve sets the limits of sharedGroup, which must have a child. They are derived again for each group, since the
// limits of a unit or a pod can change while it runs.
func (p *location) reserve() error {
	shared := func(dir, file string) string { return filepath.Join(dir, sharedGroup, file) }
	var errs []error
	if p.subtreeControl != "" {
		errs = append(errs, os.WriteFile(shared(p.memory, "cgroup.subtree_control"), []byte(p.subtreeControl), 0))
	}
	files := memoryFilesOf(p.unified)
	err := setIfExists(shared(p.memory, files.limit), memoryBound(files.lowestLimit(p.memory)))
	if !errors.Is(err, syscall.EBUSY) {
		errs = append(errs, err) // busy: v1 rejects a limit below the usage, and keeps the previous one
	}
	if p.pids != "" {
		used, err := readInt(shared(p.pids, "pids.current"))
		errs = append(errs, err, set(shared(p.pids, "pids.max"), taskBound(taskCapacity(p.pids, used), used)))
	}
	if p.cpu != "" {
		errs = append(errs, p.setWeight(shared(p.cpu, ""), sharedWeight()))
	}
	return errors.Join(errs...)
}
