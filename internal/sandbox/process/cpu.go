package process

import (
	"math"
	"strings"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/internal/sandbox"
)

const (
	// minBilledCPU is how much a running sandbox must use before it is reported, so that idle ones cause few reports.
	minBilledCPU = 10 * time.Millisecond
	// minComputing is the CPU time between two checks from which a sandbox counts as computing.
	minComputing = time.Millisecond
	idleWeight   = 1
)

// cpuAccounts meters the CPU time of sandboxes, and with api.Restrictions.FairCPU sets their weights. It is safe for
// concurrent use.
//
// Each tenant has maxWeight, divided by memory among those of its sandboxes that have a call and compute. A cgroup for
// each tenant would do the same, but a pre-started interpreter is in its cgroup before it has a tenant.
type cpuAccounts struct {
	fair bool

	mu   sync.Mutex
	open map[*box]*cpuAccount
	// closed has what closed sandboxes have used since the last TakeCPU, by "tenant/name".
	closed map[string]time.Duration
	// computingMB has the sums of cpuAccount.computingMB, by tenant.
	computingMB map[string]int
}

// cpuAccount is that of one sandbox. billed and checked are readings of its cgroup's CPU time.
type cpuAccount struct {
	billed, checked time.Duration
	idle            bool
	// computingMB is the sandbox's memory, times the part of the time before the last check in which it wanted a core.
	computingMB int
	weight      int
}

var _ sandbox.CPUMeter = (*Runtime)(nil)

// add opens an account before the function's code runs. So a pre-started interpreter's own start is free.
func (c *cpuAccounts) add(b *box) {
	if b.quota.group == nil {
		return
	}
	used, _ := b.quota.group.CPU() // 0 after an error, here and below
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.open == nil {
		c.open, c.closed = map[*box]*cpuAccount{}, map[string]time.Duration{}
	}
	c.open[b] = &cpuAccount{billed: used, checked: used}
	c.weighLocked(b)
}

// remove closes an account, after the sandbox has exited and before its cgroup is removed.
func (c *cpuAccounts) remove(b *box) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if a := c.open[b]; a != nil {
		used, _ := b.quota.group.CPU()
		c.closed[b.fn.ID()] += max(used-a.billed, 0)
		delete(c.open, b)
	}
}

// read returns the CPU time of the sandboxes whose account matches. It reads without the lock, which calls need.
func (c *cpuAccounts) read(matches func(*cpuAccount) bool) map[*box]time.Duration {
	used := map[*box]time.Duration{}
	c.mu.Lock()
	for b, a := range c.open {
		if matches(a) {
			used[b] = 0
		}
	}
	c.mu.Unlock()
	for b := range used {
		used[b], _ = b.quota.group.CPU()
	}
	return used
}

// TakeCPU implements sandbox.CPUMeter.
func (r *Runtime) TakeCPU(add func(tenant, function string, cpu time.Duration)) bool {
	c := &r.cpu
	used := c.read(func(*cpuAccount) bool { return true })
	c.mu.Lock()
	defer c.mu.Unlock()
	for b, a := range c.open {
		if used[b]-a.billed >= minBilledCPU {
			add(b.fn.Tenant, b.fn.Name, used[b]-a.billed)
			a.billed = used[b]
		}
	}
	for id, cpu := range c.closed {
		tenant, name, _ := strings.Cut(id, "/")
		add(tenant, name, cpu)
	}
	clear(c.closed)
	return r.groups != nil && r.groups.AccountsCPU()
}

func (c *cpuAccounts) setIdle(b *box, idle bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if a := c.open[b]; a != nil {
		a.idle = idle
		c.weighLocked(b)
	}
}

// rebalance divides each tenant's weight again.
func (c *cpuAccounts) rebalance() {
	if !c.fair {
		return
	}
	used := c.read(func(a *cpuAccount) bool { return !a.idle })
	c.mu.Lock()
	defer c.mu.Unlock()
	c.measureLocked(used)
	for b := range c.open {
		c.weighLocked(b)
	}
}

// measureLocked sets computingMB. A sandbox uses its weight only while it wants a core, so one that mostly waits must
// take little from the others. Those that always want a core get CPU time in proportion to their memory. So the
// tenant's highest CPU time per MB stands for "always", and each sandbox is measured against that.
func (c *cpuAccounts) measureLocked(used map[*box]time.Duration) {
	mostPerMB := map[string]float64{} // by tenant
	for b, a := range c.open {
		mostPerMB[b.fn.Tenant] = max(mostPerMB[b.fn.Tenant], float64(used[b]-a.checked)/float64(max(b.fn.MemoryMB, 1)))
	}
	c.computingMB = map[string]int{}
	for b, a := range c.open {
		a.computingMB = 0
		if recent := used[b] - a.checked; recent >= minComputing {
			a.checked = used[b]
			a.computingMB = int(math.Round(float64(recent) / mostPerMB[b.fn.Tenant]))
			c.computingMB[b.fn.Tenant] += a.computingMB
		}
	}
}

// weighLocked gives a sandbox the weight that it would have if it computed all the time.
func (c *cpuAccounts) weighLocked(b *box) {
	a := c.open[b]
	sharingMB := c.computingMB[b.fn.Tenant] - a.computingMB + b.fn.MemoryMB
	weight := idleWeight
	if !a.idle {
		weight = max(maxWeight*b.fn.MemoryMB/max(sharingMB, 1), idleWeight)
	}
	if !c.fair || weight == a.weight {
		return
	}
	a.weight = weight
	if err := b.quota.group.SetWeight(weight); err != nil {
		b.rt.cfg.Log.Debug("cannot set the CPU weight of a sandbox", "function", b.fn.Key(), "err", err)
	}
}
