package cgroup

import (
	"cmp"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"runtime"
)

// Cores returns how many cores this process and its groups can keep busy: those that it may run on, or the lowest CPU
// quota of its cgroup and its ancestors if that is less.
func Cores() float64 {
	dirs, _ := ownDirs() // without cgroups, there is no quota
	return min(float64(runtime.NumCPU()), lowestQuota(cmp.Or(dirs["cpu"], dirs[""])))
}

// lowestQuota is in cores; +Inf if there is none.
func lowestQuota(dir string) float64 {
	lowest := math.Inf(1)
	for d := range ancestors(dir) {
		var text []byte
		for _, name := range []string{"cpu.max", "cpu.cfs_quota_us", "cpu.cfs_period_us"} { // v2, then v1
			b, _ := os.ReadFile(filepath.Join(d, name))
			text = append(text, b...)
		}
		var quota, period float64 // without a quota, "max" or -1
		if _, err := fmt.Sscan(string(text), &quota, &period); err == nil && quota > 0 && period > 0 {
			lowest = min(lowest, quota/period)
		}
	}
	return lowest
}
