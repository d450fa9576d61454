//go:build integration

package chaos

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
)

// insideOf is the environment variable of a test binary that runs in network and mount namespaces of its own. There it
// may make networks and disks that nobody else sees, and that end with it.
const insideOf = "RUBATO_CHAOS_INSIDE"

// outsideOf is the environment variable with the namespaces that the tests have left.
const outsideOf = "RUBATO_CHAOS_OUTSIDE"

// namespaces names the network and mount namespaces of this process.
func namespaces() (net, mnt string, err error) {
	net, err = os.Readlink("/proc/self/ns/net")
	if err == nil {
		mnt, err = os.Readlink("/proc/self/ns/mnt")
	}
	return net, mnt, err
}

// inside reports whether networks and disks can be made.
func inside() bool { return os.Getenv(insideOf) != "" }

// hub is the address of all daemons in a cluster with machines. A machine has the address 10.77.0.N.
const hub = "10.77.0.1"

// enter runs the tests again in new namespaces, and returns their exit code.
func enter() (code int, err error) {
	self, err := os.Executable()
	if err != nil {
		return 0, err
	}
	net, mnt, err := namespaces()
	if err != nil {
		return 0, err
	}
	cmd := exec.Command(self, os.Args[1:]...)
	cmd.Env = append(os.Environ(), insideOf+"=1", outsideOf+"="+net+" "+mnt)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Pdeathsig: syscall.SIGKILL, Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS,
	}
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	err = cmd.Wait()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return exit.ExitCode(), nil
	}
	return 0, err
}

// entered reports whether both namespaces differ from those outside.
func entered(outside, net, mnt string) bool {
	oldNet, oldMnt, ok := strings.Cut(outside, " ")
	return ok && net != oldNet && mnt != oldMnt
}

// Networks and disks are made only in new namespaces, never in those of the machine.
func TestIntegrationOnlyNewNamespacesAreFurnished(t *testing.T) {
	for outside, want := range map[string]bool{
		"": false, "net:[1]": false, "net:[1] mnt:[1]": false, "net:[2] mnt:[1]": false, "net:[1] mnt:[2]": false,
		"net:[2] mnt:[2]": true,
	} {
		if got := entered(outside, "net:[1]", "mnt:[1]"); got != want {
			t.Errorf("outside %q: %v, want %v", outside, got, want)
		}
	}
}

// furnish sets up the new namespaces: disks stay in them, and machines are connected by a bridge. It changes nothing
// unless both are new, since the variables can also be set by hand.
func furnish() error {
	net, mnt, err := namespaces()
	if err != nil {
		return err
	}
	if !entered(os.Getenv(outsideOf), net, mnt) {
		return fmt.Errorf("%s is set, but this process is not in namespaces of its own: unset it", insideOf)
	}
	if err := syscall.Mount("", "/", "", syscall.MS_REC|syscall.MS_PRIVATE, ""); err != nil {
		return fmt.Errorf("private mounts: %w", err)
	}
	// A new namespace inherits this from the host. Partitions of regions rely on it.
	if err := os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("0"), 0o600); err != nil {
		return err
	}
	return ip("link set lo up", "link add hub type bridge", "addr add "+hub+"/24 dev hub", "link set hub up")
}

// ip runs commands of iproute2.
func ip(commands ...string) error {
	for _, c := range commands {
		if out, err := exec.Command("ip", strings.Fields(c)...).CombinedOutput(); err != nil {
			return fmt.Errorf("ip %s: %w: %s", c, err, out)
		}
	}
	return nil
}

// machine is a network namespace that can be cut off. It lives as long as its holder.
type machine struct {
	addr, port string
	holder     *exec.Cmd
}

func newMachine(n int) (*machine, error) {
	m := &machine{addr: fmt.Sprintf("10.77.0.%d", 10+n), port: fmt.Sprint("port", n), holder: exec.Command("sleep", "1d")}
	m.holder.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Cloneflags: syscall.CLONE_NEWNET}
	if err := m.holder.Start(); err != nil {
		return nil, err
	}
	pid := m.holder.Process.Pid
	if err := ip(
		fmt.Sprintf("link add %s type veth peer name eth0 netns %d", m.port, pid),
		fmt.Sprintf("link set %s master hub up", m.port),
	); err != nil {
		return m, err
	}
	return m, m.ip("link set lo up", "addr add "+m.addr+"/24 dev eth0", "link set eth0 up")
}

// ip runs commands of iproute2 on the machine.
func (m *machine) ip(commands ...string) error {
	for _, c := range commands {
		cmd := exec.Command("nsenter", append(m.enter(), append([]string{"ip"}, strings.Fields(c)...)...)...)
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("ip %s on %s: %w: %s", c, m.addr, err, out)
		}
	}
	return nil
}

// enter returns arguments of nsenter, which a command follows.
func (m *machine) enter() []string {
	return []string{"--net", "--target", fmt.Sprint(m.holder.Process.Pid), "--"}
}

// cut drops all packets from and to the machine without a word, or mends the connection.
func (m *machine) cut(off bool) error {
	state := "up"
	if off {
		state = "down"
	}
	return ip("link set " + m.port + " " + state)
}

func (m *machine) remove() {
	_ = ip("link del " + m.port) // the kernel would do it later, when the next cluster may need the name
	_ = m.holder.Process.Kill()
	_ = m.holder.Wait() // it says that it was killed
}
