package cgroup

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"syscall"
)

// startV1 moves a thread into the group, starts the command, and moves the thread back, so the child is in the group
// from the start. Other threads stay where they are.
//
// It never moves the main thread. The kernel charges the memory of all threads to the main thread's cgroup, so whatever
// this process allocated meanwhile would count against the group's limit until it is freed.
func (g *Group) startV1(cmd *exec.Cmd) error {
	runtime.LockOSThread()
	if syscall.Gettid() == os.Getpid() {
		defer runtime.UnlockOSThread() // until then, no other goroutine runs on this thread
		done := make(chan error)
		go func() { done <- g.startV1(cmd) }()
		return <-done
	}
	dirs := g.parent.location.dirs()
	var err error
	moved := 0
	for _, dir := range dirs {
		if err = enter(g.in(dir)); err != nil {
			break
		}
		moved++
	}
	if err == nil {
		err = cmd.Start()
	}
	for _, dir := range dirs[:moved] {
		if back := enter(dir); back != nil {
			if err == nil {
				_ = cmd.Process.Kill()
				_ = cmd.Wait() // killed
			}
			// The thread stays locked, so that Go terminates it with this goroutine.
			return fmt.Errorf("a thread cannot leave its cgroup: %w", errors.Join(back, err))
		}
	}
	runtime.UnlockOSThread()
	return err
}

// enter moves the calling thread into the group in dir. "0" is the thread itself, which the kernel moves without
// waiting for other threads.
func enter(dir string) error { return os.WriteFile(filepath.Join(dir, "tasks"), []byte("0"), 0) }
