// Package scope moves this process into a transient systemd scope with a delegated cgroup, as
// "systemd-run --scope -p Delegate=yes" would start it. The process keeps its ID, terminal and environment, and systemd
// removes the scope when it is empty. Daemons that run functions call it when they are started by hand.
package scope

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"os/exec"
	"path"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// timeout limits the wait for systemd, which normally takes some milliseconds.
const timeout = 5 * time.Second

// Enter moves this process into the scope rubato-PID.scope: of the user's service manager, or the system's for root.
// Child processes that already run stay where they are. Call release before exiting.
func Enter(ctx context.Context) (release func(), err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return process{os.DirFS("/"), os.Getpid(), os.Geteuid()}.enter(ctx)
}

// process is this process, and root the file system that it sees.
type process struct {
	root     fs.FS
	pid, uid int
}

func (p process) enter(ctx context.Context) (release func(), err error) {
	group := p.cgroup()
	if err := p.mayLeave(group); err != nil {
		return nil, err
	}
	release = func() {}
	if p.uid != 0 && strings.HasPrefix(path.Base(group), "session-") {
		if release, err = holdSession(); err != nil {
			return nil, err
		}
	}
	unit := fmt.Sprintf("rubato-%d.scope", p.pid)
	if err = p.start(ctx, unit); err == nil {
		err = p.await(ctx, unit)
	}
	if err != nil {
		release()
		return nil, fmt.Errorf("start %s: %w", unit, err)
	}
	return release, nil
}

// cgroup returns the path of the process's cgroup v2, or "".
func (p process) cgroup() string {
	text, _ := fs.ReadFile(p.root, "proc/self/cgroup") // empty without cgroups
	for line := range strings.Lines(string(text)) {
		if group, ok := strings.CutPrefix(line, "0::"); ok {
			return strings.TrimSpace(group)
		}
	}
	return ""
}

// mayLeave allows only the scopes of login sessions, terminals and the like. A process that leaves a service would
// escape its supervision, and one that leaves a scope with limits would escape those.
func (p process) mayLeave(group string) error {
	if _, err := fs.Stat(p.root, "run/systemd/system"); err != nil {
		return errors.New("systemd does not run here")
	}
	if _, err := fs.Stat(p.root, "sys/fs/cgroup/cgroup.controllers"); err != nil {
		return errors.New("this machine does not use cgroup v2")
	}
	if path.Ext(group) != ".scope" {
		return fmt.Errorf("%s is not a scope", group)
	}
	for _, file := range []string{"memory.max", "memory.high", "cpu.max"} {
		limit, err := fs.ReadFile(p.root, path.Join("sys/fs/cgroup", group, file))
		if err == nil && !bytes.HasPrefix(limit, []byte("max")) {
			return fmt.Errorf("%s has a limit in %s", group, file)
		}
	}
	return nil
}

// holdSession leaves a process in the login session until release is called or this process dies. Otherwise a logout
// would empty the session, and systemd would stop the user's service manager with all its scopes, despite nohup.
func holdSession() (release func(), err error) {
	cat := exec.Command("cat")
	cat.Dir, cat.SysProcAttr = "/", &syscall.SysProcAttr{Setsid: true} // out of reach of the terminal's signals
	input, err := cat.StdinPipe()
	if err == nil {
		err = cat.Start()
	}
	if err != nil {
		return nil, fmt.Errorf("keep the login session open: %w", err)
	}
	return func() {
		_ = input.Close() // cat exits at EOF
		_ = cat.Wait()
	}, nil
}

// start requests the scope. systemd-run cannot do that for a running process, and after an exec there would be no way
// back if it failed.
//
// Delegate also implies OOMPolicy=continue, so an OOM kill of a function does not stop the scope. Before version 253,
// systemd rejects that property for scopes, and never stops them. TasksMax is that of a login session.
func (p process) start(ctx context.Context, unit string) error {
	manager := "--user"
	if p.uid == 0 {
		manager = "--system"
	}
	cmd := exec.CommandContext(ctx, "busctl", manager, "call", "--quiet",
		"org.freedesktop.systemd1", "/org/freedesktop/systemd1", "org.freedesktop.systemd1.Manager",
		"StartTransientUnit", "ssa(sv)a(sa(sv))", unit, "fail",
		"5", // properties
		"Description", "s", "Rubato",
		"PIDs", "au", "1", strconv.Itoa(p.pid),
		"Delegate", "b", "true",
		"TasksMax", "t", strconv.FormatUint(math.MaxUint64, 10),
		"CollectMode", "s", "inactive-or-failed",
		"0", // auxiliary units
	)
	out, err := cmd.CombinedOutput()
	switch {
	case err != nil && ctx.Err() != nil:
		return fmt.Errorf("systemd did not reply: %w", ctx.Err())
	case err != nil && len(out) > 0:
		return fmt.Errorf("busctl: %s", bytes.TrimSpace(out))
	}
	return err
}

// await waits until the process is in the unit. systemd replies when it has only queued the job.
func (p process) await(ctx context.Context, unit string) error {
	for path.Base(p.cgroup()) != unit {
		select {
		case <-time.After(5 * time.Millisecond):
		case <-ctx.Done():
			return fmt.Errorf("systemd did not move the process: %w", ctx.Err())
		}
	}
	return nil
}
