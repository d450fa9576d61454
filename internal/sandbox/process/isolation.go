package process

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox/internal/cgroup"
	"github.com/rubato-faas/rubato/internal/sandbox/internal/launch"
	"github.com/rubato-faas/rubato/internal/sandbox/internal/netns"
	"github.com/rubato-faas/rubato/internal/sandbox/internal/prepare"
)

// isolation describes how functions can be isolated on this machine.
type isolation struct {
	level string // an api.Isolation...
	why   error  // what prevents a higher level
	// Why functions cannot have a private network with outbound access, and why images cannot run; nil if they can.
	outboundErr, imageErr error
	filter                []prepare.Instruction
	sessionDir            string // has the sockets of the user's login session, whose bus can start any program
	initBytes             int64  // the memory of a sandbox's init, which depends on how this binary was built

	last atomic.Uint32 // number of the last sandbox that got a user
}

// UIDs of sandboxes. Few systems assign such high ones.
const (
	firstUser = 0x70000000
	maxUsers  = 1 << 24
	// imageUser runs all images on nodes that run as root, and owns their files. Elsewhere, the node's user does.
	imageUser = firstUser - 1
)

// findIsolation probes what this machine allows. It does so once, for all nodes in this process.
var findIsolation = sync.OnceValue(func() *isolation {
	i := &isolation{level: api.IsolationProcess, sessionDir: fmt.Sprint("/run/user/", os.Getuid())}
	if i.filter, i.why = newFilter(); i.why != nil {
		i.outboundErr, i.imageErr = i.why, i.why
		return i
	}
	if os.Getuid() == 0 {
		if i.why = i.probe(firstUser, &prepare.Network{}); i.why == nil {
			i.level = api.IsolationUsers
		}
	}
	if i.level == api.IsolationProcess {
		if err := i.probe(0, &prepare.Network{}); err == nil {
			i.level = api.IsolationNamespaces
		} else if i.why, i.outboundErr, i.imageErr = err, err, err; i.probe(0, nil) == nil {
			i.level = api.IsolationLandlock
		}
	}
	if i.outboundErr == nil {
		var n *prepare.Network
		if n, i.outboundErr = netns.New(apiPort, nil).Spec(true); i.outboundErr == nil {
			i.outboundErr = i.probe(i.newUser(), n)
		}
	}
	if i.imageErr == nil {
		i.imageErr = i.probeImage()
	}
	return i
})

// probeImage probes with an image of one layer, which is empty so that nothing collides with the mounts.
func (i *isolation) probeImage() error {
	layer, err := os.MkdirTemp("", "rubato-probe-")
	if err != nil {
		return err
	}
	defer func() { _ = os.Remove(layer) }()
	return i.probe(i.imageUser(), &prepare.Network{}, func(s *prepare.Spec) {
		s.ImageDir, s.Image = filepath.Dir(layer), []string{filepath.Base(layer)}
	})
}

// probe starts this binary in a sandbox: with namespaces and the network n, or without both. It measures init's memory.
func (i *isolation) probe(user int, n *prepare.Network, change ...func(*prepare.Spec)) error {
	own, err := os.Executable()
	if err != nil {
		return err
	}
	s := &prepare.Spec{Path: own, Dir: "/", Args: launch.ProbeArgs(), User: user, Filter: i.filter, Network: n}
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
	inside, initProc, err := launch.Start(cmd, s, (*exec.Cmd).Start)
	if initProc != nil {
		v, _ := cgroup.Values(procFile(cmd.Process.Pid, "status"), "RssAnon:") // 0 if the program has failed
		i.initBytes = max(i.initBytes, v[0])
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

// isolates reports whether fn gets its own namespaces here.
func (i *isolation) isolates(fn *api.Function) bool {
	required := fn.Package == api.PackageImage || fn.Network == api.NetworkNone || fn.Network == api.NetworkOutbound
	return (wantsIsolation(fn) || required) &&
		(i.level == api.IsolationNamespaces || i.level == api.IsolationUsers)
}

// network returns what fn may reach here: one of api.Network...
func (i *isolation) network(fn *api.Function) string {
	switch {
	case !i.isolates(fn):
		return api.NetworkHost
	case fn.Network == "" && i.outboundErr == nil:
		return api.NetworkOutbound
	}
	return cmp.Or(fn.Network, api.NetworkHost)
}

// restricts reports whether fn is confined to its files by Landlock here, without namespaces.
func (i *isolation) restricts(fn *api.Function) bool {
	return wantsIsolation(fn) && i.level == api.IsolationLandlock
}

func wantsIsolation(fn *api.Function) bool {
	return fn.Isolation != api.IsolationProcess && (fn.Isolated || fn.Isolation != "")
}

// newUser returns the UID that a sandbox runs as, or 0 for the node's own.
func (i *isolation) newUser() int {
	if i.level != api.IsolationUsers {
		return 0
	}
	return firstUser + int(i.last.Add(1)%maxUsers)
}

// imageUser returns the user for images, or 0 for the node's own.
func (i *isolation) imageUser() int {
	if i.level != api.IsolationUsers {
		return 0
	}
	return imageUser
}

// allows fails if fn requires more isolation than the node has. Placement respects that, so it happens only during a
// change.
func (i *isolation) allows(fn *api.Function) error {
	caps := i.capabilities()
	for _, need := range fn.Requires().Runs {
		if (slices.Contains(levels, need) || need == api.NetworkOutbound) && !slices.Contains(caps, need) {
			return fmt.Errorf("%w: this node has no isolation %s", api.ErrUnavailable, need)
		}
	}
	return nil
}

// levels are the isolation levels that a function can require, weakest first.
var levels = []string{api.IsolationLandlock, api.IsolationNamespaces, api.IsolationUsers}

// capabilities returns the level, those below it, and api.NetworkOutbound and api.RunsImage if they work here.
func (i *isolation) capabilities() []string {
	caps := slices.Clone(levels[:slices.Index(levels, i.level)+1])
	if i.outboundErr == nil {
		caps = append(caps, api.NetworkOutbound)
	}
	if i.imageErr == nil {
		caps = append(caps, api.RunsImage)
	}
	return caps
}
