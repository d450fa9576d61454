package process

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox/internal/launch"
	"github.com/rubato-faas/rubato/internal/sandbox/internal/prepare"
	"github.com/rubato-faas/rubato/internal/sandbox/internal/stage"
)

const (
	// gvisorBytes is what gVisor may use in each sandbox, beyond the function's memory limit.
	gvisorBytes = 32 << 20
	// gvisorProbeTimeout limits the first start of runsc, which takes under a second on an idle machine. After it, the
	// node does not start.
	gvisorProbeTimeout = time.Minute
)

// gvisor runs all functions of a node in gVisor: see prepare.GVisor. It is nil on other nodes.
type gvisor struct {
	runsc string // absolute
	init  *launch.GuestInit
}

// openGVisor checks that sandboxes can run in gVisor, if the node is to use it.
func (r *Runtime) openGVisor() error {
	dir := filepath.Join(r.cfg.Dir, "gvisor")
	if err := os.RemoveAll(dir); err != nil || r.cfg.GVisor == "" {
		return err
	}
	runsc, err := exec.LookPath(r.cfg.GVisor)
	if err == nil {
		runsc, err = filepath.Abs(runsc)
	}
	switch {
	case err != nil:
		return fmt.Errorf(`install runsc (on Debian: apt install runsc) or set its path; gvisor: "" turns it off: %w`, err)
	case r.groups == nil:
		return fmt.Errorf("it needs cgroups, since polling does not see the memory in gVisor: %w",
			cmp.Or(CheckCgroup(), errors.New("the node has none")))
	case r.isolation.level != api.IsolationNamespaces && r.isolation.level != api.IsolationUsers:
		return fmt.Errorf("it needs namespaces: %w", r.isolation.why)
	}
	r.gvisor = &gvisor{runsc: runsc}
	if r.gvisor.init, err = launch.InstallGuestInit(dir); err != nil {
		return err
	}
	return r.probeGVisor()
}

// probeGVisor runs this binary in gVisor.
func (r *Runtime) probeGVisor() error {
	dir := filepath.Join(r.runDir(), "probe")
	defer func() { _ = stage.Remove(dir) }() // otherwise the next New does
	s := &prepare.Spec{
		Root: filepath.Join(dir, "root"), Path: prepare.GuestInit, Args: launch.ProbeArgs(), Dir: "/",
		User: r.isolation.newUser(), Mounts: systemMounts(nil), Network: &prepare.Network{},
	}
	s.GVisor = r.gvisor.spec(s)
	if err := os.MkdirAll(s.Root, 0o755); err != nil {
		return err
	}
	out, w, err := newOutput(nil)
	if err != nil {
		return err
	}
	defer func() { _ = out.close() }() // only read
	cmd := &exec.Cmd{Env: []string{}, Stdout: w, Stderr: w, SysProcAttr: &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}}
	inside, initProc, err := launch.Start(cmd, s, (*exec.Cmd).Start)
	if _ = w.Close(); err != nil {
		return err
	}
	g := newGroup(cmd, initProc, out.done, func() {})
	defer time.AfterFunc(gvisorProbeTimeout, func() { g.signal(syscall.SIGKILL) }).Stop()
	if <-g.exited; g.status != 0 {
		err = fmt.Errorf("%s did not run a test program%s", r.gvisor.runsc, out.excerpt())
	}
	return errors.Join(err, inside.Close())
}

// memory is what gVisor adds to the limit of each sandbox, in bytes.
func (g *gvisor) memory() int64 {
	if g == nil {
		return 0
	}
	return gvisorBytes
}

// spec returns how to run s in gVisor. It looks for runsc's files at each start, since an upgrade replaces them.
func (g *gvisor) spec(s *prepare.Spec) *prepare.GVisor {
	v := &prepare.GVisor{
		ID: strings.ToLower(rand.Text()), InitDir: g.init.Dir, Init: g.init.Command(len(s.Image) > 0),
		Mounts: append(deviceMounts(), prepare.Mount{From: "/sys", To: "/sys"},
			prepare.Mount{From: g.runsc, To: prepare.RunscPath}),
	}
	if file, err := filepath.EvalSymlinks(g.runsc); err == nil {
		const helpers = "gvisor-bin" // recent versions have further programs beside runsc
		dir := filepath.Join(filepath.Dir(file), helpers)
		if _, err := os.Stat(dir); err == nil {
			v.Mounts = append(v.Mounts, prepare.Mount{From: dir, To: filepath.Join(filepath.Dir(prepare.RunscPath), helpers)})
		}
	}
	return v
}

// checkGVisor fails if the sandbox cannot run in gVisor, on a node that requires it.
func (b *box) checkGVisor() error {
	switch {
	case b.rt.gvisor == nil:
		return nil
	case b.fn.Needs.Accelerator != "":
		return fmt.Errorf("%w: this node runs functions in gVisor, without accelerators", api.ErrUnavailable)
	case b.quota.group == nil:
		return fmt.Errorf("%w: gVisor needs a cgroup, and the node could not create one", api.ErrUnavailable)
	}
	return nil
}

// useGVisor makes s run in gVisor, on a node that has it.
func (b *box) useGVisor(s *prepare.Spec) {
	if b.rt.gvisor == nil {
		return
	}
	s.GVisor = b.rt.gvisor.spec(s)
	// runsc would replace /tmp by memory, unless it is among the mounts.
	changing := []string{inputsDir, cacheDir, imageCache, tmpDir}
	if b.unassigned() {
		changing = append(changing, taskDir)
	} else if b.fn.HoldMemory { // that of a pre-started interpreter is not known yet
		s.GVisor.MemoryMB = b.fn.MemoryMB
	}
	for _, m := range b.mounts {
		if slices.Contains(changing, m.To) {
			s.GVisor.Shared = append(s.GVisor.Shared, m.To)
		}
	}
}
