package prepare

import (
	"errors"
	"io"
	"os"
	"slices"
	"strconv"
	"syscall"
)

// GVisor runs the program in gVisor. The launcher builds the sandbox as usual, and then starts runsc in place of the
// program, with the sandbox's user, network and cgroup:
//
//	launcher, PID 1 on the host
//	  runsc, in a root that has the sandbox's at /rootfs
//	    the guest's init, PID 1 in gVisor: this binary again, see guest.go
//	      the program
type GVisor struct {
	// ID must be unique on the machine: older versions of runsc name an abstract socket after it.
	ID string
	// Mounts are what runsc sees of the machine. They include RunscPath.
	Mounts []Mount
	// InitDir has the files of the guest's init, which sees them in GuestDir. Init is its command.
	InitDir string
	Init    []string
	// Shared are the To of those of the Spec's Mounts that others change. gVisor caches all other directories.
	Shared []string
	// MemoryMB is the size of the machine that the program sees. 0 means the real one.
	MemoryMB int
}

// Paths in runsc's root.
const (
	// RunscPath is where GVisor.Mounts must have runsc.
	RunscPath  = "/gvisor/runsc"
	bundleDir  = "/tmp" // runsc's configuration and state
	rootfsDir  = "/rootfs"
	sharedDirs = "/shared/"
)

// guestFileSystems replace the private ones. They are empty, and gVisor mounts its own over the first three. So runsc
// cannot serve the host's, whatever the program does to those mounts.
var guestFileSystems = []fileSystem{
	{"tmpfs", "/proc", "mode=555", syscall.MS_RDONLY},
	{"tmpfs", "/sys", "mode=555", syscall.MS_RDONLY},
	{"tmpfs", "/dev", "mode=555", syscall.MS_RDONLY},
	{"tmpfs", guestHome, "mode=755", syscall.MS_NOSUID | syscall.MS_NODEV},
}

// runscFileSystems has a second /proc, since the kernel lets runsc mount its own only if one is fully visible, and
// setMemory covers a file of the first.
var runscFileSystems = []fileSystem{
	{"proc", "/proc", "", syscall.MS_NOSUID | syscall.MS_NODEV | syscall.MS_NOEXEC},
	{"proc", "/proc.full", "", syscall.MS_NOSUID | syscall.MS_NODEV | syscall.MS_NOEXEC},
	{"tmpfs", bundleDir, "mode=1777", syscall.MS_NOSUID | syscall.MS_NODEV},
}

// setUpGVisor is the rest of setUp for a program in gVisor.
func (s *Spec) setUpGVisor() error {
	syscall.Umask(0o022) // the guest has its own
	s.Mounts = slices.DeleteFunc(s.Mounts, func(m Mount) bool {
		return slices.ContainsFunc(guestFileSystems, func(fs fileSystem) bool { return isBelow(m.To, fs.dir) })
	})
	points, err := s.buildRoot(guestFileSystems)
	if err == nil {
		err = s.addGuest()
	}
	if err != nil {
		return err
	}
	outer, binds := s.runscSpec(points)
	config, err := ociConfig(s.GVisor.Init, binds)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(outer.Root, 0o755); err != nil {
		return err
	}
	if err := outer.build(runscFileSystems); err != nil {
		return err
	}
	err = errors.Join(os.WriteFile(outer.Root+bundleDir+"/config.json", config, 0o644),
		setMemory(outer.Root, s.GVisor.MemoryMB))
	if err == nil {
		err = outer.enter()
	}
	if err == nil {
		err = outer.dropPrivileges()
	}
	if err != nil {
		return err
	}
	return outer.superviseRunsc()
}

func isBelow(file, dir string) bool {
	return file == dir || len(file) > len(dir) && file[:len(dir)+1] == dir+"/"
}

// addGuest puts the guest's init and its Spec into the sandbox's root. The Spec has secrets, so it stays in memory, and
// runsc gets none of the program's arguments and variables.
func (s *Spec) addGuest() error {
	guest := Spec{Path: s.Path, Dir: s.Dir, Args: s.Args, Env: s.Env, Image: s.Image, User: guestUser}
	files := Mount{From: s.GVisor.InitDir}
	err := errors.Join(files.bind(s.Root+GuestDir), os.WriteFile(s.Root+guestSpec, guest.Encode(), 0o644))
	if err != nil {
		return err
	}
	return failed("mount_setattr", guestHome, readOnly(s.Root+guestHome))
}

// runscSpec returns runsc's own sandbox, and the mounts that runsc makes in the guest. points has the paths that an
// image's links have given to mounts. No source is a path through an image: a link could lead to runsc's /proc.
func (s *Spec) runscSpec(points map[string]string) (outer *Spec, binds []Mount) {
	outer = &Spec{
		Root: s.Root + ".gvisor", Path: RunscPath, Dir: "/", User: s.User, Tasks: s.Tasks,
		Mounts: append(slices.Clone(s.GVisor.Mounts), Mount{From: s.Root, To: rootfsDir, Write: true}),
		// The "host" network is the sandbox's, so the Runtime API and the outbound rules work as without gVisor.
		Args: []string{
			"runsc", "--root=" + bundleDir + "/state", "--network=host", "--ignore-cgroups", "--overlay2=none",
			"run", "--bundle=" + bundleDir, s.GVisor.ID,
		},
	}
	for _, m := range s.Mounts {
		if !slices.Contains(s.GVisor.Shared, m.To) {
			continue
		}
		from, to := m.From, m.To
		if point, ok := points[m.To]; ok {
			to = "/" + point
		}
		if m.To == "/tmp" { // it can be an overlay; a mount point in the root directory is never a link
			from = s.Root + m.To
		}
		source := sharedDirs + strconv.Itoa(len(binds))
		outer.Mounts = append(outer.Mounts, Mount{From: from, To: source, Write: m.Write})
		binds = append(binds, Mount{From: source, To: to, Write: m.Write})
	}
	return outer, binds
}

// setMemory covers /proc/meminfo in runsc's root. Without cgroups of its own, runsc reads the guest's memory size from
// there. JVMs and others size their heaps by it.
func setMemory(root string, megabytes int) error {
	if megabytes == 0 {
		return nil
	}
	m := Mount{From: root + bundleDir + "/meminfo"}
	if err := os.WriteFile(m.From, []byte("MemTotal: "+strconv.Itoa(megabytes<<10)+" kB\n"), 0o644); err != nil {
		return err
	}
	return m.bind(root + "/proc/meminfo")
}

// superviseRunsc is supervise for runsc, which gets no seccomp filter: it needs namespaces, and installs stricter ones.
// Its stdin and stdout lead to the guest's init: see guest.go.
func (s *Spec) superviseRunsc() error {
	syscall.CloseOnExec(statusFD)
	var pipe [2]int
	if err := syscall.Pipe2(pipe[:], syscall.O_CLOEXEC); err != nil {
		return failed("pipe", s.Path, err)
	}
	setSignals(sigDefault)
	// After a change of the user, root would own the child's uid_map.
	if err := prctl(syscall.PR_SET_DUMPABLE, 1, 0); err != nil {
		return failed("prctl", s.Path, err)
	}
	_, err := syscall.ForkExec(s.Path, s.Args,
		&syscall.ProcAttr{Files: []uintptr{0, uintptr(pipe[1]), 2}, Sys: asUser(0)})
	if err = errors.Join(err, prctl(syscall.PR_SET_DUMPABLE, 0, 0)); err != nil {
		return errors.New("start runsc: " + err.Error())
	}
	for _, fd := range []int{nodeFD, pipe[1], syscall.Stdin, syscall.Stdout, syscall.Stderr} {
		_ = syscall.Close(fd) // others wait for EOF
	}
	// The guest is not trusted, so the node gets a status and no more. Without one, it assumes SIGKILL.
	_, _ = io.CopyN(os.NewFile(statusFD, "status"), os.NewFile(uintptr(pipe[0]), "guest"), statusBytes)
	_ = syscall.Close(statusFD)
	reap(0, nil)
	return nil
}

// asUser gives a child a new user namespace, in which the user of this process has the UID and GID id.
func asUser(id int) *syscall.SysProcAttr {
	return &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWUSER,
		UidMappings: []syscall.SysProcIDMap{{ContainerID: id, HostID: os.Getuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{ContainerID: id, HostID: os.Getgid(), Size: 1}},
	}
}
