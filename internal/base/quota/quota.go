// Package quota makes slow machines for benchmarks: it runs the nodes of a testbed in cgroups with CPU quotas. That
// needs root. A Cgroups value is immutable, and can be passed to another process as JSON.
package quota

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/prometheus/procfs"
)

// Cgroups is the testbed's cgroup. It has a child for each node, and Unlimited for all other processes.
type Cgroups struct {
	Unified bool
	Dirs    map[string]string // by controller; several can share a directory
}

const (
	// Unlimited names the child without a quota.
	Unlimited = "hub"
	// quotaPeriodUs is short, so that a quota resembles a slower core more than a series of pauses.
	quotaPeriodUs = 20_000
	// cpuWeight is for how many processes the testbed counts on a busy host. By default, a whole cgroup counts as one.
	cpuWeight = 16
	// removeTimeout limits the wait for killed processes to leave a cgroup.
	removeTimeout, removeInterval = 10 * time.Second, 25 * time.Millisecond
	// unifiedControllers are those that a node needs for its sandboxes.
	unifiedControllers = "+cpu +memory +pids"
)

// Node names the child with the quota at index i.
func Node(i int) string { return fmt.Sprint("n", i) }

// Locate returns the cgroup with this name. It creates nothing.
func Locate(name string) (Cgroups, error) {
	self, err := procfs.Self()
	if err != nil {
		return Cgroups{}, err
	}
	own, ownErr := self.Cgroups()
	mounts, err := self.MountInfo()
	if err := errors.Join(ownErr, err); err != nil {
		return Cgroups{}, err
	}
	return locateCgroups(name, own, mounts)
}

// locateCgroups places the cgroup below this process's in v1. In v2, where a cgroup with processes cannot pass on
// controllers, it goes below the root.
func locateCgroups(name string, own []procfs.Cgroup, mounts []*procfs.MountInfo) (Cgroups, error) {
	needed, dirs := []string{"cpu", "cpuacct", "memory", "pids"}, map[string]string{}
	for _, m := range mounts {
		for _, g := range own {
			rel, err := filepath.Rel(m.Root, g.Path)
			if m.FSType != "cgroup" || err != nil || !filepath.IsLocal(rel) {
				continue
			}
			for _, c := range g.Controllers {
				if _, mounted := m.SuperOptions[c]; mounted && slices.Contains(needed, c) {
					dirs[c] = filepath.Join(m.MountPoint, rel, name)
				}
			}
		}
	}
	if len(dirs) == len(needed) {
		return Cgroups{Dirs: dirs}, nil
	}
	i := slices.IndexFunc(mounts, func(m *procfs.MountInfo) bool { return m.FSType == "cgroup2" })
	if i < 0 || len(dirs) > 0 {
		return Cgroups{}, fmt.Errorf("cgroup v2, or v1 with the controllers %s", strings.Join(needed, ", "))
	}
	file := filepath.Join(mounts[i].MountPoint, "cgroup.subtree_control")
	enabled, err := os.ReadFile(file)
	for c := range strings.FieldsSeq(unifiedControllers) {
		if err != nil || !slices.Contains(strings.Fields(string(enabled)), c[1:]) {
			return Cgroups{}, fmt.Errorf("the cgroup controller %s (echo %s >%s)", c[1:], unifiedControllers, file)
		}
	}
	return Cgroups{Unified: true, Dirs: map[string]string{"cpu": filepath.Join(mounts[i].MountPoint, name)}}, nil
}

// Roots returns the directories of the cgroup.
func (c Cgroups) Roots() []string { return slices.Compact(slices.Sorted(maps.Values(c.Dirs))) }

// Create makes the cgroups for nodes with these quotas, in cores.
func (c Cgroups) Create(quotas []float64) (err error) {
	mkdir := func(group string) {
		for _, root := range c.Roots() {
			if err == nil {
				err = os.MkdirAll(filepath.Join(root, group), 0o755)
			}
		}
	}
	set := func(group, file string, values ...any) {
		if err == nil {
			err = os.WriteFile(filepath.Join(c.Dirs["cpu"], group, file), fmt.Append(nil, values...), 0o600)
		}
	}
	mkdir(Unlimited)
	if c.Unified {
		set("", "cgroup.subtree_control", unifiedControllers)
		set("", "cpu.weight", 100*cpuWeight)
	} else {
		set("", "cpu.shares", 1024*cpuWeight)
	}
	for i, cores := range quotas {
		mkdir(Node(i))
		if !c.Unified {
			set(Node(i), "cpu.cfs_period_us", quotaPeriodUs)
		}
		if err == nil {
			err = c.SetQuota(i, cores)
		}
	}
	return err
}

// SetQuota changes the quota of a node.
func (c Cgroups) SetQuota(node int, cores float64) error {
	file, value := "cpu.cfs_quota_us", fmt.Append(nil, int(cores*quotaPeriodUs))
	if c.Unified {
		file = "cpu.max"
		value = fmt.Append(value, " ", quotaPeriodUs)
	}
	return os.WriteFile(filepath.Join(c.Dirs["cpu"], Node(node), file), value, 0o600)
}

// Inside returns a command line that joins a child cgroup and then becomes the command.
func (c Cgroups) Inside(group string, command ...string) []string {
	const script = `until [ "$1" = -- ]; do echo 0 >"$1" || exit; shift; done; shift; exec "$@"`
	line := []string{"/bin/sh", "-c", script, "sh"}
	for _, root := range c.Roots() {
		line = append(line, filepath.Join(root, group, "cgroup.procs"))
	}
	return slices.Concat(line, []string{"--"}, command)
}

// CPUSeconds returns the CPU time of a child cgroup, or of the whole testbed if group is empty.
func (c Cgroups) CPUSeconds(group string) (float64, error) {
	file, perSecond := filepath.Join(c.Dirs["cpuacct"], group, "cpuacct.usage"), 1e9
	if c.Unified {
		file, perSecond = filepath.Join(c.Dirs["cpu"], group, "cpu.stat"), 1e6
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return 0, err
	}
	first, _, _ := strings.Cut(string(text), "\n")
	used, err := strconv.ParseFloat(strings.TrimPrefix(first, "usage_usec "), 64)
	return used / perSecond, err
}

// Remove deletes the cgroups if they exist, with those that the nodes have created in them.
func (c Cgroups) Remove(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), removeTimeout)
	defer cancel()
	for _, root := range c.Roots() {
		err = errors.Join(err, removeCgroup(ctx, root))
	}
	return err
}

func removeCgroup(ctx context.Context, dir string) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		if e.IsDir() && err == nil {
			err = removeCgroup(ctx, filepath.Join(dir, e.Name()))
		}
	}
	if err != nil {
		return err
	}
	for {
		err := os.Remove(dir)
		if !errors.Is(err, syscall.EBUSY) {
			return err
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(removeInterval):
		}
	}
}
