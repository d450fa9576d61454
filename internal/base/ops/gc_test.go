package ops

import (
	"os"
	"path/filepath"
	"testing"
)

func TestGCTargetShrinksAsTheHeapGrows(t *testing.T) {
	for live, want := range map[uint64]int{0: 400, 10: 400, 50: 200, 100: 100, 1000: 100} {
		if got := gcPercent(live, 100); got != want {
			t.Errorf("%d bytes live: %d %%, want %d %%", live, got, want)
		}
	}
}

func TestLowestCgroupLimitCounts(t *testing.T) {
	root := t.TempDir()
	for dir, limit := range map[string]string{".": "900\n", "unit": "500\n", "unit/daemon": "max\n"} {
		if err := os.MkdirAll(filepath.Join(root, dir), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(root, dir, "memory.max"), []byte(limit), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for own, want := range map[string]uint64{"1:cpu:/\n0::/unit/daemon\n": 500, "": 900} {
		if got := cgroupMemory(root, []byte(own)); got != want {
			t.Errorf("%q: %d, want %d", own, got, want)
		}
	}
}
