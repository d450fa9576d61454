package prepare

import (
	"errors"
	"os"
	"path"
	"strconv"
	"syscall"
	"unsafe"
)

// From the kernel's headers; package syscall lacks them.
const (
	sysMountSetattr = 442
	atFDCWD         = -100
	atRecursive     = 0x8000
	mountReadOnly   = 1
	mountNoSetuid   = 2
)

// maxTerminals is how many pseudo-terminals a sandbox can have. The kernel has some thousands for the whole machine.
const maxTerminals = 64

// fileSystem is one that each sandbox gets a new instance of.
type fileSystem struct {
	kind, dir, options string
	flags              uintptr
}

var privateFileSystems = []fileSystem{
	{"proc", "/proc", "", syscall.MS_NOSUID | syscall.MS_NODEV | syscall.MS_NOEXEC},
	{"tmpfs", "/dev/shm", "mode=1777", syscall.MS_NOSUID | syscall.MS_NODEV},
	{
		"devpts", "/dev/pts", "newinstance,ptmxmode=0666,mode=0620,max=" + strconv.Itoa(maxTerminals),
		syscall.MS_NOSUID | syscall.MS_NOEXEC,
	},
}

// buildRoot builds the sandbox's root file system at s.Root. For an image, it returns where each mount is in there.
func (s *Spec) buildRoot(private []fileSystem) (points map[string]string, err error) {
	if len(s.Image) == 0 {
		return nil, s.build(private)
	}
	points = map[string]string{}
	return points, s.buildImage(private, points)
}

// build builds the sandbox's root file system at s.Root from its mounts.
func (s *Spec) build(private []fileSystem) error {
	if err := syscall.Mount("", "/", "", syscall.MS_REC|syscall.MS_PRIVATE, ""); err != nil {
		return failed("mount", "/", err)
	}
	if err := syscall.Mount("tmpfs", s.Root, "tmpfs", 0, "mode=755,size=1m"); err != nil {
		return failed("mount", s.Root, err)
	}
	for _, fs := range private {
		if err := os.MkdirAll(s.Root+fs.dir, 0o755); err != nil {
			return err
		}
	}
	if err := errors.Join(os.Mkdir(s.Root+"/etc", 0o755), s.addUser(s.Root)); err != nil {
		return err
	}
	for _, m := range s.Mounts {
		if err := m.bind(s.Root + m.To); err != nil {
			return err
		}
	}
	if err := setReadOnly(s.Root, 0); err != nil {
		return failed("mount_setattr", s.Root, err)
	}
	for _, fs := range private {
		if err := syscall.Mount(fs.kind, s.Root+fs.dir, fs.kind, fs.flags, fs.options); err != nil {
			return failed("mount", fs.dir, err)
		}
	}
	return nil
}

// bind mounts m at to, or makes its link.
func (m *Mount) bind(to string) error {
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
		err = syscall.Mkdir(to, 0o755)
	} else {
		err = syscall.Mknod(to, syscall.S_IFREG|0o644, 0)
	}
	if err == nil || errors.Is(err, syscall.EEXIST) {
		err = syscall.Mount(m.From, to, "", syscall.MS_BIND|syscall.MS_REC, "")
	}
	if err == nil && !m.Write {
		err = readOnly(to)
	}
	return failed("mount", m.From, err)
}

// enter makes s.Root the root directory. The host's other files are then unreachable.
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

// readOnly makes all mounts at and below dir read-only.
func readOnly(dir string) error { return setReadOnly(dir, atRecursive) }

func setReadOnly(dir string, flags uintptr) error {
	p, err := syscall.BytePtrFromString(dir)
	if err != nil {
		return err
	}
	attr := struct{ set, clear, propagation, userNS uint64 }{set: mountReadOnly | mountNoSetuid}
	cwd := atFDCWD
	_, _, errno := syscall.Syscall6(sysMountSetattr, uintptr(cwd), uintptr(unsafe.Pointer(p)), flags,
		uintptr(unsafe.Pointer(&attr)), unsafe.Sizeof(attr), 0)
	if errno != 0 {
		return errno
	}
	return nil
}
