package prepare

import (
	"errors"
	"strconv"
	"syscall"
	"unsafe"
)

// From the kernel's headers; package syscall lacks them.
const (
	capDacOverride = 1
	capFowner      = 3
	capSetpcap     = 8
	capNetAdmin    = 12
	capNetRaw      = 13
	capSysAdmin    = 21

	limitTasks       = 6 // RLIMIT_NPROC
	prSetDeathSignal = 1
	prSetSeccomp     = 22
	seccompFilter    = 2
	prDropBounding   = 24
	prNoNewPrivs     = 38
	prAmbient        = 47
	prAmbientClear   = 4
	capVersion3      = 0x20080522
)

// dropPrivileges drops all capabilities irreversibly, and switches to the sandbox's user.
func (s *Spec) dropPrivileges() error {
	for c := uintptr(0); ; c++ {
		if err := prctl(prDropBounding, c, 0); err != nil {
			break // there are no more
		}
	}
	if s.User == 0 && s.Tasks > 0 {
		if err := syscall.Setrlimit(limitTasks, &syscall.Rlimit{Cur: s.Tasks, Max: s.Tasks}); err != nil {
			return failed("setrlimit", s.Path, err)
		}
	}
	if id := s.User; id != 0 {
		err := errors.Join(givePipe(syscall.Stdout, id), syscall.Setgroups(nil), syscall.Setresgid(id, id, id),
			syscall.Setresuid(id, id, id))
		if err != nil {
			return failed("setuid", strconv.Itoa(id), err)
		}
	}
	header := struct{ version, pid uint32 }{version: capVersion3}
	var none [6]uint32
	_, _, errno := syscall.RawSyscall(syscall.SYS_CAPSET, uintptr(unsafe.Pointer(&header)), uintptr(unsafe.Pointer(&none)),
		0)
	if errno != 0 {
		return failed("capset", s.Path, errno)
	}
	// Changing the user clears the parent-death signal.
	err := errors.Join(prctl(prAmbient, prAmbientClear, 0), prctl(prNoNewPrivs, 1, 0),
		prctl(prSetDeathSignal, uintptr(syscall.SIGKILL), 0))
	if err == nil && nodeDied() {
		err = syscall.ESRCH
	}
	return failed("prctl", s.Path, err)
}

// givePipe makes the user the owner of the pipe of its output, to open /dev/stdout and /dev/stderr. Any other file
// keeps its owner: the output of a probe is the machine's /dev/null.
func givePipe(fd, user int) error {
	var st syscall.Stat_t
	if err := syscall.Fstat(fd, &st); err != nil || st.Mode&syscall.S_IFMT != syscall.S_IFIFO {
		return err
	}
	return syscall.Fchown(fd, user, user)
}

// filter installs the seccomp filter, irreversibly.
func (s *Spec) filter() error {
	if len(s.Filter) == 0 {
		return nil
	}
	program := struct {
		length       uint16
		instructions *Instruction
	}{uint16(len(s.Filter)), &s.Filter[0]}
	return failed("seccomp", s.Path, prctl(prSetSeccomp, seccompFilter, uintptr(unsafe.Pointer(&program))))
}

func prctl(option, a, b uintptr) error {
	if _, _, errno := syscall.RawSyscall6(syscall.SYS_PRCTL, option, a, b, 0, 0, 0); errno != 0 {
		return errno
	}
	return nil
}
