package scope

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

const session = "/user.slice/user-1000.slice/session-1.scope"

// machine returns the root of a file system with systemd, in which the process is in group. The busctl in PATH writes
// its arguments to the file args there, and then runs script in that directory.
func machine(t *testing.T, group, script string) string {
	t.Helper()
	root := t.TempDir()
	for name, text := range map[string]string{
		"run/systemd/system/unit": "", "sys/fs/cgroup/cgroup.controllers": "", "proc/self/cgroup": "0::" + group + "\n",
		"sys/fs/cgroup" + group + "/cpu.max": "max 100000\n",
		"bin/busctl":                         "#!/bin/sh\ncd \"${0%/bin/busctl}\"\necho \"$@\" >args\n" + script,
	} {
		file := filepath.Join(root, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, []byte(text), 0o700)); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("PATH", filepath.Join(root, "bin")+":"+os.Getenv("PATH"))
	return root
}

func TestEnter(t *testing.T) {
	for uid, manager := range map[int]string{0: "--system", 1000: "--user"} {
		// The process moves after the reply.
		root := machine(t, session, "echo 0::/app.slice/rubato-42.scope >moved; mv moved proc/self/cgroup >&- 2>&- &")
		p := process{os.DirFS(root), 42, uid}
		release, err := p.enter(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if got := p.cgroup(); got != "/app.slice/rubato-42.scope" {
			t.Errorf("returned while in %s", got)
		}
		release()
		args, _ := os.ReadFile(filepath.Join(root, "args"))
		for _, want := range []string{manager + " call", "rubato-42.scope fail", "PIDs au 1 42", "Delegate b true"} {
			if !strings.Contains(string(args), want) {
				t.Errorf("no %q in %s", want, args)
			}
		}
	}
}

func TestEnterFails(t *testing.T) {
	for _, c := range []struct {
		script, want string
		timeout      time.Duration
	}{
		{"echo No medium found >&2; exit 1", "busctl: No medium found", time.Minute},
		{"exec sleep 600", "did not reply: context deadline exceeded", 50 * time.Millisecond},
		{"exit 0", "context deadline exceeded", 50 * time.Millisecond}, // the job fails
	} {
		root := machine(t, session, c.script)
		ctx, cancel := context.WithTimeout(t.Context(), c.timeout)
		_, err := process{os.DirFS(root), 42, 1000}.enter(ctx)
		if cancel(); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", c.script, err, c.want)
		}
	}
}

func TestStaysWhereItIs(t *testing.T) {
	for _, c := range []struct{ group, remove, limit, want string }{
		{group: "/system.slice/ci.service", want: "is not a scope"},
		{group: "/", want: "is not a scope"},
		{group: "/system.slice/docker-1.scope", remove: "run/systemd", want: "systemd does not run here"},
		{group: session, remove: "sys/fs/cgroup/cgroup.controllers", want: "does not use cgroup v2"},
		{group: "/app.slice/run-1.scope", limit: "memory.max", want: "has a limit in memory.max"},
	} {
		root := machine(t, c.group, "exit 1")
		var err error
		if c.remove != "" {
			err = os.RemoveAll(filepath.Join(root, c.remove))
		} else if c.limit != "" {
			err = os.WriteFile(filepath.Join(root, "sys/fs/cgroup", c.group, c.limit), []byte("1048576\n"), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
		_, err = process{os.DirFS(root), 42, 1000}.enter(t.Context())
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
