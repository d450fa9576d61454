package cgroup

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"golang.org/x/sys/unix"
)

// Killed returns the number of OOM kills in the group, whichever limit caused them.
func (g *Group) Killed() (int64, error) {
	file := "memory.oom_control"
	if g.parent.location.unified {
		file = "memory.events"
	}
	v, err := Values(g.memory(file), "oom_kill")
	return v[0], err
}

// Exceeded reports whether the group has run out of memory at its own limit, as opposed to that of an ancestor or the
// machine. Peak does not tell, since page cache also fills a group. If the kernel does not report it, it is true.
func (g *Group) Exceeded() bool {
	if !g.parent.location.unified {
		return g.ooms.exceeded()
	}
	v, err := Values(g.memory("memory.events"), "oom")
	return err != nil || v[0] > 0
}

// oomEvents counts OOM events in v1, which has no file for that. The kernel notifies the cgroup that is at its limit
// and all its descendants. So a group's own events are those that its parent does not get.
type oomEvents struct {
	mu     sync.Mutex
	fds    []int // eventfds of the group and of its parent
	counts [2]uint64
}

// watch subscribes to the events of the group in dir. Some kernels do not support that.
func (e *oomEvents) watch(dir string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, d := range []string{dir, filepath.Dir(dir)} {
		if fd, err := subscribeOOM(d); err == nil {
			e.fds = append(e.fds, fd)
		}
	}
}

func subscribeOOM(dir string) (int, error) {
	control, err := os.Open(filepath.Join(dir, "memory.oom_control"))
	if err != nil {
		return 0, err
	}
	defer func() { _ = control.Close() }()
	fd, err := unix.Eventfd(0, unix.EFD_CLOEXEC|unix.EFD_NONBLOCK)
	if err != nil {
		return 0, err
	}
	err = os.WriteFile(filepath.Join(dir, "cgroup.event_control"), fmt.Appendf(nil, "%d %d", fd, control.Fd()), 0)
	if err != nil {
		_ = unix.Close(fd)
	}
	return fd, err
}

func (e *oomEvents) exceeded() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if len(e.fds) != len(e.counts) {
		return true
	}
	for i, fd := range e.fds {
		var b [8]byte
		if _, err := unix.Read(fd, b[:]); err == nil { // EAGAIN: no new events
			e.counts[i] += binary.NativeEndian.Uint64(b[:])
		}
	}
	return e.counts[0] > e.counts[1]
}

func (e *oomEvents) close() {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, fd := range e.fds {
		_ = unix.Close(fd) // only read
	}
	e.fds = nil
}
