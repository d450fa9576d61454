package cgroup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// Check returns why this process cannot limit memory with its cgroup, or nil if it can. It changes nothing. Call it
// before starting other processes, which would share the cgroup.
func Check() error {
	dirs, err := ownDirs()
	if err != nil {
		return err
	}
	if dir := dirs["memory"]; dir != "" {
		return checkAccess(dir, "tasks")
	}
	return checkUnified(dirs[""], "memory")
}

// checkUnified is Check for the cgroup v2 in dir, which must have the required controller.
func checkUnified(dir, required string) error {
	if managedBySystemd(dir) {
		return fmt.Errorf("systemd has not delegated %s", dir)
	}
	if err := checkAccess(dir, "cgroup.procs", "cgroup.subtree_control"); err != nil {
		return err
	}
	if err := checkController(dir, required); err != nil {
		return err
	}
	if _, err := os.Stat(filepath.Join(dir, "cgroup.type")); errors.Is(err, os.ErrNotExist) {
		return nil // the machine's root cgroup can have both processes and controllers
	}
	pids, err := processes(dir)
	if ours := ownProcesses(); slices.ContainsFunc(pids, func(pid int) bool { return !slices.Contains(ours, pid) }) {
		return fmt.Errorf("%s has other programs, too", dir)
	}
	return err
}

// managedBySystemd reports whether dir is the cgroup of a unit without Delegate=. Root can write there, but systemd
// disables the children's controllers when it reloads, and their limits vanish.
//
// The system manager marks the cgroups of its units with invocation_id, and delegated ones also with delegate. Before
// systemd 251, only root can read the marks. Without a mark, as in a container, write access decides.
func managedBySystemd(dir string) bool {
	has := func(mark string) bool {
		return slices.ContainsFunc([]string{"user.", "trusted."}, func(namespace string) bool {
			_, err := unix.Getxattr(dir, namespace+mark, nil)
			return err == nil
		})
	}
	return has("invocation_id") && !has("delegate")
}

// checkAccess checks that this process may write to dir and to these files in it.
func checkAccess(dir string, files ...string) error {
	for _, file := range append(files, "") {
		if err := unix.Faccessat(unix.AT_FDCWD, filepath.Join(dir, file), unix.W_OK, unix.AT_EACCESS); err != nil {
			return fmt.Errorf("cannot write to %s: %w", dir, err)
		}
	}
	return nil
}

func checkController(dir, controller string) error {
	has, err := ReadFile(filepath.Join(dir, "cgroup.controllers"))
	if err == nil && !slices.Contains(strings.Fields(string(has)), controller) {
		return fmt.Errorf("%s has no %s controller", dir, controller)
	}
	return err
}

// ownProcesses returns the ID of this process, after that of its parent if that is the same program as PID 1 (package
// pid1).
func ownProcesses() []int {
	self, _ := os.Stat("/proc/self/exe")
	if first, err := os.Stat("/proc/1/exe"); err == nil && os.Getppid() == 1 && os.SameFile(self, first) {
		return []int{1, os.Getpid()}
	}
	return []int{os.Getpid()}
}
