package prepare

import (
	"errors"
	"syscall"
	"unsafe"
)

// lastSignal is the highest signal number of Linux.
const lastSignal = 64

// supervise starts the program as a child and is its init, PID 1: it reaps orphans until no process is left. It writes
// the program's wait status to exited, since PID 1 cannot pass on a death by signal as its own. The node decides what
// happens to the remaining processes, and sends all signals itself.
func (s *Spec) supervise() error {
	syscall.CloseOnExec(statusFD)
	// The program has the same user, but must neither trace this process nor open its files in /proc.
	if err := prctl(syscall.PR_SET_DUMPABLE, 0, 0); err != nil {
		return failed("prctl", s.Path, err)
	}
	// The kernel discards signals for PID 1 that have the default action. Go's handlers would exit on most.
	setSignals(sigDefault)
	program, err := syscall.ForkExec(s.program(), s.Args, &syscall.ProcAttr{Env: s.Env, Files: []uintptr{0, 1, 2}})
	if err != nil {
		return failed("fork/exec", s.Path, err)
	}
	for _, fd := range []int{nodeFD, syscall.Stdout, syscall.Stderr} {
		_ = syscall.Close(fd) // the node waits for EOF on each
	}
	reap(program, func(status syscall.WaitStatus) {
		writeStatus(statusFD, status)
		_ = syscall.Close(statusFD)
	})
	return nil
}

// reap reaps children until none is left. It calls exited when the one with the PID program has exited.
func reap(program int, exited func(syscall.WaitStatus)) {
	for {
		var status syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &status, syscall.WALL, nil)
		if errors.Is(err, syscall.ECHILD) {
			return
		}
		if pid == program {
			program = 0 // an orphan can reuse its PID
			exited(status)
		}
	}
}

// statusBytes is the size of what writeStatus writes.
const statusBytes = 2

func writeStatus(fd int, status syscall.WaitStatus) {
	_, _ = syscall.Write(fd, []byte{byte(status), byte(status >> 8)}) // without a node, SIGKILL follows
}

// Actions for signals: SIG_DFL and SIG_IGN.
const (
	sigDefault = iota
	sigIgnore
)

// setSignals sets the action of all signals. It never ignores SIGCHLD, since children would then leave no status.
func setSignals(handler uint64) {
	action := [4]uint64{handler}
	for signal := uintptr(1); signal <= lastSignal; signal++ {
		if syscall.Signal(signal) == syscall.SIGCHLD && handler == sigIgnore {
			continue
		}
		// It fails for SIGKILL and SIGSTOP.
		_, _, _ = syscall.RawSyscall6(syscall.SYS_RT_SIGACTION, signal, uintptr(unsafe.Pointer(&action)), 0,
			lastSignal/8, 0, 0)
	}
}
