package cgroup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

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
	if err != nil {
		return err
	}
	if ours := ownProcesses(); slices.ContainsFunc(pids, func(pid int) bool { return !slices.Contains(ours, pid) }) {
		return fmt.Errorf("%s has other programs, too", dir)
	}
	return checkDelegated(dir)
}

// systemctlTimeout limits the query of checkDelegated. Without a reply, write access decides.
const systemctlTimeout = 5 * time.Second

// checkDelegated fails if dir is the cgroup of a systemd unit without Delegate=. Write access does not tell: root has
// it everywhere, and a user in all units of the user's manager. But systemd resets the controllers of such a unit, and
// by default stops it when the kernel kills one of its processes for memory.
//
// Only the system manager marks delegated cgroups, and before systemd 251 only root can read the mark. So without one,
// the manager is asked. Where there is none, as in a container, nobody else manages the cgroup.
func checkDelegated(dir string) error {
	unit := filepath.Base(dir)
	if ext := filepath.Ext(unit); ext != ".service" && ext != ".scope" {
		return nil
	}
	for _, mark := range []string{"user.delegate", "trusted.delegate"} {
		if _, err := unix.Getxattr(dir, mark, nil); err == nil {
			return nil
		}
	}
	manager := "--system"
	if strings.Contains(filepath.Dir(dir), "/user@") {
		manager = "--user"
	}
	ctx, cancel := context.WithTimeout(context.Background(), systemctlTimeout)
	defer cancel()
	out, _ := exec.CommandContext(ctx, "systemctl", manager, "show", "--property=Delegate,LoadState", "--", unit).Output()
	lines := strings.Fields(string(out))
	if slices.Contains(lines, "LoadState=loaded") && slices.Contains(lines, "Delegate=no") {
		return fmt.Errorf("systemd has not delegated the cgroup of %s: it lacks Delegate=yes", unit)
	}
	return nil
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
