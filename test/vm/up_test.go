//go:build compat

package vm

import (
	"errors"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/internal/testkit/vmtest"
)

// restricted is an AppArmor profile that, like Ubuntu 24.04's, grants no capabilities in a new user namespace.
const restricted = `abi <abi/4.0>,
profile restricted flags=(attach_disconnected) {
  deny capability, file, network, unix, dbus, signal, ptrace, mqueue, io_uring, userns, mount, umount, pivot_root,
}`

// TestCompatUp follows the tutorial in login sessions.
func TestCompatUp(t *testing.T) {
	vm := installed(t)
	for _, user := range []string{vmtest.User, vmtest.Root} {
		t.Run("as "+user, func(t *testing.T) {
			m := vm.session(t, user)
			stop := m.up(t, "")
			m.tutorial(t)
			m.memoryLimitHolds(t)
			m.expect(t, "probe", "start_threads", args{"count": 1100}, `^10[012]\d$`)
			m.expect(t, "probe", "read", args{"path": "/srv/probe/app.py"}, "FileNotFoundError")
			m.imageRuns(t)
			matchNot(t, "up and doctor", m.sh(t, "rubato doctor")+stop(), "not enforced")
		})
	}
	t.Run("without a user manager", func(t *testing.T) {
		m := vm.session(t, vmtest.User)
		stop := m.up(t, "env -u XDG_RUNTIME_DIR -u DBUS_SESSION_BUS_ADDRESS")
		m.tutorial(t)
		m.expect(t, "probe", "allocate", args{"mb": 140, "seconds": 30}, "out of memory")
		m.sh(t, "rubato doctor || true", "not enforced")
		match(t, "up", stop(), "not enforced")
	})
	t.Run("restricted user namespaces", func(t *testing.T) {
		m := vm.session(t, vmtest.User)
		// The package's profile exempts only /usr/bin/rubato. A copy stands for a tarball or a build.
		m.sh(t, "echo '"+restricted+"' | sudo apparmor_parser --replace; cp /usr/bin/rubato .")
		m.sh(t, "aa-exec -p restricted unshare --user true")
		m.fails(t, "aa-exec -p restricted unshare --user --map-root-user --mount true")
		m.withoutNamespaces(t, m.up(t, `aa-exec -p restricted env PATH="$PWD:$PATH"`))
	})
	t.Run("disabled user namespaces", func(t *testing.T) {
		m := vm.session(t, vmtest.User)
		m.sh(t, "sudo sysctl kernel.unprivileged_userns_clone=0")
		defer m.sh(t, "sudo sysctl kernel.unprivileged_userns_clone=1")
		m.withoutNamespaces(t, m.up(t, ""))
	})
	t.Run("SIGTERM during the start", func(t *testing.T) {
		out := vm.session(t, vmtest.User).sh(t, `rubato up & until [ -d rubato-data ]; do sleep 0.1; done; kill $!; wait $!`)
		matchNot(t, "up", out, "(?i)error|canceled")
	})
	t.Run("nohup", func(t *testing.T) {
		m := vm.session(t, vmtest.User)
		m.sh(t, "nohup rubato up >log 2>&1 </dev/null &")
		m.await(t, "rubato deploy probe /srv/probe --run-timeout 5m")
		m.Logout(vmtest.User)
		// systemd stops a user's manager and its scopes 10 s after the last session has closed.
		m.expect(t, "probe", "sleep", args{"seconds": 20}, "slept")
		m.memoryLimitHolds(t)
	})
}

// session returns the machine as a user sees it in a new directory.
func (m *machine) session(t *testing.T, user string) *machine {
	t.Helper()
	s := &machine{Machine: m.Machine, user: user}
	s.env = "cd " + s.sh(t, "mktemp -d -p ~")
	s.connect(t, "", "")
	return s
}

// up runs "rubato up" after a prefix. stop terminates it, removes its data, and returns its output.
func (m *machine) up(t *testing.T, prefix string) (stop func() string) {
	t.Helper()
	up, err := m.Spawn(m.user, m.env+"; echo $$ >pid; exec "+prefix+" "+
		block(t, "tutorial/README.md", "start-a-local-cluster-1"), nil)
	check(t, err)
	stopped := false
	t.Cleanup(func() {
		if !stopped {
			m.sh(t, "kill -KILL $(cat pid) || true")
		}
		if t.Failed() {
			t.Log(up.Output())
		}
	})
	vmtest.Poller.NoError(t, "the start", func() error {
		if !strings.Contains(up.Output(), "cluster is up") {
			return errors.New(up.Output())
		}
		return nil
	})
	return func() string {
		t.Helper()
		stopped = true
		before := up.Output()
		m.sh(t, "kill $(cat pid)")
		check(t, up.Wait())
		matchNot(t, "the stop", strings.TrimPrefix(up.Output(), before), "WARN|ERROR")
		m.sh(t, "rm -rf rubato-data")
		return up.Output()
	}
}

// tutorial deploys and calls the tutorial's function, and deploys "probe".
func (m *machine) tutorial(t *testing.T) {
	t.Helper()
	const page = "tutorial/README.md"
	m.sh(t, block(t, page, "deploy-a-function-1"))
	m.sh(t, block(t, page, "deploy-a-function-2"), "Hello, Ada!")
	m.sh(t, block(t, page, "deploy-a-function-3"), "Hello, Grace!", "greeting Ada")
	m.sh(t, block(t, page, "explain-a-scheduling-decision-1"), "greet")
	m.sh(t, "rubato deploy probe /srv/probe --run-timeout 5m")
}

// withoutNamespaces checks that functions run, that Landlock and cgroups still confine them, and that up says so.
func (m *machine) withoutNamespaces(t *testing.T, stop func() string) {
	t.Helper()
	m.tutorial(t)
	m.memoryLimitHolds(t)
	m.expect(t, "probe", "read", args{"path": "/srv/probe/app.py"}, "PermissionError")
	match(t, "up", stop(), "not isolated from each other, except for their files")
}
