package prepare

import (
	"bytes"
	"errors"
	"io"
	"os"
	"runtime"
	"strconv"
	"syscall"
	"unsafe"
)

// File descriptors that the node passes.
const (
	// nodeFD is the connection to the node, which sends the Spec. It closes when the program starts.
	nodeFD = 3
	// statusFD is a pipe for the program's wait status: see supervise.
	statusFD = 4
)

// From the kernel's headers; package syscall lacks them.
const (
	sysCloseRange = 436
	closeOnExec   = 4 // CLOSE_RANGE_CLOEXEC
)

func init() {
	// Functions that are built into this binary start it by the same path, with arguments.
	if len(os.Args) == 1 && os.Args[0] == GuestInit {
		runGuest()
		os.Exit(0)
	}
	if len(os.Args) == 0 || os.Args[0] != Name {
		return
	}
	if len(os.Args) > 1 { // see launch.ProbeArgs
		_, _ = io.Copy(io.Discard, os.Stdin)
		os.Exit(0)
	}
	runtime.LockOSThread() // the thread that starts the program has its privileges
	node := os.NewFile(nodeFD, "node")
	err := run(node)
	if err == nil {
		os.Exit(0)
	}
	text := "cannot prepare the sandbox: " + err.Error()
	if e, errno := new(os.PathError), syscall.Errno(0); errors.As(err, &e) && errors.As(err, &errno) {
		text = strconv.Itoa(int(errno)) + " " + e.Op + " " + e.Path
	}
	_, _ = node.WriteString(text)
	os.Exit(1)
}

func run(node io.Reader) error {
	text, err := io.ReadAll(node)
	if err != nil {
		return err
	}
	s, err := decode(text)
	if err != nil {
		return err
	}
	return s.setUp()
}

// setUp prepares the sandbox and starts its program. With namespaces, it returns when all processes of the sandbox
// have exited. Without, the program replaces this one.
func (s *Spec) setUp() error {
	syscall.CloseOnExec(nodeFD)
	// The node leaks the descriptors that it has inherited. Some container runtimes block this call.
	_, _, _ = syscall.RawSyscall(sysCloseRange, nodeFD, ^uintptr(0), closeOnExec)
	if s.Root == "" {
		return s.restrict()
	}
	if s.Network != nil {
		if err := s.Network.open(); err != nil {
			return err
		}
	}
	if s.GVisor != nil {
		return s.setUpGVisor()
	}
	umask := syscall.Umask(0o022) // the sandbox's user can be another one
	if _, err := s.buildRoot(privateFileSystems); err != nil {
		return err
	}
	if err := s.enter(); err != nil {
		return err
	}
	if err := s.dropPrivileges(); err != nil {
		return err
	}
	if len(s.Image) > 0 {
		// Only now, since these files can be links to anywhere. If they are read-only, the user has no name, as in runc.
		_ = s.addUser("")
	}
	syscall.Umask(umask)
	if err := s.filter(); err != nil {
		return err
	}
	return s.supervise()
}

// restrict starts the program under Landlock, in place of this one. It returns only on error.
func (s *Spec) restrict() error {
	rules, err := s.rules()
	if err != nil {
		return err
	}
	if err := os.Chdir(s.Dir); err != nil {
		return err
	}
	if err := s.dropPrivileges(); err != nil {
		return err
	}
	if _, _, errno := syscall.RawSyscall(sysRestrictSelf, uintptr(rules), 0, 0); errno != 0 {
		return failed("landlock", s.Path, errno)
	}
	if err := s.filter(); err != nil {
		return err
	}
	return failed("fork/exec", s.Path, syscall.Exec(s.Path, s.Args, s.Env))
}

// getenv returns one of the program's environment variables.
func (s *Spec) getenv(name string) string {
	for _, kv := range s.Env {
		if value, ok := bytes.CutPrefix([]byte(kv), []byte(name+"=")); ok {
			return string(value)
		}
	}
	return ""
}

// split is strings.Split.
func split(text, separator string) (parts []string) {
	for part := range bytes.SplitSeq([]byte(text), []byte(separator)) {
		parts = append(parts, string(part))
	}
	return parts
}

// nodeDied reports whether the node died before dropPrivileges set the parent-death signal.
func nodeDied() bool {
	const broken = 8 | 16 // POLLERR, POLLHUP: the other end is closed
	poll := struct {
		fd              int32
		events, revents int16
	}{fd: nodeFD}
	var now syscall.Timespec
	_, _, errno := syscall.Syscall6(syscall.SYS_PPOLL, uintptr(unsafe.Pointer(&poll)), 1,
		uintptr(unsafe.Pointer(&now)), 0, 0, 0)
	return errno == 0 && poll.revents&broken != 0
}

func failed(op, file string, err error) error {
	if err == nil {
		return nil
	}
	return &os.PathError{Op: op, Path: file, Err: err}
}
