package process

import (
	"errors"
	"fmt"
	"os/exec"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rubato-faas/rubato/internal/sandbox/internal/launch"
)

// group is a function's process with its children: a process group that is terminated as a whole.
type group struct {
	cmd          *exec.Cmd
	init         *launch.Init    // set if cmd is an init, and not the function's process
	outputClosed <-chan struct{} // closed when no process holds the output open any more
	onExit       func()          // called when the process has exited, after exited is closed
	exited       chan struct{}   // closed when the process has exited; status is set before
	status       syscall.WaitStatus

	mu     sync.Mutex
	reaped bool // guarded by mu; after it is set, the process group ID can be reused

	stopOnce, killOnce sync.Once
	stopping, killed   chan struct{} // closed when the group gets its stop signal, and SIGKILL
}

// newGroup starts to watch a new process, which must be the leader of its process group.
func newGroup(cmd *exec.Cmd, init *launch.Init, outputClosed <-chan struct{}, onExit func()) *group {
	g := &group{
		cmd: cmd, init: init, outputClosed: outputClosed, onExit: onExit,
		exited: make(chan struct{}), stopping: make(chan struct{}),
		killed: make(chan struct{}),
	}
	go g.watch()
	return g
}

// watch waits until the process has exited, and kills the rest of its group. It does so before it reaps the process:
// until then, the process group ID cannot be reused.
func (g *group) watch() {
	defer g.onExit()
	defer close(g.exited)
	pid := g.cmd.Process.Pid
	if g.init != nil {
		g.status = g.init.Wait()
	} else {
		awaitExit(pid)
	}
	select {
	case <-g.stopping: // a shell exits at once, but the program that it started may still print
		select {
		case <-g.outputClosed:
		case <-g.killed:
		}
	default:
	}
	g.signal(syscall.SIGKILL)
	awaitExit(pid)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.reaped = true
	_, _ = g.cmd.Wait(), g.init.Close() // the status tells the outcome
	if g.init == nil && g.cmd.ProcessState != nil {
		g.status = g.cmd.ProcessState.Sys().(syscall.WaitStatus)
	}
	// If the node is PID 1, as in a container, it must also reap the other processes of the group. Otherwise there are
	// none to reap.
	for {
		if _, err := unix.Wait4(-pid, nil, 0, nil); err != nil && !errors.Is(err, unix.EINTR) {
			return
		}
	}
}

// awaitExit waits until a child has exited, and does not reap it.
func awaitExit(pid int) {
	for {
		if err := unix.Waitid(unix.P_PID, pid, nil, unix.WEXITED|unix.WNOWAIT, nil); !errors.Is(err, unix.EINTR) {
			return
		}
	}
}

// outcome describes how the process exited. Call it after exited is closed.
func (g *group) outcome() string {
	if g.status.Signaled() {
		return fmt.Sprint("signal: ", g.status.Signal())
	}
	return fmt.Sprint("exit status ", g.status.ExitStatus())
}

// hasExited reports whether the process has exited. The kernel knows that before watch does.
func (g *group) hasExited() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.reaped {
		return true
	}
	if g.init != nil {
		return g.init.Exited()
	}
	var info unix.Siginfo
	err := unix.Waitid(unix.P_PID, g.cmd.Process.Pid, &info, unix.WEXITED|unix.WNOWAIT|unix.WNOHANG, nil)
	return err == nil && info.Signo != 0
}

// stop sends the group its stop signal. After grace it kills what is left of the group, and returns.
func (g *group) stop(signal syscall.Signal, grace time.Duration) {
	g.stopOnce.Do(func() { close(g.stopping) })
	g.signal(signal)
	select {
	case <-g.exited:
	case <-time.After(grace):
		g.killOnce.Do(func() { close(g.killed) })
		g.signal(syscall.SIGKILL)
	}
}

// signal sends a signal to the whole group, if it still exists. Below an init, that includes process groups that the
// function or its daemons have created.
func (g *group) signal(s syscall.Signal) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.reaped {
		return
	}
	groups := map[int]bool{g.cmd.Process.Pid: true}
	if g.init != nil && s != syscall.SIGKILL {
		if g.init.SignalGuest(s) {
			return
		}
		for _, child := range g.init.Children() {
			if id, err := syscall.Getpgid(child); err == nil {
				groups[id] = true
			}
		}
	}
	for id := range groups {
		_ = syscall.Kill(-id, s) // ESRCH: it has already exited
	}
}
