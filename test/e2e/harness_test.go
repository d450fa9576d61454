// Package e2e tests the whole system with real faults. It starts the daemons as processes on loopback with real NATS
// and etcd, and uses their gateways. It is the highest layer, so nothing imports it.
package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/freeport"
	"github.com/rubato-faas/rubato/internal/daemons/servers"
	"github.com/rubato-faas/rubato/internal/testkit/clustertest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/internal/testkit/progtest"
)

func TestMain(m *testing.M) { os.Exit(progtest.Main(m)) }

// example returns the program of an example function.
func example(t *testing.T, name string) string {
	t.Helper()
	return progtest.Function(t, "examples/functions/cmd/"+name)
}

// guest returns the program of a function that does what its payload says, see package sandboxtest.
func guest(t *testing.T) string {
	t.Helper()
	return progtest.Function(t, "internal/sandbox/sandboxtest/guest")
}

// deployNoop deploys the function noop: a WASM reactor whose export "handle" returns 0. Nodes compile it at once, while
// a module of Go takes seconds.
func deployNoop(t *testing.T, gateway string) {
	t.Helper()
	const module = "\x00asm\x01\x00\x00\x00" +
		"\x01\x08\x02\x60\x00\x01\x7f\x60\x00\x00" + // types
		"\x03\x03\x02\x00\x01" + // functions
		"\x05\x03\x01\x00\x01" + // memory
		"\x07\x21\x03\x06handle\x00\x00\x0b_initialize\x00\x01\x06memory\x02\x00" + // exports
		"\x0a\x09\x02\x04\x00\x41\x00\x0b\x02\x00\x0b" // code
	file := filepath.Join(t.TempDir(), "noop.wasm")
	if err := os.WriteFile(file, []byte(module), 0o600); err != nil {
		t.Fatal(err)
	}
	rubato(t, gateway, "deploy", "noop", file, "--memory", "32")
}

// proc is a process of one daemon.
type proc struct {
	name string
	cmd  *exec.Cmd
	log  *buffer
	done chan struct{}
}

type buffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (b *buffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.b.Write(p)
}

func (b *buffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.b.String()
}

// system is a cluster of processes.
type system struct {
	t     *testing.T
	dir   string
	sub   *servers.Servers
	etcd  string // URL of the zones' etcd
	procs map[string]*proc
	// compilesGo: nodes compile WASM modules of Go. With the race detector, each would take half a minute.
	compilesGo bool
	// keepsLeaders: the first scheduler leads until its process exits, also on a busy host. No timeout replaces it
	// within 40 s: its lease has the longest TTL, and is renewed after a third of that.
	keepsLeaders bool
	released     map[string]string // by daemon: the program rubato of an earlier release, which runs it
}

// domain is the domain of the functions' host names.
const domain = "fn.localhost"

func newSystem(t *testing.T) *system {
	t.Helper()
	dir, err := os.MkdirTemp("", "rubato-e2e-state-*")
	if err != nil {
		t.Fatal(err)
	}
	s := &system{t: t, dir: dir, procs: map[string]*proc{}, released: map[string]string{}}
	if s.sub, err = servers.Start(
		t.Context(), servers.Loopback(filepath.Join(dir, "servers")), slog.New(slog.DiscardHandler),
	); err != nil {
		t.Fatal(err)
	}
	s.etcd = s.sub.EtcdURL
	t.Cleanup(func() {
		for _, p := range s.procs {
			p.stop()
			if t.Failed() {
				t.Logf("== log of %s\n%s", p.name, tail(p.log.String(), 4000))
			}
		}
		s.sub.Stop()
		if err := os.RemoveAll(dir); err != nil {
			t.Log(err)
		}
	})
	return s
}

func tail(s string, n int) string {
	if len(s) > n {
		return "..." + s[len(s)-n:]
	}
	return s
}

// start writes a daemon's configuration and starts the daemon.
func (s *system) start(name, program, yaml string) *proc {
	s.t.Helper()
	file := filepath.Join(s.dir, name+".yaml")
	if err := os.WriteFile(file, []byte(yaml), 0o600); err != nil {
		s.t.Fatal(err)
	}
	cmd := exec.Command(program, "--config", file)
	if old := s.released[name]; old != "" {
		cmd = exec.Command(old, filepath.Base(program), "--config", file)
	}
	p := spawn(s.t, name, cmd)
	s.procs[name] = p
	return p
}

// spawn starts a process, which ends with the test's.
func spawn(t *testing.T, name string, cmd *exec.Cmd) *proc {
	t.Helper()
	p := &proc{name: name, cmd: cmd, log: &buffer{}, done: make(chan struct{})}
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = p.log, p.log, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() { defer close(p.done); _ = cmd.Wait() }()
	return p
}

// up runs "rubato up" with one zone and one scheduler, and returns the address of its gateway when it is ready.
func up(t *testing.T, flags ...string) (string, *proc) {
	t.Helper()
	addr := freePort(t)
	args := []string{"up", "--zones", "1", "--schedulers", "1", "--listen", addr, "--data", t.TempDir()}
	p := spawn(t, "up", exec.Command(progtest.Rubato(t), append(args, flags...)...))
	t.Cleanup(func() {
		if p.stop(); t.Failed() {
			t.Log(tail(p.log.String(), 4000))
		}
	})
	polltest.NoError(t, "started", func() error {
		if log := p.log.String(); !strings.Contains(log, "http://"+addr) {
			return errors.New(log)
		}
		return nil
	})
	nodesUp(t, connect(t, "default", addr), 0) // the command has waited for its nodes, if it has any
	return addr, p
}

// kill sends SIGKILL. stop sends SIGTERM, and SIGKILL if the process does not end in time.
func (p *proc) kill() {
	_ = p.cmd.Process.Kill() // an error means that it has already ended
	<-p.done
}

func (p *proc) stop() {
	_ = p.cmd.Process.Signal(syscall.SIGTERM)
	select {
	case <-p.done:
	case <-time.After(20 * time.Second):
		p.kill()
	}
}

func freePort(t *testing.T) string {
	t.Helper()
	addr, err := freeport.Address()
	if err != nil {
		t.Fatal(err)
	}
	return addr
}

func (s *system) globals(n int) {
	peers, addrs := "", make([]string, n)
	for i := range n {
		addrs[i] = freePort(s.t)
		peers += fmt.Sprintf("    g%d: %s\n", i+1, addrs[i])
	}
	for i := range n {
		name := fmt.Sprintf("g%d", i+1)
		s.start(name, progtest.Program(s.t, "cmd/global"),
			fmt.Sprintf("nats:\n  urls: [%q]\nhttp:\n  listen: 127.0.0.1:0\nmerge_every: 500ms\n"+
				"raft:\n  id: %s\n  bind: %s\n  dir: %s\n  peers:\n%s",
				s.sub.NATSURL, name, addrs[i], filepath.Join(s.dir, name), peers))
	}
}

// zone starts a scheduler and returns the address of its gateway.
func (s *system) zone(zone, tier, name string) string {
	addr, hostNames, ttl, timeout := freePort(s.t), "  domain: "+domain+"\n", "", ""
	if s.released[name] != "" {
		hostNames = ""
	}
	if s.keepsLeaders {
		ttl, timeout = "  ttl: "+clustertest.LeaseTTL+"\n", "  leader_timeout: "+clustertest.LeaderTimeout+"\n"
	}
	s.start(name, progtest.Program(s.t, "cmd/zone"),
		fmt.Sprintf("nats:\n  urls: [%q]\netcd:\n  endpoints: [%q]\n%s"+
			"http:\n  listen: %s\ngateway:\n  auth: \"off\"\n%s"+
			"zone:\n  zone: %s\n  tier: %s\n  region: r1\n  name: %s\n  dir: %s\n  model_every: 1s\n%s",
			s.sub.NATSURL, s.etcd, ttl, addr, hostNames, zone, tier, name, filepath.Join(s.dir, name), timeout))
	return addr
}

func (s *system) node(zone, name string, slots int) {
	build := progtest.Program
	if s.compilesGo {
		build = progtest.WithoutRace
	}
	s.start(name, build(s.t, "cmd/node"),
		fmt.Sprintf("nats:\n  urls: [%q]\nhttp:\n  listen: 127.0.0.1:0\n"+
			"node:\n  zone: %s\n  name: %s\n  dir: %s\n  node:\n    slots: %d\n",
			s.sub.NATSURL, zone, name, filepath.Join(s.dir, name), slots))
}

func connect(t *testing.T, tenant string, addrs ...string) *client.Client {
	t.Helper()
	var urls []string
	for _, a := range addrs {
		urls = append(urls, "http://"+a)
	}
	c, err := client.New(urls, client.WithTenant(tenant))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// rubato runs the command line with a gateway.
func rubato(t *testing.T, addr string, args ...string) string {
	t.Helper()
	program := progtest.Rubato(t)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env = append(os.Environ(), "RUBATO_SERVER=http://"+addr)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("rubato %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return string(out)
}
