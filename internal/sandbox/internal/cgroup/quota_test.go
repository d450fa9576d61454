package cgroup

import (
	"math"
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"
)

func TestTheLowestQuotaCounts(t *testing.T) {
	for want, files := range map[float64]map[string]string{
		0.5:         {"cpu.max": "50000 100000\n", "unit/cpu.max": "max 100000\n"},
		0.2:         {"unit/cpu.cfs_quota_us": "4000\n", "unit/cpu.cfs_period_us": "20000\n"},
		math.Inf(1): {"cpu.cfs_quota_us": "-1\n", "cpu.cfs_period_us": "100000\n"},
	} {
		tree := fstest.MapFS{"cgroup.procs": {}, "unit/cgroup.procs": {}}
		for name, text := range files {
			tree[name] = &fstest.MapFile{Data: []byte(text)}
		}
		root := t.TempDir()
		if err := os.CopyFS(root, tree); err != nil {
			t.Fatal(err)
		}
		if got := lowestQuota(filepath.Join(root, "unit")); got != want {
			t.Errorf("%v: %v cores, want %v", files, got, want)
		}
	}
}
