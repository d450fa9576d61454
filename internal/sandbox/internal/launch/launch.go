// Package launch starts a program in a dedicated sandbox: it sees only the files that it is given, none of the
// machine's other processes, and has no privileges. sandbox/process uses it.
//
// Start re-executes this binary in new namespaces, where package prepare does the rest. Linux 5.12 or later.
package launch

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/rubato-faas/rubato/internal/sandbox/internal/prepare"
)

// prepareTimeout limits the preparation, which takes some milliseconds. A file system that does not respond can block
// it.
const prepareTimeout = 10 * time.Second

// ErrTimeout is the error of Start after prepareTimeout. It says nothing about what the machine supports.
var ErrTimeout = errors.New("the sandbox was not ready")

// maxFiles is the maximum number of file descriptors in one SCM_RIGHTS message.
const maxFiles = 253

// Inside holds the node's sockets in a sandbox's network namespace: see prepare.Network.
type Inside struct {
	Listener *os.File
	Sockets  []*os.File
	Proxy    []*os.File // see prepare.Proxy; empty without one
}

// Close closes all sockets.
func (i *Inside) Close() error {
	if i == nil {
		return nil
	}
	errs := []error{i.Listener.Close()}
	for _, s := range i.Sockets {
		errs = append(errs, s.Close())
	}
	for _, s := range i.Proxy {
		errs = append(errs, s.Close())
	}
	return errors.Join(errs...)
}

// environment is that of the launcher. The function's own must not reach it: it has privileges at first, and variables
// like LD_PRELOAD load code. These keep it small.
var environment = []string{"GOMAXPROCS=1", "GOGC=off"}

// Start starts the program of s. cmd has the rest: environment, output and SysProcAttr. start starts a command as
// (*exec.Cmd).Start does. If the program itself cannot be started, the error is that of (*exec.Cmd).Start. Inside is
// nil without a network. Init is nil without namespaces: then the process of cmd is the program itself.
func Start(cmd *exec.Cmd, s *prepare.Spec, start func(*exec.Cmd) error) (*Inside, *Init, error) {
	s.Env = cmd.Environ()
	pair, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, os.NewSyscallError("socketpair", err)
	}
	r := os.NewFile(uintptr(pair[0]), "sandbox")
	defer func() { _ = r.Close() }()
	cmd.Path, cmd.Args, cmd.Env, cmd.Dir = "/proc/self/exe", []string{prepare.Name}, environment, "/"
	cmd.ExtraFiles = []*os.File{os.NewFile(uintptr(pair[1]), "sandbox")}
	// A new session has no access to the node's terminal. It is a new process group, too.
	cmd.SysProcAttr.Setpgid, cmd.SysProcAttr.Setsid = false, true
	var initProc *Init
	if s.Root != "" {
		isolate(cmd.SysProcAttr, s)
		initProc, err = newInit(cmd, s.GVisor != nil)
	}
	if err == nil {
		err = start(cmd)
	}
	for _, f := range cmd.ExtraFiles {
		_ = f.Close() // only the sandbox writes
	}
	if signals, ok := cmd.Stdin.(*os.File); ok && s.GVisor != nil {
		_ = signals.Close() // only the sandbox reads
	}
	if err != nil {
		return nil, nil, errors.Join(fmt.Errorf("new namespaces: %w", err), initProc.Close())
	}
	inside, err := sendSpec(r, s, prepareTimeout)
	if err != nil {
		_ = cmd.Process.Kill()
		_ = cmd.Wait() // its exit status says less than err
		return nil, nil, errors.Join(err, inside.Close(), initProc.Close())
	}
	return inside, initProc, nil
}

// isolate gives the process new namespaces.
func isolate(a *syscall.SysProcAttr, s *prepare.Spec) {
	a.Cloneflags |= syscall.CLONE_NEWNS | syscall.CLONE_NEWPID | syscall.CLONE_NEWIPC
	if s.User == 0 { // an ordinary user has privileges only in a user namespace
		a.Cloneflags |= syscall.CLONE_NEWUSER
		a.UidMappings = []syscall.SysProcIDMap{{ContainerID: os.Getuid(), HostID: os.Getuid(), Size: 1}}
		a.GidMappings = []syscall.SysProcIDMap{{ContainerID: os.Getgid(), HostID: os.Getgid(), Size: 1}}
		a.AmbientCaps = prepare.RequiredCaps()
	}
	if s.Network != nil {
		a.Cloneflags |= syscall.CLONE_NEWNET
	}
}

// ProbeArgs returns arguments that make this binary exit at EOF on stdin, to test whether a sandbox works.
func ProbeArgs() []string { return []string{prepare.Name, "exit"} }

// sendSpec sends s to the launcher and waits until the program has started. It returns the launcher's sockets, or its
// error.
func sendSpec(r *os.File, s *prepare.Spec, timeout time.Duration) (inside *Inside, err error) {
	defer func() {
		if errors.Is(err, os.ErrDeadlineExceeded) { // of the write or of a read
			err = fmt.Errorf("%w after %v", ErrTimeout, timeout)
		}
	}()
	conn, err := net.FileConn(r)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }()
	if err := conn.SetDeadline(time.Now().Add(timeout)); err != nil {
		return nil, err
	}
	if _, err = conn.Write(s.Encode()); err == nil {
		err = conn.(*net.UnixConn).CloseWrite()
	}
	if err != nil {
		return nil, fmt.Errorf("the sandbox was not prepared: %w", err)
	}
	n := s.Network
	var text []byte
	for {
		b, rights := make([]byte, 1024), make([]byte, syscall.CmsgSpace(4*maxFiles))
		length, more, _, _, err := conn.(*net.UnixConn).ReadMsgUnix(b, rights)
		if files := parseRights(rights[:more]); len(files) > 0 {
			inside = &Inside{Listener: files[0], Sockets: files[1 : 1+n.Sockets], Proxy: files[1+n.Sockets:]}
			continue // the byte that comes with them means nothing
		}
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return inside, err
		}
		if text = append(text, b[:length]...); length == 0 || err != nil {
			break
		}
	}
	if len(text) == 0 {
		return inside, nil
	}
	f := strings.SplitN(string(text), " ", 3)
	errno, err := strconv.Atoi(f[0])
	if err != nil || len(f) != 3 {
		return inside, fmt.Errorf("the sandbox was not prepared: %s", text)
	}
	return inside, &os.PathError{Op: f[1], Path: f[2], Err: syscall.Errno(errno)}
}

// parseRights returns the files in an SCM_RIGHTS control message.
func parseRights(rights []byte) (files []*os.File) {
	messages, err := syscall.ParseSocketControlMessage(rights)
	if err != nil || len(messages) != 1 {
		return nil
	}
	fds, err := syscall.ParseUnixRights(&messages[0])
	if err != nil {
		return nil
	}
	for _, fd := range fds {
		syscall.CloseOnExec(fd)
		files = append(files, os.NewFile(uintptr(fd), "sandbox"))
	}
	return files
}
