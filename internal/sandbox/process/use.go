package process

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox"
	"github.com/rubato-faas/rubato/internal/sandbox/internal/cgroup"
)

// meter remembers what a sandbox has used, since the kernel forgets some of it when processes and threads exit.
type meter struct {
	mu   sync.Mutex
	peak int64
	last memorySample
	cpu  time.Duration
	// waited is the total CPU wait time of all threads. threads has that of each thread at the last sample.
	waited  time.Duration
	threads map[string]time.Duration
	// others are the processes that the watcher has found besides the first. Unused with a cgroup.
	others []int
}

// Usage reads what the sandbox uses. With cgroup v2, that takes five files, and three for each process.
//
// If the kernel does not report a group's CPU wait time (cgroup v1, or no PSI), each thread is one more file, and
// threads that start and exit between two samples are missed.
//
// Without cgroups, children count when the watcher has seen them, or when their parent has reaped them. Memory that a
// process shares with its children counts for each of them.
func (b *box) Usage() (u sandbox.Usage, err error) {
	b.meter.mu.Lock()
	defer b.meter.mu.Unlock()
	pids, err := b.processes()
	if err == nil {
		u.Memory, err = b.sampleMemory(pids)
	}
	if err == nil {
		u.CPUTime, u.CPUWait, err = b.cores(pids)
	}
	if b.group.hasExited() { // its PID may have been reused
		return sandbox.Usage{}, fmt.Errorf("%w: the function has exited", api.ErrUnavailable)
	}
	if err != nil {
		return sandbox.Usage{}, fmt.Errorf("process use %s: %w", b.fn.Key(), err)
	}
	// The overhead of the kernel and shared libraries adds up where many sandboxes are idle.
	u.Memory, u.Peak = u.Memory+overhead, b.meter.peak+overhead
	// A function's peak applies on all nodes, so it leaves out gVisor. What a sandbox holds now takes this node's memory.
	u.Peak = max(u.Peak-b.rt.gvisor.memory(), u.Memory)
	return u, nil
}

// cores returns the sandbox's CPU time and CPU wait time. The caller holds meter.mu.
func (b *box) cores(pids []int) (used, waited time.Duration, err error) {
	g := b.quota.group
	if g == nil {
		for _, pid := range pids {
			used += cpuTime(pid)
		}
		b.meter.cpu = max(b.meter.cpu, used) // the kernel forgets children that are not reaped
		return b.meter.cpu, b.meter.wait(pids), nil
	}
	if used, err = g.CPU(); err != nil || used == 0 {
		return 0, 0, err
	}
	if waited, err = g.Waited(); err != nil {
		waited = b.meter.wait(pids)
	}
	return used, waited, nil
}

// processes returns the IDs of the function's processes. Its init is not among them. The caller holds meter.mu.
func (b *box) processes() (pids []int, err error) {
	first := b.group.cmd.Process.Pid
	switch {
	case b.quota.group != nil:
		pids, err = b.quota.group.Processes()
	case b.group.init != nil: // the watcher may not have seen the program yet
		pids = slices.Compact(slices.Sorted(slices.Values(append(b.group.init.Children(), b.meter.others...))))
	default:
		pids = append([]int{first}, b.meter.others...)
	}
	return slices.DeleteFunc(pids, func(pid int) bool { return pid == first && b.group.init != nil }), err
}

// setMembers records the processes that the watcher has found. first is the sandbox's own.
func (m *meter) setMembers(first int, all []proc) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.others = m.others[:0]
	for _, p := range all {
		if p.pid != first {
			m.others = append(m.others, p.pid)
		}
	}
}

// wait samples the processes' threads, and returns their total CPU wait time since the sandbox started.
func (m *meter) wait(pids []int) time.Duration {
	now := make(map[string]time.Duration, len(m.threads))
	for _, pid := range pids {
		dir := procFile(pid, "task/")
		for _, thread := range list(dir) {
			b, err := cgroup.ReadFile(dir + thread + "/schedstat")
			f := strings.Fields(string(b)) // run time and wait time in nanoseconds, and time slices
			if err != nil || len(f) != 3 {
				continue
			}
			if n, err := strconv.ParseInt(f[1], 10, 64); err == nil {
				now[thread] = time.Duration(n)
				m.waited += max(0, now[thread]-m.threads[thread])
			}
		}
	}
	m.threads = now
	return m.waited
}

// tick is the unit of times in /proc/PID/stat.
const tick = 10 * time.Millisecond

// cpuTime returns the CPU time of a process, including its threads and reaped children.
func cpuTime(pid int) (total time.Duration) {
	f := stat(strconv.Itoa(pid))
	if len(f) < 15 {
		return 0
	}
	for _, s := range f[11:15] { // utime, stime, cutime and cstime
		if n, err := strconv.ParseInt(s, 10, 64); err == nil {
			total += time.Duration(n) * tick
		}
	}
	return total
}
