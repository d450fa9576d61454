package bench

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"github.com/prometheus/procfs"

	"github.com/rubato-faas/rubato/internal/base/freeport"
	"github.com/rubato-faas/rubato/internal/daemons/servers"
)

// processes are the subprocesses that a benchmark has started, such as the daemons of a cluster.
type processes struct {
	program string // rubato
	dir     string
	hc      *http.Client
	servers *servers.Servers // nil unless NATS and etcd run in this process
	all     []*child
	// Where daemons find NATS and etcd.
	natsURL, etcdURL string
	// detached processes do not get the terminal's interrupt.
	detached bool
	// nodePrefix precedes the command line of each node.
	nodePrefix []string
	// flags follow the command line of each daemon, by its kind.
	flags map[string][]string
}

// child is one subprocess.
type child struct {
	name   string
	url    string // of a daemon's HTTP server
	log    string // file with its output
	cmd    *exec.Cmd
	exited chan struct{}
	// graceful: it gets SIGTERM and time to exit, since it has sandboxes to remove.
	graceful bool
}

// startTimeout limits the start of one daemon.
const startTimeout = time.Minute

// newProcesses creates a temporary directory, and starts nothing yet. The caller must call stop.
func newProcesses(hc *http.Client) (*processes, error) {
	program, err := os.Executable()
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "rubato-bench-*")
	return &processes{program: program, dir: dir, hc: hc}, err
}

func (p *processes) stop() error {
	p.hc.CloseIdleConnections()
	for _, x := range slices.Backward(p.all) { // nodes need their scheduler to stop gracefully
		x.stop()
	}
	if p.servers != nil {
		p.servers.Stop()
	}
	return os.RemoveAll(p.dir)
}

// startServers runs NATS and etcd for the daemons in this process.
func (p *processes) startServers(ctx context.Context, log *slog.Logger) error {
	return p.startServersWith(ctx, servers.Loopback(p.dir), log)
}

func (p *processes) startServersWith(ctx context.Context, cfg servers.Config, log *slog.Logger) (err error) {
	p.servers, err = servers.Start(ctx, cfg, log)
	if err == nil {
		p.natsURL, p.etcdURL = p.servers.NATSURL, p.servers.EtcdURL
	}
	return err
}

// start runs the program, with additional environment variables. It is killed if this process dies.
func (p *processes) start(name string, env []string, args ...string) (*child, error) {
	return p.startProgram(name, p.program, env, args...)
}

// startProgram is start for another program.
func (p *processes) startProgram(name, program string, env []string, args ...string) (*child, error) {
	x := &child{name: name, log: filepath.Join(p.dir, name+".log"), exited: make(chan struct{})}
	out, err := os.Create(x.log)
	if err != nil {
		return nil, err
	}
	defer func() { _ = out.Close() }()
	x.cmd = exec.Command(program, args...)
	x.cmd.Env = append(slices.DeleteFunc(os.Environ(), isSetting), env...)
	x.cmd.Stdout, x.cmd.Stderr = out, out
	x.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: p.detached}
	if err := x.cmd.Start(); err != nil {
		return nil, fmt.Errorf("start %s: %w", name, err)
	}
	go func() {
		defer close(x.exited)
		_ = x.cmd.Wait() // its log has the reason
	}()
	p.all = append(p.all, x)
	return x, nil
}

// isSetting reports whether a variable could change the defaults of a daemon, or name the servers of another cluster.
func isSetting(variable string) bool { return strings.HasPrefix(variable, "RUBATO_") }

// daemon starts "rubato zone", "global" or "node" with these settings and otherwise the defaults. It returns when the
// daemon is ready.
func (p *processes) daemon(ctx context.Context, kind, name, settings string) (*child, error) {
	addr, err := freeport.Address()
	if err != nil {
		return nil, err
	}
	file := filepath.Join(p.dir, name+".yaml")
	settings += fmt.Sprintf("\nnats: {urls: [%q]}\nhttp: {listen: %q}\n", p.natsURL, addr)
	if err := os.WriteFile(file, []byte(settings), 0o600); err != nil {
		return nil, err
	}
	line := append([]string{p.program, kind, "--config", file}, p.flags[kind]...)
	if kind == "node" {
		line = slices.Concat(p.nodePrefix, line)
	}
	x, err := p.startProgram(name, line[0], nil, line[1:]...)
	if err != nil {
		return nil, err
	}
	x.url, x.graceful = "http://"+addr, kind == "node"
	return x, x.await(ctx, startTimeout, func() error { return get(ctx, p.hc, x.url+"/readyz") })
}

// startUp starts "rubato up", and returns its gateway.
func (p *processes) startUp(ctx context.Context, name string, flags ...string) (_ *child, gateway string, _ error) {
	addr, err := freeport.Address()
	if err != nil {
		return nil, "", err
	}
	args := append([]string{"up", "--data", filepath.Join(p.dir, name), "--listen", addr}, flags...)
	x, err := p.start(name, nil, args...)
	if err != nil {
		return nil, "", err
	}
	gateway, x.graceful = "http://"+addr, true
	return x, gateway, x.await(ctx, startTimeout, func() error { return x.hasLogged("leave it running") })
}

func (p *processes) coordinator(ctx context.Context) (*child, error) {
	raft, err := freeport.Address()
	if err != nil {
		return nil, err
	}
	return p.daemon(ctx, "global", "coordinator",
		fmt.Sprintf("raft: {id: g1, bind: %q, peers: {g1: %[1]q}, dir: %q}", raft, filepath.Join(p.dir, "g1")))
}

func (p *processes) scheduler(ctx context.Context, zone, name string) (*child, error) {
	return p.daemon(ctx, "zone", name,
		fmt.Sprintf("zone: {zone: %s, name: %s, dir: %q}\netcd: {endpoints: [%q]}\ngateway: {auth: \"off\"}",
			zone, name, filepath.Join(p.dir, name), p.etcdURL))
}

// await retries check until it passes, the timeout expires or the process exits.
func (x *child) await(ctx context.Context, timeout time.Duration, check func() error) error {
	for end := time.Now().Add(timeout); ; {
		err := check()
		if err == nil {
			return nil
		}
		if time.Now().After(end) {
			return fmt.Errorf("%s, after %v: %w", x.name, timeout, err)
		}
		select {
		case <-x.exited:
			output, err := os.ReadFile(x.log)
			return errors.Join(fmt.Errorf("%s exited: %s", x.name, output[max(0, len(output)-500):]), err)
		case <-time.After(50 * time.Millisecond):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// hasLogged returns nil if the process has printed text.
func (x *child) hasLogged(text string) error {
	output, err := os.ReadFile(x.log)
	if err == nil && !strings.Contains(string(output), text) {
		err = fmt.Errorf("it has not logged %q", text)
	}
	return err
}

// stopTimeout is how long a graceful shutdown may take.
const stopTimeout = 30 * time.Second

func (x *child) stop() {
	if x.graceful && x.cmd.Process.Signal(syscall.SIGTERM) == nil {
		select {
		case <-x.exited:
		case <-time.After(stopTimeout):
		}
	}
	_ = x.cmd.Process.Kill() // it may have exited
	<-x.exited
}

// metric returns the sum of a metric over some daemons and over its labels.
func (p *processes) metric(ctx context.Context, name string, of ...*child) (sum float64, err error) {
	for _, x := range of {
		text, err := request(ctx, p.hc, http.MethodGet, x.url+"/metrics", "", nil)
		if err != nil {
			return 0, err
		}
		parser := expfmt.NewTextParser(model.UTF8Validation)
		all, err := parser.TextToMetricFamilies(bytes.NewReader(text))
		if err != nil || all[name] == nil {
			return 0, errors.Join(fmt.Errorf("%s has no metric %s", x.name, name), err)
		}
		for _, m := range all[name].GetMetric() {
			sum += m.GetGauge().GetValue() + m.GetCounter().GetValue()
		}
	}
	return sum, nil
}

// usage is the CPU time that a process has used so far, and its memory. Code pages are excluded: all daemons share
// them.
type usage struct{ seconds, mb float64 }

func usageOf(pid int) (usage, error) {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return usage{}, err
	}
	stat, err := p.Stat()
	if err != nil {
		return usage{}, err
	}
	status, err := p.NewStatus()
	return usage{stat.CPUTime(), float64(status.RssAnon) / (1 << 20)}, err
}

func get(ctx context.Context, hc *http.Client, url string) error {
	_, err := request(ctx, hc, http.MethodGet, url, "", nil)
	return err
}
