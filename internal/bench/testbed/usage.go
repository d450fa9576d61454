package testbed

import (
	"time"

	"github.com/prometheus/procfs"

	"github.com/rubato-faas/rubato/internal/bench"
)

// Usage is what was used from the arrival of the first measured job until the last response.
type Usage struct {
	Nodes []NodeUsage `json:"nodes"`
	// ElapsedMs is the length of that time.
	ElapsedMs float64 `json:"elapsed_ms"`
	// HostCPU is the busy share of the host's cores, and ForeignCPU the share that other programs used.
	HostCPU    float64 `json:"host_cpu"`
	ForeignCPU float64 `json:"foreign_cpu"`
}

// NodeUsage includes a node's sandboxes, and all traffic on its link.
type NodeUsage struct {
	ReceivedBytes uint64  `json:"received_bytes"`
	SentBytes     uint64  `json:"sent_bytes"`
	CPUSeconds    float64 `json:"cpu_seconds"`
}

// counters is one reading of the kernel's totals.
type counters struct {
	at         time.Time
	nodes      []NodeUsage
	host       bench.HostCPU
	cpuSeconds float64 // of the whole testbed
}

func (w *worker) readCounters() (*counters, error) {
	c := &counters{at: time.Now(), host: bench.ReadCPU()}
	self, err := procfs.Self()
	if err != nil {
		return nil, err
	}
	links, err := self.NetDev()
	if err != nil {
		return nil, err
	}
	for i := range w.Quotas {
		seconds, err := w.Cgroups.CPUSeconds(nodeName(i))
		if err != nil {
			return nil, err
		}
		hubEnd := links[nodeName(i)]
		c.nodes = append(c.nodes, NodeUsage{ReceivedBytes: hubEnd.TxBytes, SentBytes: hubEnd.RxBytes, CPUSeconds: seconds})
	}
	c.cpuSeconds, err = w.Cgroups.CPUSeconds("")
	return c, err
}

func (c *counters) since(before *counters) Usage {
	host := bench.HostCPU{Busy: c.host.Busy - before.host.Busy, Total: c.host.Total - before.host.Total}
	foreign := bench.HostCPU{Busy: max(0, host.Busy-(c.cpuSeconds-before.cpuSeconds)), Total: host.Total}
	u := Usage{ElapsedMs: ms(c.at.Sub(before.at)), HostCPU: host.Share(), ForeignCPU: foreign.Share()}
	for i, n := range c.nodes {
		n.ReceivedBytes -= before.nodes[i].ReceivedBytes
		n.SentBytes -= before.nodes[i].SentBytes
		n.CPUSeconds -= before.nodes[i].CPUSeconds
		u.Nodes = append(u.Nodes, n)
	}
	return u
}
