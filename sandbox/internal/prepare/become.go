package prepare

import (
	"encoding/json"
	"errors"
	"os"
	"path"
	"runtime"
	"strconv"
	"syscall"
	"unsafe"
)

// said is the connection to the node. It closes when the program starts.
const said = 3

func init() {
	if len(os.Args) == 0 || os.Args[0] != Name {
		return
	}
	if len(os.Args) == 1 { // see launch.Nothing
		os.Exit(0)
	}
	runtime.LockOSThread() // the thread that starts the program has its privileges
	var s Spec
	err := json.Unmarshal([]byte(os.Args[1]), &s)
	if err == nil {
		err = s.become()
	}
	text := "cannot prepare the sandbox: " + err.Error()
	if e, no := new(os.PathError), syscall.Errno(0); errors.As(err, &e) && errors.As(err, &no) {
		text = strconv.Itoa(int(no)) + " " + e.Op + " " + e.Path
	}
	_, _ = syscall.Write(said, []byte(text))
	os.Exit(1)
}

// become prepares the sandbox and starts its program in place of this one. So it returns only an error.
func (s *Spec) become() error {
	syscall.CloseOnExec(said)
	if s.Network != nil {
		if err := s.Network.open(); err != nil {
			return err
		}
	}
	rules := -1
	if s.Root == "" {
		var err error
		if rules, err = s.rules(); err != nil {
			return err
		}
		if err := os.Chdir(s.Dir); err != nil {
			return err
		}
	} else {
		own := syscall.Umask(0o022) // the sandbox's user can be another one
		build := s.build
		if len(s.Image) > 0 {
			build = s.buildImage
		}
		if err := build(); err != nil {
			return err
		}
		syscall.Umask(own)
		if err := s.enter(); err != nil {
			return err
		}
	}
	if err := s.resign(); err != nil {
		return err
	}
	if rules >= 0 {
		if _, _, no := syscall.RawSyscall(sysRestrictSelf, uintptr(rules), 0, 0); no != 0 {
			return failed("landlock", s.Path, no)
		}
	}
	if err := s.filter(); err != nil {
		return err
	}
	if alone() {
		os.Exit(1)
	}
	return failed("fork/exec", s.Path, syscall.Exec(s.program(), s.Args, syscall.Environ()))
}

// alone reports whether the node has died before resign asked for a signal then.
func alone() bool {
	const broken = 8 | 16 // POLLERR, POLLHUP: the other end is closed
	poll := struct {
		fd              int32
		events, happens int16
	}{fd: said}
	var now syscall.Timespec
	_, _, no := syscall.Syscall6(syscall.SYS_PPOLL, uintptr(unsafe.Pointer(&poll)), 1,
		uintptr(unsafe.Pointer(&now)), 0, 0, 0)
	return no == 0 && poll.happens&broken != 0
}

func failed(op, file string, err error) error {
	if err == nil {
		return nil
	}
	return &os.PathError{Op: op, Path: file, Err: err}
}

// build makes the sandbox's files below s.Root.
func (s *Spec) build() error {
	const private = syscall.MS_REC | syscall.MS_PRIVATE
	if err := syscall.Mount("", "/", "", private, ""); err != nil {
		return failed("mount", "/", err)
	}
	if err := syscall.Mount("tmpfs", s.Root, "tmpfs", 0, "mode=755,size=1m"); err != nil {
		return failed("mount", s.Root, err)
	}
	proc, shm := s.Root+"/proc", s.Root+"/dev/shm"
	if err := errors.Join(os.MkdirAll(proc, 0o755), os.MkdirAll(shm, 0o755)); err != nil {
		return err
	}
	for _, m := range s.Mounts {
		if err := m.prepare(s.Root + m.To); err != nil {
			return err
		}
	}
	for _, write := range []bool{false, true} {
		for _, m := range s.Mounts {
			if m.Link || m.Write != write {
				continue
			}
			if err := syscall.Mount(m.From, s.Root+m.To, "", syscall.MS_BIND|syscall.MS_REC, ""); err != nil {
				return failed("mount", m.From, err)
			}
		}
		if !write {
			if err := readOnly(s.Root); err != nil {
				return failed("mount_setattr", s.Root, err)
			}
		}
	}
	const plain = syscall.MS_NOSUID | syscall.MS_NODEV
	if err := syscall.Mount("tmpfs", shm, "tmpfs", plain, "mode=1777"); err != nil {
		return failed("mount", "/dev/shm", err)
	}
	return failed("mount", "/proc", syscall.Mount("proc", proc, "proc", plain|syscall.MS_NOEXEC, ""))
}

// prepare makes what the mount covers, or the link.
func (m *Mount) prepare(to string) error {
	if err := os.MkdirAll(path.Dir(to), 0o755); err != nil {
		return err
	}
	if m.Link {
		return os.Symlink(m.From, to)
	}
	st, err := os.Stat(m.From)
	if err != nil {
		return err
	}
	if st.IsDir() {
		return os.MkdirAll(to, 0o755)
	}
	f, err := os.OpenFile(to, os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	return f.Close()
}

// enter makes s.Root the root folder. The machine's other files are out of reach then.
func (s *Spec) enter() error {
	if err := os.Chdir(s.Root); err != nil {
		return err
	}
	if err := syscall.PivotRoot(".", "."); err != nil {
		return failed("pivot_root", s.Root, err)
	}
	if err := syscall.Unmount(".", syscall.MNT_DETACH); err != nil {
		return failed("umount", "/", err)
	}
	return os.Chdir(s.Dir)
}

// Of the kernel's headers; package syscall does not have them.
const (
	sysMountSetattr = 442
	capDacOverride  = 1
	capFowner       = 3
	capSetpcap      = 8
	capNetAdmin     = 12
	capNetRaw       = 13
	capSysAdmin     = 21
	atFDCWD         = -100
	atRecursive     = 0x8000
	mountReadOnly   = 1
	mountNoSetuid   = 2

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

// readOnly protects everything that is mounted at dir and below.
func readOnly(dir string) error {
	p, err := syscall.BytePtrFromString(dir)
	if err != nil {
		return err
	}
	attr := struct{ set, clear, propagation, userNS uint64 }{set: mountReadOnly | mountNoSetuid}
	cwd := atFDCWD
	_, _, no := syscall.Syscall6(sysMountSetattr, uintptr(cwd), uintptr(unsafe.Pointer(p)), atRecursive,
		uintptr(unsafe.Pointer(&attr)), unsafe.Sizeof(attr), 0)
	if no != 0 {
		return no
	}
	return nil
}

// resign gives up all privileges, for ever, and takes the sandbox's user.
func (s *Spec) resign() error {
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
	if id := uintptr(s.User); id != 0 {
		for _, call := range [][4]uintptr{
			{syscall.SYS_SETGROUPS}, {syscall.SYS_SETRESGID, id, id, id}, {syscall.SYS_SETRESUID, id, id, id},
		} {
			if _, _, no := syscall.RawSyscall(call[0], call[1], call[2], call[3]); no != 0 {
				return failed("setuid", strconv.Itoa(s.User), no)
			}
		}
	}
	header := struct{ version, pid uint32 }{version: capVersion3}
	var none [6]uint32
	_, _, no := syscall.RawSyscall(syscall.SYS_CAPSET, uintptr(unsafe.Pointer(&header)), uintptr(unsafe.Pointer(&none)), 0)
	if no != 0 {
		return failed("capset", s.Path, no)
	}
	// Another user makes the kernel forget the signal that comes when the node dies.
	err := errors.Join(prctl(prAmbient, prAmbientClear, 0), prctl(prNoNewPrivs, 1, 0),
		prctl(prSetDeathSignal, uintptr(syscall.SIGKILL), 0))
	return failed("prctl", s.Path, err)
}

// filter sets the filter of system calls, for ever.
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
	if _, _, no := syscall.RawSyscall6(syscall.SYS_PRCTL, option, a, b, 0, 0, 0); no != 0 {
		return no
	}
	return nil
}
