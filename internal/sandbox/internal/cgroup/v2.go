package cgroup

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
)

// selfGroup is the child cgroup into which this process moves itself: in v2, only a cgroup without processes can enable
// controllers for its children.
const selfGroup = "rubato-self"

// startUnified lets the kernel create the process in the group with this directory.
func startUnified(group string, cmd *exec.Cmd) error {
	dir, err := os.Open(group)
	if err != nil {
		return err
	}
	defer func() { _ = dir.Close() }()
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = &syscall.SysProcAttr{}
	}
	cmd.SysProcAttr.UseCgroupFD, cmd.SysProcAttr.CgroupFD = true, int(dir.Fd())
	return cmd.Start()
}

// unified returns the location for cgroup v2. dir is this process's cgroup, which must have the required controller.
func unified(dir, required string) (location, error) {
	if err := checkUnified(dir, required); err != nil {
		return location{}, err
	}
	if err := checkClone(dir); err != nil {
		return location{}, err
	}
	loc := location{unified: true, memory: dir, subtreeControl: "+" + required}
	if err := enable(dir, required); errors.Is(err, syscall.EBUSY) {
		if err := moveSelf(dir, required); err != nil {
			return location{}, err
		}
	} else if err != nil {
		return location{}, err
	}
	if loc.pidsErr = enable(dir, "pids"); loc.pidsErr == nil {
		loc.pids = dir
		loc.subtreeControl += " +pids"
	}
	if loc.cpuErr = enable(dir, "cpu"); loc.cpuErr == nil {
		loc.cpu = dir
		loc.subtreeControl += " +cpu"
		_ = loc.setWeight(filepath.Join(dir, selfGroup), 2*sharedWeight()) // the root cgroup has no selfGroup
	}
	return loc, nil
}

// enable enables a controller for the children of dir.
func enable(dir, controller string) error {
	if err := checkController(dir, controller); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "cgroup.subtree_control"), []byte("+"+controller), 0)
}

// moveSelf moves this process into a dedicated group below dir. If other processes are in dir, it moves back.
func moveSelf(dir, required string) error {
	leaf := filepath.Join(dir, selfGroup)
	if err := os.Mkdir(leaf, 0o755); err != nil && !errors.Is(err, os.ErrExist) {
		return err
	}
	err := moveTo(leaf)
	if err == nil {
		if err = enable(dir, required); err == nil {
			return nil
		}
		err = errors.Join(err, moveTo(dir))
	}
	return errors.Join(fmt.Errorf("%s has other programs, too: %w", dir, err), os.Remove(leaf))
}

// moveTo moves ownProcesses into a group.
func moveTo(dir string) error {
	for _, pid := range ownProcesses() {
		if err := set(filepath.Join(dir, "cgroup.procs"), int64(pid)); err != nil {
			return err
		}
	}
	return nil
}

// checkClone checks that this process can create a group in dir, and clone into it. It starts a program that does not
// exist.
func checkClone(dir string) error {
	probe, err := os.MkdirTemp(dir, "rubato-probe-")
	if err != nil {
		return fmt.Errorf("cannot create a cgroup: %w", err)
	}
	defer func() { _ = os.Remove(probe) }()
	if err := startUnified(probe, &exec.Cmd{Path: filepath.Join(probe, "none")}); !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("cannot start a process in a group: %w", err)
	}
	return nil
}
