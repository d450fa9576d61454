package process

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox/internal/cgroup"
	"github.com/rubato-faas/rubato/internal/sandbox/internal/launch"
	"github.com/rubato-faas/rubato/internal/sandbox/internal/netns"
	"github.com/rubato-faas/rubato/internal/sandbox/internal/prepare"
)

// maxProbeAttempts limits the attempts of a probe that times out, which take 10 s each. After the last one, the node
// does not start.
const maxProbeAttempts = 12

// findIsolation probes what this machine allows. It does so once, for all nodes in this process.
var findIsolation = sync.OnceValues(func() (*isolation, error) { return probeIsolation((*exec.Cmd).Start) })

// prober fills in an isolation by starting sandboxes. Only a failure shows that the machine lacks something. A timeout
// shows that it is busy, and must not lower the isolation for as long as the node runs.
type prober struct {
	*isolation
	start func(*exec.Cmd) error // see launch.Start
	// timedOut is the error of a probe whose attempts have all timed out. Later probes are skipped.
	timedOut error
}

// probeIsolation fails if it cannot tell what this machine allows.
func probeIsolation(start func(*exec.Cmd) error) (*isolation, error) {
	i := &isolation{level: api.IsolationProcess, sessionDir: fmt.Sprint("/run/user/", os.Getuid())}
	if i.filter, i.why = newFilter(); i.why != nil {
		i.outboundErr, i.imageErr = i.why, i.why
		return i, nil
	}
	p := &prober{isolation: i, start: start}
	p.findLevel()
	if i.outboundErr == nil {
		i.outboundErr = p.probeOutbound()
	}
	if i.imageErr == nil {
		i.imageErr = p.probeImage()
	}
	if p.timedOut != nil {
		return nil, fmt.Errorf("%w: the isolation probe timed out %d times, so the machine is overloaded or a file "+
			"system hangs: %w", api.ErrUnavailable, maxProbeAttempts, p.timedOut)
	}
	return i, nil
}

// findLevel probes the levels, the strongest first.
func (p *prober) findLevel() {
	if os.Getuid() == 0 {
		p.why = p.probe(firstUser, &prepare.Network{})
		if p.why == nil {
			p.level = api.IsolationUsers
			return
		}
	}
	err := p.probe(0, &prepare.Network{})
	if err == nil {
		p.level = api.IsolationNamespaces
		return
	}
	p.why, p.outboundErr, p.imageErr = err, err, err
	err = p.probe(0, nil)
	if err == nil {
		p.level = api.IsolationLandlock
	}
}

// probeOutbound probes a private network with outbound access.
func (p *prober) probeOutbound() error {
	n, err := netns.New(apiPort, nil).Spec(true)
	if err != nil {
		return err
	}
	return p.probe(p.newUser(), n)
}

// probeImage probes with an image of one layer, which is empty so that nothing collides with the mounts.
func (p *prober) probeImage() error {
	layer, err := os.MkdirTemp("", "rubato-probe-")
	if err != nil {
		return err
	}
	defer func() { _ = os.Remove(layer) }()
	return p.probe(p.imageUser(), &prepare.Network{}, func(s *prepare.Spec) {
		s.ImageDir, s.Image = filepath.Dir(layer), []string{filepath.Base(layer)}
	})
}

// probe checks that a sandbox works: with namespaces and the network n, or without both. It retries after a timeout.
func (p *prober) probe(user int, n *prepare.Network, change ...func(*prepare.Spec)) (err error) {
	if p.timedOut != nil {
		return p.timedOut
	}
	for range maxProbeAttempts {
		err = p.attempt(user, n, change...)
		if !errors.Is(err, launch.ErrTimeout) {
			return err
		}
	}
	p.timedOut = err
	return err
}

// attempt starts this binary in a sandbox, and measures the memory of its init.
func (p *prober) attempt(user int, n *prepare.Network, change ...func(*prepare.Spec)) error {
	own, err := os.Executable()
	if err != nil {
		return err
	}
	s := &prepare.Spec{Path: own, Dir: "/", Args: launch.ProbeArgs(), User: user, Filter: p.filter, Network: n}
	s.Mounts = append(append(deviceMounts(), systemMounts(nil)...), prepare.Mount{From: own, To: "/probe"})
	if n != nil {
		if s.Root, err = os.MkdirTemp("", "rubato-probe-"); err != nil {
			return err
		}
		defer func() { _ = os.Remove(s.Root) }() // it is empty: what was mounted there was seen only by the sandbox
		s.Path = "/probe"
	}
	for _, c := range change {
		c(s)
	}
	cmd := &exec.Cmd{SysProcAttr: &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}}
	input, hold, err := os.Pipe()
	if err != nil {
		return err
	}
	cmd.Stdin = input
	inside, initProc, err := launch.Start(cmd, s, p.start)
	if initProc != nil {
		v, _ := cgroup.Values(procFile(cmd.Process.Pid, "status"), "RssAnon:") // 0 if the program has failed
		p.initBytes = max(p.initBytes, v[0])
	}
	if _, _ = input.Close(), hold.Close(); err != nil {
		return err
	}
	g := newGroup(cmd, initProc, nil, func() {})
	if <-g.exited; g.status != 0 {
		err = errors.New(g.outcome())
	}
	return errors.Join(err, inside.Close())
}
