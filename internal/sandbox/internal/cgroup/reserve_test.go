package cgroup

import (
	"errors"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"testing"

	"github.com/rubato-faas/rubato/internal/testkit/needtest"
)

const mb = 1 << 20

func TestBounds(t *testing.T) {
	for limit, want := range map[int64]int64{512: 384, 2048: 1792, 5120: 4608, 65536: 64512} {
		if got := memoryBound(limit*mb) / mb; got != want {
			t.Errorf("of %d MB: %d, want %d", limit, got, want)
		}
	}
	for _, c := range []struct{ capacity, used, want int64 }{
		{8000, 0, 6125}, {8000, 6125, 6253}, {8000, 6990, 7000}, {1024, 0, 672}, {100, 0, 75}, {0, 5, 0},
	} {
		if got := taskBound(c.capacity, c.used); got != c.want {
			t.Errorf("%d of %d tasks used: %d, want %d", c.used, c.capacity, got, c.want)
		}
	}
}

// inUnit returns a parent whose own cgroup has these limits, and that cgroup.
func inUnit(t *testing.T, l Limits) (*Parent, *Group) {
	t.Helper()
	unit := group(t, open(t), l)
	loc := unit.parent.location
	for _, dir := range []*string{&loc.memory, &loc.pids, &loc.cpu, &loc.cpuacct} {
		if *dir != "" {
			*dir = unit.in(*dir)
		}
	}
	if loc.unified {
		err := os.WriteFile(unit.memory("cgroup.subtree_control"), []byte(loc.subtreeControl), 0)
		if err = errors.Join(err, setIfExists(unit.memory("memory.oom.group"), 0)); err != nil {
			t.Fatal(err)
		}
	}
	return &Parent{prefix: "rubato-inner-", location: loc}, unit
}

// startFrom starts cmd in a group of inUnit. In v1, the thread must return to the test's cgroup instead of the unit.
func startFrom(unit, g *Group, cmd *exec.Cmd) error {
	outer := &Group{parent: unit.parent, name: filepath.Join(unit.name, sharedGroup, g.name)}
	return outer.Start(cmd)
}

// The groups together cannot fill the unit, and one that is killed for that has not exceeded its own limit.
func TestMemoryReserve(t *testing.T) {
	p, unit := inUnit(t, Limits{Memory: 128 * mb})
	for _, c := range []struct {
		limit    int64
		exceeded bool
	}{{120 * mb, false}, {64 * mb, true}} {
		g := group(t, p, Limits{Memory: c.limit})
		cmd := exec.Command("/proc/self/exe")
		cmd.Env = []string{taker + "=" + strconv.Itoa(100*mb)}
		if err := startFrom(unit, g, cmd); err != nil {
			t.Fatal(err)
		}
		err := cmd.Wait()
		if n, _ := g.Killed(); err == nil || n == 0 || g.Exceeded() != c.exceeded {
			t.Errorf("limit %d MB: %v, %d killed, exceeded %v", c.limit/mb, err, n, g.Exceeded())
		}
	}
}

func TestTaskReserve(t *testing.T) {
	const limit = 256
	p, unit := inUnit(t, Limits{Tasks: limit})
	if p.location.pids == "" {
		needtest.Lacks(t, p.location.pidsErr)
	}
	// The shell exits when it cannot fork, and its children stay.
	fill := func() int64 {
		cmd := exec.Command("/bin/sh", "-c", "while :; do sleep 1000 & done")
		if err := startFrom(unit, group(t, p, Limits{Tasks: limit}), cmd); err != nil {
			t.Fatal(err)
		}
		_ = cmd.Wait()
		n, err := readInt(filepath.Join(p.location.pids, "pids.current"))
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	if first, second := fill(), fill(); first < limit/2 || second < first+limit/16 || second > limit*3/4 {
		t.Errorf("%d tasks after the first group, %d after the second, of %d", first, second, limit)
	}
}

func TestReserveFollowsTheUnitsLimit(t *testing.T) {
	p, unit := inUnit(t, Limits{})
	files := memoryFilesOf(p.location.unified)
	for _, limit := range []int64{64 * mb, 128 * mb} {
		if err := set(unit.memory(files.limit), limit); err != nil {
			t.Fatal(err)
		}
		group(t, p, Limits{})
		got := maps.Collect(files.available(p.location.memory))
		if got[limit] < limit/2 || got[limit*3/4] < limit/2 {
			t.Errorf("unit of %d MB: available by limit: %v", limit/mb, got)
		}
	}
}

// Several nodes share the parent cgroup, and the last group removes it.
func TestSharedGroupComesAndGoes(t *testing.T) {
	p, unit := inUnit(t, Limits{})
	var wg sync.WaitGroup
	for _, prefix := range []string{"a-", "b-", "c-"} {
		wg.Go(func() {
			node := &Parent{prefix: prefix, location: p.location}
			for range 20 {
				g, err := node.New(Limits{Memory: 64 * mb, Tasks: 10, Weight: 200})
				if err == nil {
					err = g.Close()
				}
				if err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
	if _, err := os.Stat(unit.memory(sharedGroup)); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the parent is left: %v", err)
	}
}

// A pod's limit is on an ancestor of the container's cgroup.
func TestLimitsOfAncestorsInV2(t *testing.T) {
	root := t.TempDir()
	for name, content := range map[string]string{
		"memory.max":       "1\n", // not a cgroup
		"pod/cgroup.procs": "", "pod/memory.max": "2000\n", "pod/memory.current": "1900\n",
		"pod/memory.stat": "anon 1000\nfile 800\nactive_file 300\ninactive_file 400\nslab_reclaimable 50\n",
		"pod/pids.max":    "500\n", "pod/pids.current": "130\n",
		"pod/c/cgroup.procs": "", "pod/c/memory.max": "max\n", "pod/c/pids.max": "max\n",
	} {
		file := filepath.Join(root, name)
		err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, []byte(content), 0o600))
		if err != nil {
			t.Fatal(err)
		}
	}
	dir, files := filepath.Join(root, "pod/c"), memoryFilesOf(true)
	if got := maps.Collect(files.available(dir)); !maps.Equal(got, map[int64]int64{2000: 850}) {
		t.Errorf("available by limit: %v", got)
	}
	if memory, tasks := files.lowestLimit(dir), taskCapacity(dir, 100); memory != 2000 || tasks != 470 {
		t.Errorf("%d bytes and %d tasks, want 2000 and 470", memory, tasks)
	}
	if got := files.lowestLimit(""); got != machineMemory() {
		t.Errorf("%d bytes without cgroups", got)
	}
}
