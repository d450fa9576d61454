package health

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"syscall"
	"testing"
	"testing/fstest"
)

type sandboxes struct {
	isolation               string
	unprotected, unenforced error
}

func (s sandboxes) Isolation() string  { return s.isolation }
func (s sandboxes) Unprotected() error { return s.unprotected }
func (s sandboxes) Unenforced() error  { return s.unenforced }

func TestSandboxRemarks(t *testing.T) {
	failed := func(op string, errno syscall.Errno) error {
		return fmt.Errorf("not isolated: %w", &fs.PathError{Op: op, Err: errno})
	}
	const apparmor = "kernel/apparmor_restrict_unprivileged_userns=1"
	const guide = `See "Functions are not isolated"`
	polled := errors.New("only polled")
	for _, c := range []struct {
		node   sandboxes
		sysctl string
		uid    int
		fix    string // its beginning; empty for no remark
	}{
		{sandboxes{"namespaces,cgroup", nil, nil}, apparmor, 1, ""},
		{sandboxes{"landlock", failed("network", syscall.EPERM), nil}, apparmor, 1, "AppArmor restricts"},
		{sandboxes{"process,cgroup", failed("fork/exec", syscall.EACCES), nil}, apparmor, 1, "AppArmor restricts"},
		{sandboxes{"landlock", failed("fork/exec", syscall.EPERM), nil}, apparmor, 1, guide}, // in a container
		{sandboxes{"namespaces", failed("network", syscall.EPERM), nil}, apparmor, 1, guide},
		{sandboxes{"landlock", failed("mount", syscall.EPERM), nil}, "other=1", 1, guide},
		{
			sandboxes{"landlock", failed("fork/exec", syscall.ENOSPC), nil}, "user/max_user_namespaces=0", 1,
			"User namespaces are disabled: raise",
		},
		{
			sandboxes{"landlock", failed("fork/exec", syscall.EPERM), nil}, "kernel/unprivileged_userns_clone=0", 1,
			"User namespaces are disabled: set",
		},
		{sandboxes{"namespaces", nil, polled}, apparmor, 1, `Run it in a delegated cgroup, as with "systemd-run --user`},
		{sandboxes{"users", nil, polled}, apparmor, 0, `Run it in a delegated cgroup, as with "systemd-run --scope`},
		{sandboxes{"users,cgroup", nil, errors.New("no CPU shares")}, apparmor, 0, `See "Limits are not enforced"`},
	} {
		name, value, _ := strings.Cut(c.sysctl, "=")
		root := fstest.MapFS{"proc/sys/" + name: {Data: []byte(value + "\n")}, "run/systemd/system": {}}
		got := sandboxRemarks(c.node, root, c.uid)
		if c.fix == "" && len(got) == 0 {
			continue
		}
		if c.fix == "" || len(got) != 1 || !strings.HasPrefix(got[0].Fix, c.fix) ||
			got[0].Advice != (c.node.unenforced != nil) {
			t.Errorf("%v with %s: got %+v, want %q", c.node, c.sysctl, got, c.fix)
		}
	}
	got := sandboxRemarks(sandboxes{"landlock", nil, polled}, fstest.MapFS{}, 1)
	if strings.Contains(got[0].Fix, "systemd") {
		t.Errorf("without systemd: got %+v", got)
	}
}
