package noded

import (
	"time"

	"github.com/prometheus/procfs"
)

// cpuWindow is the shortest time that is measured. The kernel counts in steps of 10 ms, and its statistics are long on
// a large host.
const cpuWindow = 2 * time.Second

// cpuMeter measures wire.Heartbeat.CPUUsed.
type cpuMeter struct {
	proc        string    // where procfs is mounted
	at          time.Time // of the last reading
	busy, total float64   // seconds of all cores at that time; 0 if it failed
	last        uint32
}

// permille returns the use between the last two readings, or 0 if it is not known.
func (m *cpuMeter) permille(now time.Time) uint32 {
	if now.Sub(m.at) < cpuWindow {
		return m.last
	}
	busy, total := readCPU(m.proc)
	if m.last = 0; m.total > 0 && total > m.total {
		m.last = uint32(min(max(1000*(busy-m.busy)/(total-m.total), 1), 1000))
	}
	m.at, m.busy, m.total = now, busy, total
	return m.last
}

// readCPU returns zeros if it fails. Time that a hypervisor has withheld counts as busy, since no call could use it.
func readCPU(proc string) (busy, total float64) {
	fs, err := procfs.NewFS(proc)
	if err != nil {
		return 0, 0
	}
	stat, err := fs.Stat()
	if err != nil {
		return 0, 0
	}
	t := stat.CPUTotal
	busy = t.User + t.Nice + t.System + t.IRQ + t.SoftIRQ + t.Steal
	return busy, busy + t.Idle + t.Iowait
}
