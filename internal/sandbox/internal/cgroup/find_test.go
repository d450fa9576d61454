package cgroup

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/internal/testkit/needtest"
)

func TestFolders(t *testing.T) {
	for _, tt := range []struct{ name, groups, mounts, controller, want string }{
		{"a service, version 2",
			"0::/system.slice/rubato.service\n", "30 23 0:26 / /sys/fs/cgroup rw,nosuid - cgroup2 cgroup2 rw,nsdelegate\n",
			"", "/sys/fs/cgroup/system.slice/rubato.service"},
		{"a service, version 1",
			"5:cpu,cpuacct:/a\n4:memory:/system.slice/b\n0::/c\n",
			"35 31 0:32 / /sys/fs/cgroup/memory rw shared:9 - cgroup cgroup rw,memory\n" +
				"36 31 0:33 / /sys/fs/cgroup/cpu,cpuacct rw shared:9 - cgroup cgroup rw,cpu,cpuacct\n",
			"memory", "/sys/fs/cgroup/memory/system.slice/b"},
		{"two controllers in one",
			"5:cpu,cpuacct:/a\n", "36 31 0:33 / /sys/fs/cgroup/cpu,cpuacct rw - cgroup cgroup rw,cpu,cpuacct\n",
			"cpu", "/sys/fs/cgroup/cpu,cpuacct/a"},
		{"a container that sees only its part",
			"4:memory:/docker/123/x\n", "35 31 0:32 /docker/123 /sys/fs/cgroup/memory ro - cgroup cgroup rw,memory\n",
			"memory", "/sys/fs/cgroup/memory/x"},
		{"a group that is not visible",
			"0::/../other\n", "30 23 0:26 / /sys/fs/cgroup rw - cgroup2 cgroup2 rw\n", "", ""},
		{"a group outside of the visible part",
			"4:memory:/docker/9\n", "35 31 0:32 /docker/123 /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory\n",
			"memory", ""},
		{"nothing mounted", "0::/a\n", "22 1 0:20 / / rw - ext4 /dev/vda rw\n", "", ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if got := controllerDirs(tt.groups, tt.mounts)[tt.controller]; got != tt.want {
				t.Errorf("%q, want %q", got, tt.want)
			}
		})
	}
}

// version2 returns a place in version 2, and skips the test if there is none. Many machines with version 1 have it,
// too, without controllers. Everything but the limits works there.
func version2(t *testing.T) *Parent {
	t.Helper()
	dir, err := ownUnified()
	if err == nil && dir == "" {
		needtest.Lacks(t, "version 2 is not mounted")
	}
	if err != nil {
		t.Fatal(err)
	}
	if err := checkClone(dir); err != nil {
		needtest.Lacks(t, err)
	}
	return &Parent{prefix: "rubato-test2-", location: location{unified: true, memory: dir}}
}

// ownUnified returns the folder of this program's group in version 2.
func ownUnified() (string, error) {
	dirs, err := ownDirs()
	return dirs[""], err
}

func TestProcessesInVersion2(t *testing.T) {
	g := group(t, version2(t), Limits{})
	cmd := exec.Command("/bin/sh", "-c", "setsid sleep 1000 & cat /proc/self/cgroup; read never")
	r, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	defer in.Close()
	if err := g.Start(cmd); err != nil {
		t.Fatal(err)
	}
	said := make([]byte, 4096)
	n, err := r.Read(said)
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(said[:n]), "/"+g.name+"\n") {
		t.Errorf("it runs in %q, want %s", said[:n], g.name)
	}
	if err := g.Close(); err != nil {
		t.Error(err)
	}
	if err := cmd.Wait(); err == nil {
		t.Error("it outlives its group")
	}
}

// mover is the variable that makes this test binary a program that prepares its group for others, with this controller,
// and runs a process in one of them.
const mover = "CGROUP_TEST_MOVE"

func move(controller string) error {
	dir, err := ownUnified()
	if err != nil {
		return err
	}
	for range 2 { // as after a restart without a new group
		loc, err := unified(dir, controller)
		if err != nil {
			return err
		}
		if loc.memory != dir {
			return fmt.Errorf("the place is %s, want %s", loc.memory, dir)
		}
		if groups, err := os.ReadFile("/proc/self/cgroup"); !strings.Contains(string(groups), "/"+selfGroup+"\n") {
			return fmt.Errorf("this program is in %s: %w", groups, err)
		}
		if dir, err = ownUnified(); err != nil {
			return err
		}
		g, err := (&Parent{prefix: "moved-", location: loc}).New(Limits{})
		if err != nil {
			return err
		}
		if err := errors.Join(g.Start(exec.Command("/bin/true")), g.Close()); err != nil {
			return err
		}
	}
	return nil
}

// A service's program is in the group that it may use, and must leave it before others there can be limited. If another
// program is there, too, it stays.
func TestProgramMovesOutOfTheWay(t *testing.T) {
	p := version2(t)
	has, err := os.ReadFile(filepath.Join(p.location.memory, "cgroup.controllers"))
	if err != nil {
		t.Fatal(err)
	}
	// Other controllers can be enabled in a cgroup that has processes.
	controllers := slices.DeleteFunc(strings.Fields(string(has)), func(c string) bool {
		return c != "memory" && c != "hugetlb"
	})
	if len(controllers) == 0 {
		t.Skip("version 2 has no controllers here")
	}
	controller := controllers[0]
	control := filepath.Join(p.location.memory, "cgroup.subtree_control")
	before, err := os.ReadFile(control)
	if err != nil {
		t.Fatal(err)
	}
	if err := enable(p.location.memory, controller); err != nil {
		needtest.Lacks(t, err)
	}
	if !slices.Contains(strings.Fields(string(before)), controller) {
		t.Cleanup(func() {
			if err := os.WriteFile(control, []byte("-"+controller), 0); err != nil {
				t.Error(err)
			}
		})
	}
	p.location.subtreeControl = "+" + controller
	for _, alone := range []bool{true, false} {
		g := group(t, p, Limits{})
		dir := filepath.Dir(g.memory("x"))
		t.Cleanup(func() { // before the group's own
			if err := destroy(filepath.Join(dir, selfGroup)); err != nil {
				t.Error(err)
			}
		})
		if !alone {
			other := exec.Command("sleep", "1000")
			if err := g.Start(other); err != nil {
				t.Fatal(err)
			}
			defer other.Wait()         //nolint:errcheck // killed
			defer other.Process.Kill() //nolint:errcheck // it runs
		}
		cmd := exec.Command("/proc/self/exe")
		cmd.Env = []string{mover + "=" + controller}
		var out strings.Builder
		cmd.Stdout = &out
		if err := g.Start(cmd); err != nil {
			t.Fatal(err)
		}
		err := cmd.Wait()
		if alone && err != nil || !alone && !strings.Contains(out.String(), "has other programs, too") {
			t.Errorf("alone %v: %s, %v", alone, out.String(), err)
		}
		if _, err := os.Stat(filepath.Join(dir, selfGroup)); (err == nil) != alone {
			t.Errorf("alone %v: a group of its own: %v", alone, err)
		}
	}
}

// What the kernel tells about a group in version 2.
func TestNumbersOfVersion2(t *testing.T) {
	g := &Group{parent: &Parent{location: location{unified: true, memory: t.TempDir()}}, name: "g"}
	dir := g.memory("")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	for name, content := range map[string]string{
		"memory.stat":   "anon 300\nfile 5000\nkernel 7\nshmem 20\nanon_thp 9\n",
		"memory.events": "low 0\nmax 9\noom 4\noom_kill 3\noom_group_kill 1\n",
		"cpu.stat":      "usage_usec 7000\nuser_usec 4000\nsystem_usec 3000\n",
		"cpu.pressure": "some avg10=1.50 avg60=0.00 avg300=0.00 total=2000\n" +
			"full avg10=0.00 avg60=0.00 avg300=0.00 total=9\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if used, cache, err := g.Used(); err != nil || used != 320 || cache != 4980 {
		t.Errorf("used %d, cache %d, %v; want 320 and 4980", used, cache, err)
	}
	if cpu, err := g.CPU(); err != nil || cpu != 7*time.Millisecond {
		t.Errorf("cpu %v, %v; want 7ms", cpu, err)
	}
	if waited, err := g.Waited(); err != nil || waited != 2*time.Millisecond {
		t.Errorf("waited %v, %v; want 2ms", waited, err)
	}
	for _, tt := range []struct {
		name string
		get  func() (int64, error)
		want int64
	}{{"killed", g.Killed, 3}, {"peak without memory.peak", g.Peak, 0}} {
		if got, err := tt.get(); err != nil || got != tt.want {
			t.Errorf("%s: %d, %v; want %d", tt.name, got, err, tt.want)
		}
	}
	if err := os.WriteFile(filepath.Join(dir, "memory.peak"), []byte("900\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := g.Peak(); err != nil || got != 900 {
		t.Errorf("peak: %d, %v; want 900", got, err)
	}
	// Before Linux 6.12, the peak cannot be reset.
	var err error
	if g.peaks.file, err = os.Open(g.peakFile()); err != nil {
		t.Fatal(err)
	}
	for _, want := range []int64{900, 0} {
		if got, err := g.RecentPeak(); err != nil || got != want {
			t.Errorf("recent peak: %d, %v; want %d", got, err, want)
		}
	}
	if err := g.peaks.close(); err != nil {
		t.Error(err)
	}
}

func TestDelegation(t *testing.T) {
	root := t.TempDir()
	const systemctl = `#!/bin/sh
case "$1 $5" in
"--system plain.service" | "--system marked.scope" | "--user plain.scope") echo Delegate=no; echo LoadState=loaded ;;
*" delegated.service") echo Delegate=yes; echo LoadState=loaded ;;
*" offline.service") exit 1 ;;
*) echo Delegate=no; echo LoadState=not-found ;;
esac`
	if err := os.WriteFile(filepath.Join(root, "systemctl"), []byte(systemctl), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", root)
	for path, want := range map[string]bool{
		"plain.service": false, "user@1000.service/app.slice/plain.scope": false, "marked.scope": false,
		"delegated.service": true, "offline.service": true, "unknown.scope": true, "docker/123": true,
	} {
		if err := checkDelegated(filepath.Join(root, path)); (err == nil) != want {
			t.Errorf("%s: %v", path, err)
		}
	}
	marked := filepath.Join(root, "marked.scope")
	if err := errors.Join(os.Mkdir(marked, 0o700), syscall.Setxattr(marked, "user.delegate", []byte("1"), 0)); err != nil {
		needtest.Lacks(t, err)
	}
	if err := checkDelegated(marked); err != nil {
		t.Error(err)
	}
}

func TestCheckAgreesWithOpen(t *testing.T) {
	open(t)
	if err := Check(); err != nil {
		t.Error(err)
	}
}
