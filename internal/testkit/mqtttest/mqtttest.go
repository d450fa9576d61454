// Package mqtttest runs Mosquitto for tests, and publishes to it. Each broker has its own loopback port and temporary
// directory, so tests can run in parallel.
package mqtttest

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/rubato-faas/rubato/internal/base/freeport"
	"github.com/rubato-faas/rubato/internal/testkit/needtest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// Config is that of a broker. The zero value accepts all clients, and forgets everything when it exits.
type Config struct {
	// User and Password, if set, are required of clients.
	User, Password string
	// ACL is the content of Mosquitto's acl_file. It also applies to Publish.
	ACL string
	// CAFile, CertFile and KeyFile, if set, make the broker require TLS. natstest.NewCA makes such files.
	CAFile, CertFile, KeyFile string
	// Persistent saves sessions and their messages once a second, and in Stop.
	Persistent bool
	// Extra has further lines of mosquitto.conf. Unless they set max_queued_messages, queues are unlimited.
	Extra string
}

// Broker is a Mosquitto process. Start, Stop and Kill are for the test's goroutine.
type Broker struct {
	// Address is HOST:PORT. It stays the same after a restart.
	Address string
	// TLS trusts the broker's certificate. It is nil without Config.CAFile.
	TLS *tls.Config

	t      testing.TB
	cfg    Config
	dir    string
	cmd    *exec.Cmd // nil while stopped
	exited chan struct{}
}

// Start runs a broker until the test ends. It skips the test if Mosquitto is not installed.
func Start(t testing.TB, cfg Config) *Broker {
	t.Helper()
	needtest.Programs(t, program(), "mosquitto_passwd")
	b := &Broker{t: t, cfg: cfg, dir: t.TempDir()}
	var err error
	b.Address, err = freeport.Address()
	b.must(err)
	if cfg.CAFile != "" {
		pem, err := os.ReadFile(cfg.CAFile)
		b.must(err)
		b.TLS = &tls.Config{RootCAs: x509.NewCertPool()}
		b.TLS.RootCAs.AppendCertsFromPEM(pem)
	}
	b.write("mosquitto.conf", b.configuration())
	t.Cleanup(b.Kill)
	b.Start()
	return b
}

// program finds Mosquitto also where Debian has it, which is only in the PATH of root.
func program() string {
	if path, err := exec.LookPath("/usr/sbin/mosquitto"); err == nil {
		return path
	}
	return "mosquitto"
}

func (b *Broker) configuration() string {
	me, err := user.Current()
	b.must(err)
	host, port, _ := net.SplitHostPort(b.Address)
	lines := []string{
		"user " + me.Username, // root would become a user who cannot read the directory
		"listener " + port + " " + host, "set_tcp_nodelay true", fmt.Sprint("allow_anonymous ", b.cfg.User == ""),
	}
	if !strings.Contains(b.cfg.Extra, "max_queued_messages") {
		lines = append(lines, "max_queued_messages 0")
	}
	if b.cfg.User != "" {
		file := b.write("passwords", b.cfg.User+":"+b.cfg.Password+"\n")
		if out, err := exec.Command("mosquitto_passwd", "-U", file).CombinedOutput(); err != nil {
			b.t.Fatalf("mosquitto_passwd: %v: %s", err, out)
		}
		lines = append(lines, "password_file "+file)
	}
	if b.cfg.ACL != "" {
		lines = append(lines, "acl_file "+b.write("acl", b.cfg.ACL+"\n"))
	}
	if b.cfg.CAFile != "" {
		lines = append(lines, "cafile "+b.cfg.CAFile, "certfile "+b.cfg.CertFile, "keyfile "+b.cfg.KeyFile)
	}
	if b.cfg.Persistent {
		lines = append(lines, "persistence true", "persistence_location "+b.dir+"/", "autosave_interval 1")
	}
	return strings.Join(append(lines, b.cfg.Extra, ""), "\n")
}

// Start starts the broker again after Stop or Kill, and waits until it listens.
func (b *Broker) Start() {
	b.t.Helper()
	log, err := os.OpenFile(filepath.Join(b.dir, "log"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	b.must(err)
	defer func() { _ = log.Close() }() // the broker has its own copy
	cmd, exited := exec.Command(program(), "-c", filepath.Join(b.dir, "mosquitto.conf")), make(chan struct{})
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = log, log, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	b.must(cmd.Start())
	b.cmd, b.exited = cmd, exited
	go func() {
		_ = cmd.Wait() // the log has the reason
		close(exited)
	}()
	polltest.NoError(b.t, "Mosquitto listens", func() error {
		select {
		case <-exited:
			b.t.Fatalf("Mosquitto has exited:\n%s", b.Log())
		default:
		}
		conn, err := net.Dial("tcp", b.Address)
		if err != nil {
			return err
		}
		return conn.Close()
	})
}

// Stop shuts the broker down gracefully. A persistent one loses nothing.
func (b *Broker) Stop() { b.signal(syscall.SIGTERM) }

// Kill kills the broker. A persistent one returns to the state that it has last saved: it loses newer messages, and
// repeats some that were acknowledged.
func (b *Broker) Kill() { b.signal(syscall.SIGKILL) }

func (b *Broker) signal(s syscall.Signal) {
	if b.cmd != nil {
		_ = b.cmd.Process.Signal(s) // it may have exited
		<-b.exited
		b.cmd = nil
	}
}

// Log returns what the broker has logged, across its restarts.
func (b *Broker) Log() string {
	log, _ := os.ReadFile(filepath.Join(b.dir, "log")) // Start has created it
	return string(log)
}

func (b *Broker) write(name, content string) string {
	file := filepath.Join(b.dir, name)
	b.must(os.WriteFile(file, []byte(content), 0o600))
	return file
}

func (b *Broker) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal("mqtttest: ", err)
	}
}
