// Package vmtest runs a disposable Debian 13 machine with the stock kernel, systemd, cgroup v2 and AppArmor. QEMU
// emulates it in software, so it needs no hardware virtualization and is 10 to 20 times slower than the host. The
// machine has no route out; tests reach it over SSH on loopback. Building its image needs root on Debian.
package vmtest

import (
	"bytes"
	"context"
	_ "embed"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/rubato-faas/rubato/internal/testkit/needtest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/internal/testkit/progtest"
)

// The accounts of the machine. Each command runs in a login session of its user.
const (
	Root = "root"
	User = "tester" // may use sudo
)

// Timeout bounds a boot, a command and a wait. It only ends a test that hangs.
const Timeout = 6 * time.Minute

//go:embed image.sh
var imageScript string

// Machine is a virtual machine. Commands and connections may run concurrently, but not with Boot, Reboot or CutPower.
type Machine struct {
	image    string // directory with kernel, initrd and key
	dir      string // directory with disk and console
	address  string // of SSH
	memoryMB int
	key      ssh.Signer

	kill   func()        // kills QEMU
	exited chan struct{} // closed when QEMU has exited

	mu     sync.Mutex
	logins map[string]*ssh.Client // by user; reused, because a login takes many seconds
}

// Start boots a new machine with two CPUs, which runs until the test completes. The first call builds the image, in
// .cache/compat/vm.
func Start(t testing.TB, memoryMB int) *Machine {
	t.Helper()
	needtest.Programs(t, "apt-get")
	if os.Geteuid() != 0 {
		needtest.Lacks(t, "building the image needs root")
	}
	m := &Machine{image: progtest.Generated(t, "vm", imageScript), dir: t.TempDir(), memoryMB: memoryMB}
	key, err := os.ReadFile(filepath.Join(m.image, "key"))
	must(t, err)
	m.key, err = ssh.ParsePrivateKey(key)
	must(t, err)
	free, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	m.address = free.Addr().String()
	must(t, free.Close())
	if out, err := exec.Command("cp", "--sparse=always", m.image+"/disk", m.dir).CombinedOutput(); err != nil {
		t.Fatalf("copy the image: %v\n%s", err, out)
	}
	t.Cleanup(m.CutPower)
	m.Boot(t)
	return m
}

// Boot powers the machine on, and waits until users can log in.
func (m *Machine) Boot(t testing.TB) {
	t.Helper()
	must(t, os.WriteFile(m.dir+"/console", nil, 0o600))
	qemu := exec.Command("qemu-system-x86_64", "-nodefaults", "-display", "none", "-no-reboot",
		"-accel", "tcg", "-cpu", "Westmere", "-smp", "2", "-m", strconv.Itoa(m.memoryMB),
		"-kernel", m.image+"/vmlinuz", "-initrd", m.image+"/initrd",
		"-append", "root=/dev/vda ro console=ttyS0 quiet mitigations=off", "-serial", "file:"+m.dir+"/console",
		// The host's page cache is the disk: it has all that the guest wrote out, and survives QEMU.
		"-drive", "if=virtio,format=raw,cache=unsafe,file="+m.dir+"/disk", "-device", "virtio-rng-pci",
		"-nic", "user,model=virtio-net-pci,restrict=on,ipv6=off,hostfwd=tcp:"+m.address+"-10.0.2.15:22")
	var stderr bytes.Buffer
	qemu.Stderr, qemu.SysProcAttr = &stderr, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	must(t, qemu.Start())
	exited := make(chan struct{})
	go func() { _ = qemu.Wait(); close(exited) }()
	m.kill, m.exited, m.logins = func() { _ = qemu.Process.Kill() }, exited, map[string]*ssh.Client{}

	Poller.NoError(t, "boot", func() error {
		console, _ := os.ReadFile(m.dir + "/console")
		select {
		case <-exited:
			t.Fatalf("QEMU exited:\n%s%s", &stderr, console)
		default:
		}
		// QEMU accepts an earlier connection, and then stalls it.
		if !bytes.Contains(console, []byte("login:")) {
			return fmt.Errorf("no login prompt:\n%s", console)
		}
		_, err := m.Run(Root, "test ! -e /run/nologin")
		return err
	})
}

// Reboot shuts the machine down gracefully, and boots it again.
func (m *Machine) Reboot(t testing.TB) {
	t.Helper()
	_, _ = m.Run(Root, "systemctl reboot") // the connection may close first
	select {
	case <-m.exited:
	case <-time.After(Timeout):
		t.Fatal("the machine did not shut down")
	}
	m.CutPower()
	m.Boot(t)
}

// CutPower stops the machine at once. What its kernel has not written to the disk is lost.
func (m *Machine) CutPower() {
	if m.kill == nil {
		return
	}
	m.kill()
	<-m.exited
	m.Logout(Root)
	m.Logout(User)
}

// Logout closes the session of a user. The next command logs in again.
func (m *Machine) Logout(user string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if login := m.logins[user]; login != nil {
		_ = login.Close()
		delete(m.logins, user)
	}
}

// Dial opens a connection from inside the machine. It fits http.Transport.
func (m *Machine) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	login, err := m.login(Root)
	if err != nil {
		return nil, err
	}
	return login.DialContext(ctx, network, address)
}

// Listen accepts the connections to a loopback address inside the machine.
func (m *Machine) Listen(address string) (net.Listener, error) {
	login, err := m.login(Root)
	if err != nil {
		return nil, err
	}
	return login.Listen("tcp", address)
}

func (m *Machine) login(user string) (*ssh.Client, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if login := m.logins[user]; login != nil {
		return login, nil
	}
	conn, err := net.Dial("tcp", m.address)
	if err != nil {
		return nil, err
	}
	timer := time.AfterFunc(time.Minute, func() { _ = conn.Close() })
	defer timer.Stop()
	c, channels, requests, err := ssh.NewClientConn(conn, m.address, &ssh.ClientConfig{
		User: user, Auth: []ssh.AuthMethod{ssh.PublicKeys(m.key)},
		HostKeyCallback: ssh.InsecureIgnoreHostKey(),
		Ciphers:         []string{ssh.CipherChaCha20Poly1305}, // the fastest under emulation
	})
	if err != nil {
		return nil, fmt.Errorf("log in as %s: %w", user, err)
	}
	m.logins[user] = ssh.NewClient(c, channels, requests)
	return m.logins[user], nil
}

// Poller waits for a state of a machine, where each check is expensive.
var Poller = polltest.Poller{Timeout: Timeout, Interval: time.Second}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
