package sim

import "time"

// Costs is what the hierarchy has needed after the warm-up.
type Costs struct {
	// Leaders has the time in each zone's core, and Planner that in the coordinator's. They need Config.Stopwatch.
	Leaders []time.Duration
	Planner time.Duration
	// Messages have passed between zones. Tables counts the committed tables of shares since the beginning.
	Messages, Tables int
	// SandboxMB is the mean memory of all sandboxes.
	SandboxMB float64
}

// Costs returns the costs so far.
func (w *World) Costs() (c Costs) {
	for _, s := range w.shards {
		c.Leaders = append(c.Leaders, s.inCore)
		c.Messages += s.net.linkMessages
		c.SandboxMB += float64(s.memory.sumMB) / float64(max(s.memory.samples, 1))
	}
	if w.coord != nil {
		c.Planner, c.Tables = w.coord.inCore, w.coord.tables
	}
	return c
}

// memoryMeter averages the memory of a zone's sandboxes.
type memoryMeter struct{ sumMB, samples int64 }

func (m *memoryMeter) sample(nodes []node) {
	m.samples++
	for i := range nodes {
		if n := &nodes[i]; n.up {
			m.sumMB += int64(n.core.MemUsedMB())
		}
	}
}

// readStopwatch returns 0 without a stopwatch, and while the virtual time now is in the warm-up.
func (c *Config) readStopwatch(now int64) time.Duration {
	if c.Stopwatch == nil || now < int64(c.Warmup) {
		return 0
	}
	return c.Stopwatch()
}
