package prepare

import (
	"errors"
	"os"
	"path"
	"syscall"
	"unsafe"
)

// Landlock constants, from the kernel's headers.
const (
	sysCreateRuleset = 444
	sysAddRule       = 445
	sysRestrictSelf  = 446
	getABIVersion    = 1
	pathBeneath      = 1
	openPath         = 0x200000 // O_PATH

	mayExecute, mayWrite, mayRead, mayList = 1 << 0, 1 << 1, 1 << 2, 1 << 3
	mayTruncate, mayControl                = 1 << 14, 1 << 15
	mayConnect                             = 1 << 16 // to a pathname Unix socket of a process outside the sandbox
	scopeAbstractSockets, scopeSignals     = 1 << 0, 1 << 1
)

// rules returns a Landlock ruleset: the program may use only the files of s.Mounts, and signal only its own processes.
// It needs no privileges. Signals and abstract sockets need ABI 6 (Linux 6.12), pathname sockets ABI 9 (Linux 7.1).
func (s *Spec) rules() (fd int, err error) {
	version, _, errno := syscall.Syscall(sysCreateRuleset, 0, 0, getABIVersion)
	if errno != 0 {
		return 0, failed("landlock", "rules", errno)
	}
	rights := [...]int{1: 13, 2: 14, 3: 15, 4: 15, 5: 16} // the number of access rights in each ABI version
	all := uint64(1)<<rights[min(int(version), len(rights)-1)] - 1
	attr, size := struct{ files, network, scoped uint64 }{files: all}, uintptr(8)
	if version >= 6 {
		attr.scoped, size = scopeSignals, unsafe.Sizeof(attr)
		if s.SessionDir != "" {
			attr.scoped |= scopeAbstractSockets
		}
	}
	if version >= 9 && syscall.Access(s.SessionDir, syscall.F_OK) == nil {
		attr.files |= mayConnect
	}
	set, _, errno := syscall.Syscall(sysCreateRuleset, uintptr(unsafe.Pointer(&attr)), size, 0)
	if errno != 0 {
		return 0, failed("landlock", "rules", errno)
	}
	for _, m := range s.Mounts {
		if m.Link {
			continue
		}
		if err := allow(set, m, all); err != nil && !errors.Is(err, syscall.ENOENT) {
			return 0, failed("landlock", m.From, err)
		}
	}
	if attr.files&mayConnect != 0 {
		allowSocketsBeside(set, s.SessionDir)
	}
	return int(set), nil
}

// allowSocketsBeside allows pathname sockets everywhere but in dir. Landlock has no rules that deny, so it allows the
// siblings of dir and of its parents. What cannot be opened stays denied, as do siblings that are created later.
func allowSocketsBeside(set uintptr, dir string) {
	for ; path.Dir(dir) != dir; dir = path.Dir(dir) {
		siblings, _ := os.ReadDir(path.Dir(dir))
		for _, e := range siblings {
			if e.Name() == path.Base(dir) {
				continue
			}
			fd, err := syscall.Open(path.Join(path.Dir(dir), e.Name()), openPath|syscall.O_NOFOLLOW|syscall.O_CLOEXEC, 0)
			if err == nil {
				_, _ = addRule(set, fd, mayConnect), syscall.Close(fd)
			}
		}
	}
}

func allow(set uintptr, m Mount, all uint64) error {
	fd, err := syscall.Open(m.From, openPath|syscall.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer func() { _ = syscall.Close(fd) }()
	var st syscall.Stat_t
	if err := syscall.Fstat(fd, &st); err != nil {
		return err
	}
	access := uint64(mayExecute | mayRead | mayList)
	if m.Write {
		access = all
	}
	if m.Unlisted {
		access &^= mayList
	}
	if st.Mode&syscall.S_IFMT != syscall.S_IFDIR {
		access &= (mayExecute | mayWrite | mayRead | mayTruncate | mayControl) & all
	}
	return addRule(set, fd, access)
}

func addRule(set uintptr, fd int, access uint64) error {
	rule := struct {
		access uint64
		fd     int32
	}{access, int32(fd)}
	if _, _, errno := syscall.Syscall6(sysAddRule, set, pathBeneath, uintptr(unsafe.Pointer(&rule)), 0, 0, 0); errno != 0 {
		return errno
	}
	return nil
}
