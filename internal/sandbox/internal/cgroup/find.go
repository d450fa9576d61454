package cgroup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
)

// find determines the location only once, since it can move this process into another cgroup.
var find = sync.OnceValues(func() (location, error) {
	dirs, err := ownDirs()
	if err != nil {
		return location{}, err
	}
	if dirs["memory"] != "" {
		return locateV1(dirs)
	}
	return unified(dirs[""], "memory")
})

// ownDirs returns controllerDirs for this process, as they were before it moved into selfGroup. It has "memory" if the
// memory controller is in v1, and otherwise "".
func ownDirs() (map[string]string, error) {
	groups, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return nil, err
	}
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return nil, err
	}
	dirs := controllerDirs(string(groups), string(mounts))
	if dirs["memory"] == "" && dirs[""] == "" {
		return nil, errors.New("no cgroup file system is mounted")
	}
	if filepath.Base(dirs[""]) == selfGroup {
		dirs[""] = filepath.Dir(dirs[""])
	}
	return dirs, nil
}

// controllerDirs returns the directories of this process's cgroups by controller. "" is for v2. groups is the content
// of /proc/self/cgroup, with lines "4:memory:/path", and mounts that of /proc/self/mountinfo.
func controllerDirs(groups, mounts string) map[string]string {
	dirs := map[string]string{}
	for line := range strings.Lines(groups) {
		f := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(f) != 3 {
			continue
		}
		for controller := range strings.SplitSeq(f[1], ",") {
			if dir := groupDir(mounts, controller, f[2]); dir != "" {
				dirs[controller] = dir
			}
		}
	}
	return dirs
}

// groupDir returns the directory of the group path in the file system for the controller, or "" if there is none. A
// line of mounts is "35 31 0:32 ROOT MOUNTPOINT rw,relatime - cgroup SOURCE rw,memory", with more fields before "-".
func groupDir(mounts, controller, path string) string {
	if strings.HasPrefix(path, "/../") { // outside this process's cgroup namespace
		return ""
	}
	for line := range strings.Lines(mounts) {
		before, after, _ := strings.Cut(strings.TrimSpace(line), " - ")
		b, a := strings.Fields(before), strings.Fields(after)
		if len(b) < 5 || len(a) < 3 {
			continue
		}
		if controller == "" && a[0] != "cgroup2" ||
			controller != "" && (a[0] != "cgroup" || !slices.Contains(strings.Split(a[2], ","), controller)) {
			continue
		}
		// A container can see only a part of the file system, which begins at ROOT.
		rel, err := filepath.Rel(b[3], path)
		if err != nil || rel == ".." || strings.HasPrefix(rel, "../") {
			continue
		}
		return filepath.Join(b[4], rel)
	}
	return ""
}

// locateV1 returns the location for cgroup v1, where each controller can have its own file system. Write access is
// enough there: this process stays in its cgroup, and changes none of that cgroup's settings.
func locateV1(dirs map[string]string) (loc location, err error) {
	if loc.memory, err = writableV1(dirs, "memory"); err != nil {
		return location{}, err
	}
	loc.pids, loc.pidsErr = writableV1(dirs, "pids")
	loc.cpu, loc.cpuErr = writableV1(dirs, "cpu")
	loc.cpuacct, _ = writableV1(dirs, "cpuacct") // without it, CPU time is not measured
	return loc, nil
}

// writableV1 returns the directory for a controller, if this process can create a group there and a thread can return
// from that group.
func writableV1(dirs map[string]string, controller string) (string, error) {
	dir := dirs[controller]
	if dir == "" {
		return "", fmt.Errorf("the %s controller is not mounted", controller)
	}
	if err := checkAccess(dir, "tasks"); err != nil {
		return "", err
	}
	probe, err := os.MkdirTemp(dir, "rubato-probe-") // a security module can still deny it
	if err == nil {
		err = os.Remove(probe)
	}
	if err != nil {
		return "", fmt.Errorf("cannot create a cgroup: %w", err)
	}
	return dir, nil
}
