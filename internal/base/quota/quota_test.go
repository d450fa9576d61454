package quota

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/procfs"
)

func TestCgroupV1InAContainerWithSharedHierarchies(t *testing.T) {
	var own []procfs.Cgroup
	var mounts []*procfs.MountInfo
	for _, controllers := range [][]string{{"cpu", "cpuacct"}, {"memory"}, {"pids"}, {"blkio"}} {
		m := &procfs.MountInfo{
			FSType: "cgroup", Root: "/box", MountPoint: "/cg/" + controllers[0], SuperOptions: map[string]string{},
		}
		for _, c := range controllers {
			m.SuperOptions[c] = ""
		}
		own, mounts = append(own, procfs.Cgroup{Controllers: controllers, Path: "/box/sh"}), append(mounts, m)
	}
	c, err := locateCgroups("t", own, mounts)
	if want := []string{"/cg/cpu/sh/t", "/cg/memory/sh/t", "/cg/pids/sh/t"}; !slices.Equal(c.Roots(), want) {
		t.Errorf("got %v, %v; want %v", c.Roots(), err, want)
	}
	if _, err := locateCgroups("t", own, mounts[1:]); err == nil {
		t.Error("no error without the cpu controller")
	}
}

func TestCgroupV2Files(t *testing.T) {
	root := t.TempDir()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	write := func(file, text string) { check(os.WriteFile(filepath.Join(root, file), []byte(text), 0o600)) }
	mounts := []*procfs.MountInfo{{FSType: "cgroup2", MountPoint: root}}
	write("cgroup.subtree_control", "cpuset memory pids\n")
	if _, err := locateCgroups("t", nil, mounts); err == nil || !strings.Contains(err.Error(), "controller cpu ") {
		t.Errorf("without the cpu controller: %v", err)
	}
	write("cgroup.subtree_control", "cpu memory pids\n")
	c, err := locateCgroups("t", nil, mounts)
	check(err)
	check(c.Create([]float64{1, 0.3}))
	line := c.Inside("n1", "true")
	check(exec.CommandContext(t.Context(), line[0], line[1:]...).Run())
	for file, want := range map[string]string{
		"t/cgroup.subtree_control": "+cpu +memory +pids", "t/n1/cpu.max": "6000 20000", "t/n1/cgroup.procs": "0\n",
	} {
		if got, err := os.ReadFile(filepath.Join(root, file)); string(got) != want {
			t.Errorf("%s: got %q, %v; want %q", file, got, err, want)
		}
	}
	write("t/n1/cpu.stat", "usage_usec 2500000\nuser_usec 7\n")
	if got, err := c.CPUSeconds("n1"); got != 2.5 {
		t.Errorf("got %v s, %v; want 2.5", got, err)
	}
}
