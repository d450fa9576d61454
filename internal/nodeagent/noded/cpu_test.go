package noded

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestCPUUseIsMeasuredBetweenReadings(t *testing.T) {
	m, now := cpuMeter{proc: t.TempDir()}, time.Unix(1e9, 0)
	for _, step := range []struct {
		name  string
		after time.Duration
		stat  string // user, nice, system, idle, iowait, irq, softirq, steal
		want  uint32
	}{
		{"the first reading", 0, "cpu 9000 0 0 1000 0 0 0 0", 0},
		{"a quarter", cpuWindow, "cpu 9100 0 100 1400 200 0 0 0", 250},
		{"too soon to measure", cpuWindow / 2, "cpu 9500 0 100 1400 200 0 0 0", 250},
		{"busy, or withheld", cpuWindow, "cpu 9500 0 100 1400 200 0 0 400", 1000},
		{"idle", cpuWindow, "cpu 9500 0 100 2200 200 0 0 400", 1},
		{"counters that stand still", cpuWindow, "cpu 9500 0 100 2200 200 0 0 400", 0},
		{"unreadable", cpuWindow, "cpu x", 0},
		{"the first reading after that", cpuWindow, "cpu 9900 0 100 2200 200 0 0 400", 0},
	} {
		if err := os.WriteFile(filepath.Join(m.proc, "stat"), []byte(step.stat+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		now = now.Add(step.after)
		if got := m.permille(now); got != step.want {
			t.Errorf("%s: %d, want %d", step.name, got, step.want)
		}
	}
}
