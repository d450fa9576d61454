// Package cgroup runs processes in Linux cgroups, which limit their combined resource usage. All groups are below one
// child of this process's cgroup, whose limits keep a reserve for this process. The package supports cgroup v2, and the
// memory, pids and cpu hierarchies of v1. sandbox/process uses it. It knows nothing about functions.
//
// Sizes are in bytes. A Parent is safe for concurrent use. A Group belongs to one sandbox; its read-only methods are
// safe for concurrent use until Close.
package cgroup

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
)

// ErrUnavailable means that this process cannot limit memory with cgroups. The error says why.
var ErrUnavailable = errors.New("cgroups are not available")

// Parent creates the groups of one user of this package.
type Parent struct {
	prefix   string // of the groups' names
	location location
	serial   atomic.Uint64
}

// location is where this process may create groups.
type location struct {
	unified bool
	// memory, pids and cpu are the directories of this process's own cgroup. If pids or cpu is empty, that resource is
	// not limited. In v2 all are the same directory.
	memory, pids, cpu string
	// cpuacct is where v1 accounts CPU time, often the same directory as cpu. It can be empty.
	cpuacct string
	// pidsErr and cpuErr say why pids or cpu is empty.
	pidsErr, cpuErr error
	// subtreeControl enables the controllers in v2, such as "+memory +pids".
	subtreeControl string
}

// Limits are what the processes of a group may use together. 0 means no limit, or the default.
type Limits struct {
	// Memory includes page cache, but the kernel frees that before an OOM kill.
	Memory int64
	// Tasks is the number of processes and threads.
	Tasks int
	// Weight is the CPU share under contention. The default is 100.
	Weight int
}

// Open finds where this process may create groups. Parents with different names do not share any.
func Open(name string) (*Parent, error) {
	loc, err := find()
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	return &Parent{prefix: "rubato-" + name + "-", location: loc}, nil
}

// Missing returns why Limits.Tasks and Limits.Weight have no effect in this process. Each is nil if it has one. Call it
// after Open.
func Missing() (tasks, weight error) {
	loc, err := find()
	return cmp.Or(err, loc.pidsErr), cmp.Or(err, loc.cpuErr)
}

// Clean destroys the groups that an earlier process left under the same name. Call it before New.
func (p *Parent) Clean() error {
	var errs []error
	for _, dir := range p.location.dirs() {
		old, err := filepath.Glob(filepath.Join(dir, sharedGroup, p.prefix+"*"))
		errs = append(errs, err)
		for _, o := range old {
			errs = append(errs, destroy(o))
		}
		removeShared(dir)
	}
	return errors.Join(errs...)
}

// dirs returns the distinct directories of the location.
func (p *location) dirs() []string {
	all := []string{p.memory}
	for _, dir := range []string{p.pids, p.cpu, p.cpuacct} {
		if dir != "" && !slices.Contains(all, dir) {
			all = append(all, dir)
		}
	}
	return all
}

// Group is a cgroup with its processes.
type Group struct {
	parent *Parent
	name   string
	peaks  peaks
	ooms   oomEvents
}

// New creates an empty group. Close it.
func (p *Parent) New(l Limits) (*Group, error) {
	// With the process ID, the name differs from that of an old group that could not be removed.
	g := &Group{parent: p, name: fmt.Sprintf("%s%d-%d", p.prefix, os.Getpid(), p.serial.Add(1))}
	err := g.create(l)
	if err != nil {
		return nil, fmt.Errorf("cgroup new: %w", errors.Join(err, g.Close()))
	}
	return g, nil
}

func (g *Group) create(l Limits) error {
	for _, dir := range g.parent.location.dirs() {
		if err := makeGroup(g.in(dir)); err != nil {
			return err
		}
	}
	return g.Limit(l)
}

// Limit sets the limits of a group that has none yet, and updates those that all groups share.
func (g *Group) Limit(l Limits) error {
	loc := &g.parent.location
	errs := []error{loc.reserve()}
	if l.Memory > 0 && loc.unified {
		errs = append(errs, set(g.memory("memory.max"), l.Memory),
			setIfExists(g.memory("memory.swap.max"), 0),  // else functions swap at their limit
			setIfExists(g.memory("memory.oom.group"), 1)) // the surviving processes could hang
	} else if l.Memory > 0 {
		errs = append(errs, set(g.memory("memory.limit_in_bytes"), l.Memory),
			setIfExists(g.memory("memory.memsw.limit_in_bytes"), l.Memory), setIfExists(g.memory("memory.swappiness"), 0))
		g.ooms.watch(g.memory(""))
	}
	if l.Tasks > 0 && loc.pids != "" {
		errs = append(errs, set(filepath.Join(g.in(loc.pids), "pids.max"), int64(l.Tasks)))
	}
	return errors.Join(append(errs, g.SetWeight(l.Weight))...)
}

// SetWeight changes Limits.Weight.
func (g *Group) SetWeight(weight int) error {
	loc := &g.parent.location
	if weight <= 0 || loc.cpu == "" {
		return nil
	}
	return loc.setWeight(g.in(loc.cpu), weight)
}

// setWeight sets the CPU share of the cgroup in dir.
func (p *location) setWeight(dir string, weight int) error {
	if p.unified {
		return set(filepath.Join(dir, "cpu.weight"), int64(weight))
	}
	return set(filepath.Join(dir, "cpu.shares"), int64(weight)*1024/100)
}

// in returns the group's directory for one of the location's.
func (g *Group) in(dir string) string { return filepath.Join(dir, sharedGroup, g.name) }

func (g *Group) memory(file string) string {
	return filepath.Join(g.in(g.parent.location.memory), file)
}

// Start starts the command in the group.
func (g *Group) Start(cmd *exec.Cmd) error {
	if g.parent.location.unified {
		return startUnified(g.memory(""), cmd)
	}
	return g.startV1(cmd)
}

// KillsAll reports whether an OOM kill takes all processes of the group.
func (g *Group) KillsAll() bool { return g.parent.location.unified }

// Close kills all processes of the group and removes it.
func (g *Group) Close() error {
	g.ooms.close()
	errs := []error{g.peaks.close()}
	for _, dir := range g.parent.location.dirs() {
		errs = append(errs, destroy(g.in(dir)))
		removeShared(dir)
	}
	return errors.Join(errs...)
}

// destroyTimeout limits how long destroy waits for killed processes. One that is blocked on disk I/O exits later; the
// next Clean removes its group.
const destroyTimeout = 2 * time.Second

// destroy kills the processes of the group in dir and removes it.
func destroy(dir string) error {
	pause := 100 * time.Microsecond
	for until := time.Now().Add(destroyTimeout); ; {
		err := os.Remove(dir)
		if err == nil || errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if !errors.Is(err, syscall.EBUSY) || time.Now().After(until) {
			return err
		}
		if err := kill(dir); err != nil {
			return err
		}
		<-time.After(pause)
		pause = min(2*pause, 20*time.Millisecond)
	}
}

// kill sends SIGKILL to the processes of the group in dir. Without cgroup.kill, it can miss one that is being forked.
func kill(dir string) error {
	err := os.WriteFile(filepath.Join(dir, "cgroup.kill"), []byte("1"), 0)
	if err == nil {
		return nil
	}
	pids, err := processes(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, pid := range pids {
		if err := syscall.Kill(pid, syscall.SIGKILL); err != nil && !errors.Is(err, syscall.ESRCH) {
			return fmt.Errorf("kill process %d: %w", pid, err)
		}
	}
	return nil
}

// processes returns the IDs of the processes of the group in dir.
func processes(dir string) ([]int, error) {
	b, err := ReadFile(filepath.Join(dir, "cgroup.procs"))
	var pids []int
	for s := range strings.FieldsSeq(string(b)) {
		// 0 is a process outside this PID namespace. kill(0) would signal our own process group.
		if pid, err := strconv.Atoi(s); err == nil && pid > 0 {
			pids = append(pids, pid)
		}
	}
	return pids, err
}

// set writes a limit.
func set(file string, value int64) error {
	return os.WriteFile(file, strconv.AppendInt(nil, value, 10), 0)
}

// setIfExists writes a limit if the kernel has it.
func setIfExists(file string, value int64) error {
	if err := set(file, value); !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrPermission) {
		return err
	}
	return nil
}
