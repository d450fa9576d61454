//go:build compat

package vm

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/internal/testkit/vmtest"
)

const unitCgroup = "/sys/fs/cgroup/system.slice/rubato.service"

// startService follows "One machine" in the installation guide, and deploys the function "probe".
func (m *machine) startService(t *testing.T) {
	t.Helper()
	t.Cleanup(func() {
		if t.Failed() {
			journal, _ := m.Run(vmtest.Root, "journalctl -u rubato -o cat | grep -v INFO | tail -n 60 | cut -c -400")
			t.Log("journal:\n" + journal)
		}
	})
	m.sh(t, block(t, "guides/install.md", "one-machine-1"))
	m.env = ". rubato-cluster/client.env"
	m.connect(t, m.sh(t, `echo "$RUBATO_TOKEN"`), m.sh(t, `cat "$RUBATO_CA"`))
	m.await(t, `curl -fsS --cacert "$RUBATO_CA" "$RUBATO_SERVER/readyz" && rubato nodes | grep -w live`)
	m.sh(t, block(t, "guides/install.md", "one-machine-2"), `"distinct"`)
	m.sh(t, "rubato deploy probe /srv/probe --run-timeout 5m")
}

// undisturbed fails the test if the service restarts or loses leadership before the test completes.
func (m *machine) undisturbed(t *testing.T) {
	t.Helper()
	state := func() string {
		var zone struct{ Epoch api.Epoch }
		if err := m.api.Look(context.Background(), "zone", &zone); err != nil || zone.Epoch == (api.Epoch{}) {
			t.Errorf("the zone has no leader: %v", err)
		}
		return fmt.Sprint(m.sh(t, "systemctl show rubato -p MainPID"), " epoch=", zone.Epoch)
	}
	before := state()
	t.Cleanup(func() {
		if after := state(); after != before {
			t.Errorf("the service had %s, and now has %s", before, after)
		}
	})
}

func TestCompatService(t *testing.T) {
	m := installed(t)
	m.startService(t)
	m.sh(t, "rubato doctor", "^FINE")
	m.sh(t, "sudo cat /sys/kernel/security/apparmor/profiles", "^rubato ")

	t.Run("isolation", func(t *testing.T) {
		m.expect(t, "probe", "read", args{"path": "/etc/rubato/site.yaml"}, "FileNotFoundError")
		m.expect(t, "probe", "connect", args{"host": "127.0.0.1", "port": 22}, "ConnectionRefusedError")
		m.expect(t, "probe", "connect", args{"host": "10.0.2.15", "port": 22}, "SSH-2.0")
		m.imageRuns(t)
	})
	t.Run("memory limit", func(t *testing.T) {
		m.undisturbed(t)
		m.memoryLimitHolds(t)
		m.expect(t, "probe", "write_file", args{"mb": 300}, "written") // page cache is reclaimed
		m.sh(t, "sudo systemctl daemon-reload")
		m.memoryLimitHolds(t)
	})
	t.Run("usage-based accounting", m.testAccounting)
	t.Run("CPU shares", m.testCPU)
	t.Run("task limits", m.testTasks)
	t.Run("memory reserve", m.testMemoryReserve)
	t.Run("restart", m.testRestart)
	t.Run("crash", func(t *testing.T) {
		m.sh(t, "sudo systemctl kill --kill-whom=main --signal=KILL rubato")
		m.awaitCalls(t)
		m.memoryLimitHolds(t)
	})
	t.Run("reboot", func(t *testing.T) {
		m.Reboot(t)
		m.awaitCalls(t)
		m.memoryLimitHolds(t)
		m.sh(t, "rubato invoke wordcount --input notes.txt", `"distinct"`)
	})
}

// memoryLimitHolds checks that the kernel enforces the 128 MB of "probe": polling could miss such short peaks.
func (m *machine) memoryLimitHolds(t *testing.T) {
	t.Helper()
	m.expect(t, "probe", "allocate", args{"mb": 80}, "allocated")
	m.expect(t, "probe", "allocate", args{"mb": 140}, "out of memory")
	m.expect(t, "probe", "allocate_in_child", args{"mb": 140}, "out of memory")
}

// An idle sandbox counts with the memory that it holds, not with what its function declares.
func (m *machine) testAccounting(t *testing.T) {
	check(t, m.api.Flush(t.Context(), ""))
	m.sh(t, "rubato deploy large /srv/probe --memory 1024 --run-timeout 5m")
	m.expect(t, "large", "allocate", args{"mb": 200, "hold": true}, "allocated")
	m.awaitNode(t, "200 to 500 MB in use", func(n zoneview.Node) bool {
		return n.ByUse && n.MemUsedMB >= 200 && n.MemUsedMB <= 500
	})
}

func (m *machine) awaitNode(t *testing.T, what string, ok func(zoneview.Node) bool) {
	t.Helper()
	vmtest.Poller.NoError(t, what, func() error {
		var nodes []zoneview.Node
		check(t, m.api.Look(t.Context(), "nodes", &nodes))
		if !slices.ContainsFunc(nodes, ok) {
			return fmt.Errorf("got %+v", nodes)
		}
		return nil
	})
}

// A large function gets more CPU time than a small one, and both leave enough for the daemon.
func (m *machine) testCPU(t *testing.T) {
	m.sh(t, "rubato deploy busy /srv/probe --memory 2560 --run-timeout 5m")
	m.undisturbed(t)
	m.awaitCalls(t)
	work, result := args{"threads": 16, "seconds": 20}, make(chan string, 1)
	go func() { result <- m.call(t, "probe", "compute", work) }()
	got := m.call(t, "busy", "compute", work) + " " + <-result
	var large, small float64
	if _, err := fmt.Sscan(got, &large, &small); err != nil || large < 3*small {
		t.Errorf("CPU seconds with 2560 and 128 MB: %s; want at least 3 to 1", got)
	}
}

// Each function has 1024 tasks. Together they leave some for the daemon and for new sandboxes.
func (m *machine) testTasks(t *testing.T) {
	m.sh(t, "sudo systemctl set-property --runtime rubato TasksMax=2000")
	defer m.sh(t, "sudo systemctl set-property --runtime rubato TasksMax=infinity")
	m.undisturbed(t)
	check(t, m.api.Flush(t.Context(), ""))
	m.sh(t, "for name in first second; do rubato deploy $name /srv/probe --memory 256 --run-timeout 5m; done")
	m.expect(t, "first", "start_threads", args{"count": 1100}, `^10[012]\d$`)
	m.expect(t, "second", "start_threads", args{"count": 1100}, `^\d{1,3}$`)
	m.sh(t, "rubato deploy late /srv/probe")
	m.expect(t, "late", "echo", args{"text": "started"}, `^"started"$`)
	m.sh(t, "cat "+unitCgroup+"/pids.events.local", "^max 0$") // the service never reached its limit
	check(t, m.api.Flush(t.Context(), ""))
}

// If a function within its limit exhausts the memory of the service, the kernel kills it and not the daemon. The error
// does not blame the function.
func (m *machine) testMemoryReserve(t *testing.T) {
	m.sh(t, "sudo systemctl set-property --runtime rubato MemoryMax=1G")
	defer m.sh(t, "sudo systemctl set-property --runtime rubato MemoryMax=infinity")
	m.undisturbed(t)
	m.sh(t, "rubato deploy greedy /srv/probe --memory 2048 --run-timeout 5m")
	m.expect(t, "greedy", "allocate", args{"mb": 1500}, "the machine ran out of memory")
}

// A restart lets running calls complete, and logs no warning.
func (m *machine) testRestart(t *testing.T) {
	m.awaitCalls(t)
	result := make(chan string, 1)
	go func() { result <- m.call(t, "probe", "sleep", args{"seconds": 10}) }()
	m.awaitNode(t, "a running call", func(n zoneview.Node) bool { return n.Running > 0 })
	since := m.sh(t, "sudo journalctl -q -n 0 --show-cursor")
	cursor := since[strings.LastIndex(since, " ")+1:]
	m.sh(t, "sudo systemctl stop rubato; systemctl show rubato -p Result -p ExecMainStatus", "=success$", "Status=0$")
	match(t, "a call during the stop", <-result, "slept")
	matchNot(t, "the stop", m.sh(t, "sudo journalctl -u rubato -o cat --after-cursor '"+cursor+"'"), "WARN|ERROR")
	m.sh(t, "test ! -e "+unitCgroup+" && sudo systemctl start rubato")
	m.awaitCalls(t)
}

func TestCompatGreedyTenant(t *testing.T) {
	m := installed(t)
	m.Put(t, "../install/testdata/greedy.sh", "/srv/greedy.sh")
	m.sh(t, `rubato init --untrusted-tenants --no-gvisor
		printf 'slots: 8\nmemory_mb: 2048\n' >>rubato-cluster/m1/site.yaml
		sudo cp -r rubato-cluster/m1/. /etc/rubato
		sudo systemctl enable --now rubato`)
	m.env = ". rubato-cluster/client.env"
	m.await(t, "rubato nodes | grep -w live")
	t.Log(m.sh(t, "bash /srv/greedy.sh"))
}
