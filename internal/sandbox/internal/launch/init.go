package launch

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// Init is PID 1 of a sandbox with namespaces, and the parent of its program. It exits after all other processes of the
// sandbox, and they die with it. It ignores all signals but SIGKILL.
type Init struct {
	cmd    *exec.Cmd
	status *os.File // delivers the program's wait status, and then EOF
	guest  *os.File // takes signals for the processes in gVisor; nil without it
}

func newInit(cmd *exec.Cmd, gvisor bool) (*Init, error) {
	r, w, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	cmd.ExtraFiles = append(cmd.ExtraFiles, w)
	i := &Init{cmd: cmd, status: r}
	if gvisor {
		if cmd.Stdin, i.guest, err = os.Pipe(); err != nil {
			return nil, errors.Join(err, r.Close())
		}
	}
	return i, nil
}

// SignalGuest sends a signal to all processes in gVisor, and reports whether the sandbox has gVisor. A signal to runsc
// would kill them at once.
func (i *Init) SignalGuest(s syscall.Signal) bool {
	if i.guest == nil {
		return false
	}
	_, _ = i.guest.Write([]byte{byte(s)}) // EPIPE: they have exited
	return true
}

// Wait waits until the program has exited, and returns how. Other processes of the sandbox can still run.
func (i *Init) Wait() syscall.WaitStatus {
	b, _ := io.ReadAll(i.status) // after an error, the status is missing, too
	if len(b) != 2 {
		return syscall.WaitStatus(syscall.SIGKILL) // init has died, and the kernel has killed the rest
	}
	return syscall.WaitStatus(b[0]) | syscall.WaitStatus(b[1])<<8
}

// Exited reports whether the program has exited. It can know that before Wait returns.
func (i *Init) Exited() (exited bool) {
	raw, err := i.status.SyscallConn()
	if err == nil {
		err = raw.Control(func(fd uintptr) {
			n, _ := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
			exited = n > 0
		})
	}
	return exited || err != nil // closed after Wait
}

// Children returns the IDs of the program and of the orphans.
func (i *Init) Children() (pids []int) {
	pidText := strconv.Itoa(i.cmd.Process.Pid)
	text, _ := os.ReadFile("/proc/" + pidText + "/task/" + pidText + "/children") // none if init has exited
	for field := range strings.FieldsSeq(string(text)) {
		if pid, err := strconv.Atoi(field); err == nil {
			pids = append(pids, pid)
		}
	}
	return pids
}

// Close releases what Wait and Exited need. It does not affect the process.
func (i *Init) Close() error {
	if i == nil {
		return nil
	}
	if i.guest != nil {
		return errors.Join(i.guest.Close(), i.status.Close())
	}
	return i.status.Close()
}
