package process

import (
	"bytes"
	"errors"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/rubato-faas/rubato/internal/sandbox/internal/cgroup"
)

const (
	// watchInterval is the time between two checks of the memory of all sandboxes. A function can be above its limit
	// for that long, if the node has no cgroups.
	watchInterval = 200 * time.Millisecond
	// maxDutyCycle is the fraction of time that the watcher should work. With many processes it polls less often.
	maxDutyCycle = .05
	// maxWatchInterval bounds that pause: a check also takes long when functions keep the node from getting a core.
	maxWatchInterval = time.Second
)

// watcher polls what the kernel does not enforce: sandboxes that have no cgroup, functions whose memory is not limited,
// processes that wait for one that the kernel has killed, and the disk. It has a goroutine while there is a sandbox.
type watcher struct {
	mu         sync.Mutex
	boxes      []*box
	stop, done chan struct{}   // of the goroutine
	reported   map[string]bool // see firstReport
}

func (w *watcher) add(b *box) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.boxes = append(w.boxes, b)
	if len(w.boxes) == 1 {
		w.stop, w.done = make(chan struct{}), make(chan struct{})
		go w.watch(b.rt, w.stop, w.done)
	}
}

// remove forgets the sandbox. With the last one, it waits for the goroutine.
func (w *watcher) remove(b *box) {
	w.mu.Lock()
	i := slices.Index(w.boxes, b)
	if i < 0 { // it never started
		w.mu.Unlock()
		return
	}
	w.boxes = slices.Delete(w.boxes, i, i+1)
	last, stop, done := len(w.boxes) == 0, w.stop, w.done
	w.mu.Unlock()
	if last {
		close(stop)
		<-done
	}
}

func (w *watcher) watch(rt *Runtime, stop, done chan struct{}) {
	defer close(done)
	t := time.NewTimer(watchInterval)
	defer t.Stop()
	disk := &diskGuard{rt: rt}
	for {
		select {
		case <-stop:
			return
		case <-t.C:
		}
		began := time.Now()
		w.mu.Lock()
		boxes := slices.Clone(w.boxes)
		w.mu.Unlock()
		var table *processes
		for _, b := range boxes {
			var members []proc
			if b.quota.group == nil {
				if table == nil {
					table = listProcesses()
				}
				members = table.of(b.group)
				b.meter.setMembers(b.group.cmd.Process.Pid, members)
			}
			b.checkMemory(members)
			b.sampleCall()
		}
		rt.cpu.rebalance()
		disk.check(began, boxes)
		t.Reset(pauseAfter(time.Since(began)))
	}
}

// pauseAfter returns the time until the next check, after one that took this long.
func pauseAfter(took time.Duration) time.Duration {
	return min(max(watchInterval, time.Duration(float64(took)/maxDutyCycle)), maxWatchInterval)
}

// checkMemory kills a function that is above its limit, and reports one that uses more than it declares without a
// limit. A sandbox that is being closed can have lost its group or its processes: then there is nothing to do.
func (b *box) checkMemory(members []proc) {
	q := b.quota
	if q.fn.HoldMemory && q.group != nil {
		if q.group.KillsAll() {
			return
		}
		if n, err := q.group.Killed(); err == nil && n > 0 { // the first process may wait for the one that was killed
			b.group.signal(syscall.SIGKILL)
		}
		return
	}
	var used int64
	if q.group != nil {
		n, _, err := q.group.Used()
		if err != nil {
			return
		}
		used = n - q.init
	} else if resident(members) > q.declared() {
		used = unshared(members)
	}
	switch {
	case used <= q.declared():
	case q.fn.HoldMemory:
		q.excess.CompareAndSwap(0, used)
		b.group.signal(syscall.SIGKILL)
	default:
		b.reportExcess(used)
	}
}

// processes is the machine's process table.
type processes struct{ byGroup, byParent map[int][]proc }

// of returns the function's processes: all descendants of its init, or else its process group.
func (t *processes) of(g *group) []proc {
	if g.init == nil {
		return t.byGroup[g.cmd.Process.Pid]
	}
	all := slices.Clone(t.byParent[g.cmd.Process.Pid])
	for i := 0; i < len(all); i++ {
		all = append(all, t.byParent[all[i].pid]...)
	}
	return all
}

type proc struct {
	pid      int
	resident int64 // bytes, with files and what it shares with others
}

// listProcesses reads /proc. Processes that exit meanwhile are skipped.
func listProcesses() *processes {
	table := &processes{map[int][]proc{}, map[int][]proc{}}
	page := int64(os.Getpagesize())
	for _, name := range list("/proc") {
		pid, err := strconv.Atoi(name)
		if err != nil {
			continue
		}
		f := stat(name)
		if len(f) < 22 {
			continue
		}
		group, err1 := strconv.Atoi(f[2])
		pages, err2 := strconv.ParseInt(f[21], 10, 64)
		parent, err3 := strconv.Atoi(f[1])
		if errors.Join(err1, err2, err3) == nil {
			p := proc{pid, pages * page}
			table.byGroup[group], table.byParent[parent] = append(table.byGroup[group], p), append(table.byParent[parent], p)
		}
	}
	return table
}

// list returns the names in a directory of /proc.
func list(path string) []string {
	dir, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer func() { _ = dir.Close() }()
	names, _ := dir.Readdirnames(-1) // it fails if the process has exited
	return names
}

// stat returns what /proc/PID/stat has after the process's name, which can contain anything: the state, the parent, the
// group, and so on. It is empty if the process has exited.
func stat(pid string) []string {
	b, _ := cgroup.ReadFile("/proc/" + pid + "/stat")
	return strings.Fields(string(b[bytes.LastIndexByte(b, ')')+1:]))
}

func procFile(pid int, name string) string { return "/proc/" + strconv.Itoa(pid) + "/" + name }

// resident returns an upper bound of the processes' memory.
func resident(all []proc) (total int64) {
	for _, p := range all {
		total += p.resident
	}
	return total
}

// unshared returns the processes' memory without mapped files (PSS). Memory that they share counts once. This takes
// longer.
func unshared(all []proc) (total int64) {
	for _, p := range all {
		v, _ := cgroup.Values(procFile(p.pid, "smaps_rollup"), "Pss_Anon:", "Pss_Shmem:") // 0 if it has exited
		total += v[0] + v[1]
	}
	return total
}
