package prepare

import (
	"os"
	"syscall"
)

// Paths in gVisor.
const (
	guestHome = "/.rubato"
	guestSpec = guestHome + "/spec"
	// GuestDir shows GVisor.InitDir.
	GuestDir = guestHome + "/bin"
	// GuestInit is this binary's path and argv[0] when it is PID 1 in gVisor.
	GuestInit = GuestDir + "/init"
)

// guestUser is the program's UID and GID in gVisor. Many programs do not run as root, or then try to change their user.
const guestUser = 1000

// cannotRun is the wait status of a program that could not be started, as in a shell.
const cannotRun = 127 << 8

// runGuest is supervise inside gVisor, where the node can neither signal processes nor see how they exit. So each byte
// on stdin is a signal for all processes, and the program's wait status goes to stdout. The program writes to stderr.
func runGuest() {
	program, err := startInGuest()
	if err != nil {
		_, _ = os.Stderr.WriteString("rubato: " + err.Error() + "\n")
		writeStatus(syscall.Stdout, cannotRun)
		return
	}
	setSignals(sigIgnore) // gVisor does not protect PID 1; only now, since the program would inherit this
	go func() {
		for signal := []byte{0}; ; {
			if _, err := os.Stdin.Read(signal); err != nil {
				return
			}
			_ = syscall.Kill(-1, syscall.Signal(signal[0])) // ESRCH: all have exited
		}
	}()
	reap(program, func(status syscall.WaitStatus) { writeStatus(syscall.Stdout, status) })
}

func startInGuest() (pid int, err error) {
	text, err := os.ReadFile(guestSpec)
	if err != nil {
		return 0, err
	}
	s, err := decode(text)
	if err != nil {
		return 0, err
	}
	if err := os.Chdir(s.Dir); err != nil {
		return 0, err
	}
	if len(s.Image) > 0 {
		_ = s.addUser("") // as in setUp
	}
	null, err := syscall.Open(os.DevNull, syscall.O_RDONLY|syscall.O_CLOEXEC, 0)
	if err != nil {
		return 0, failed("open", os.DevNull, err)
	}
	pid, err = syscall.ForkExec(s.program(), s.Args,
		&syscall.ProcAttr{Env: s.Env, Files: []uintptr{uintptr(null), 2, 2}, Sys: asUser(s.User)})
	return pid, failed("fork/exec", s.Path, err)
}
