package zonesched

import (
	"math"
	"slices"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/api/zoneview"
)

func (n *node) state() string {
	switch {
	case !n.health.live && n.health.left:
		return zoneview.NodeDrained
	case !n.health.live:
		return zoneview.NodeLost
	case n.health.draining && len(n.running) == 0:
		return zoneview.NodeDrained
	case n.health.draining:
		return zoneview.NodeDraining
	case n.health.quarantined:
		return zoneview.NodeQuarantined
	case n.health.cleared:
		return zoneview.NodeKept
	}
	return zoneview.NodeLive
}

// NodePage returns nodes in order of name, beginning with the name from. next is where the next page begins, and empty
// after the last one. A page has about size entries: each node is one, and so is each function that it has. Drained
// nodes, and lost ones of a pool, are left out after nodeRetention.
func (in *Inspector) NodePage(now time.Time, from string, size int) (page []zoneview.Node, next string) {
	for _, n := range in.fleet.sorted[in.fleet.place(from):] {
		if size <= 0 {
			return page, n.name
		}
		if size -= 1 + len(n.holdings); !n.forgotten(now) {
			page = append(page, in.nodeView(now, n))
		}
	}
	return page, ""
}

func (n *node) forgotten(now time.Time) bool {
	replaced := !n.health.live && n.contact.healthCheck != nil && n.contact.healthCheck.Ephemeral
	return (n.state() == zoneview.NodeDrained || replaced) && now.Sub(n.contact.lastSeen) >= nodeRetention
}

// Nodes returns all nodes in order of name. In a large zone that takes long: daemons use NodePage.
func (in *Inspector) Nodes(now time.Time) []zoneview.Node {
	all, _ := in.NodePage(now, "", math.MaxInt)
	return all
}

// Node returns one node, or nil.
func (in *Inspector) Node(now time.Time, name string) *zoneview.Node {
	n := in.fleet.byName[name]
	if n == nil || n.forgotten(now) {
		return nil
	}
	v := in.nodeView(now, n)
	return &v
}

// Largest returns the node with the most memory for each set of labels and restrictions. Lost and drained ones count.
func (in *Inspector) Largest(now time.Time) []zoneview.Node {
	out := []zoneview.Node{}
	for _, p := range in.fleet.profiles {
		var largest *node
		for _, n := range p.nodes {
			if (largest == nil || n.spec.memMB > largest.spec.memMB) && !n.forgotten(now) {
				largest = n
			}
		}
		if largest != nil {
			out = append(out, in.nodeView(now, largest))
		}
	}
	return out
}

func (in *Inspector) nodeView(now time.Time, n *node) zoneview.Node {
	v := zoneview.Node{
		Name: n.name, Zone: in.cfg.Zone, State: n.state(), Labels: n.listing.labels, Running: len(n.running),
		Live: n.health.live, Draining: n.health.draining, Quarantined: n.health.quarantined,
		Slots: n.spec.slots, Offered: n.spec.slots, Cores: n.spec.cores, ByUse: n.spec.usageBased, MemMB: n.spec.memMB,
		LimitAccelerator: n.spec.limitsAccelerator, Express: n.spec.express,
		LinkMbps: n.link.limitMbps, MeasuredMbps: math.Round(100*n.link.speed.mbps()) / 100,
		Class: n.spec.className, PricePerH: n.spec.price, EnergyClass: n.spec.energy,
		SlotsTaken: float64(n.load.shares) / api.WholeSlot, MemUsedMB: n.load.usedMB, PromisedMB: n.load.promisedMB(),
		Objects: len(n.cache.objects), ObjectBytes: n.cache.bytes, CacheMax: n.cache.maxBytes,
		SeenMsAgo: ms(now.Sub(n.contact.lastSeen)), HealthCheck: n.contact.healthCheck, Server: n.spec.server,
		S3Stores: n.s3Stores, CPUPressure: n.spec.pressure, CPUUsed: float64(n.spec.cpuUsed) / 1000,
		Restrictions: n.listing.restrictions, GVisor: n.spec.gvisor, Downloads: n.downloadViews(),
		Failing: n.failingFunctions(),
	}
	if times, since := n.slower(); times > 0 && n.health.live && n.spec.server == nil { // servers are unequal by nature
		v.Slower, v.SlowForMs = math.Round(10*times)/10, ms(now.Sub(since))
	}
	if n.health.cleared {
		v.KeptFor = in.queue.clearing.c.inv.ID
	}
	v.Sandboxes = slices.Grow(v.Sandboxes, len(n.holdings))
	for i := range n.holdings {
		s, places := n.holdings[i].box(), 1
		if s.h.fn != nil {
			places = s.h.fn.spec.CallsPerSandbox()
		}
		key, _, stamped := strings.Cut(s.h.key, "~")
		if stamped && s.h.fn == nil && s.idle+s.busy == 0 { // of earlier values of its secrets
			continue
		}
		idle := s.idle / places
		busy := api.ShareOf(s.idle+s.busy, places) - idle
		if s.servers > 0 && n.spec.server == nil {
			whole := s.whole()
			idle, busy = whole.idle, whole.busy
		}
		v.Sandboxes = append(v.Sandboxes, wire.SandboxReport{
			Function: key, State: s.state, Idle: idle, Busy: busy, MemoryMB: places * s.memMB,
		})
	}
	return v
}

// LogNodes returns the names of live nodes that can have output of the function "tenant/name": those that have code of
// it, once for each version, or all if they are no more than most.
func (in *Inspector) LogNodes(id string, most int) (names []string) {
	add := func(nodes []*node) {
		names = slices.Grow(names, len(nodes))
		for _, n := range nodes {
			if n.health.live {
				names = append(names, n.name)
			}
		}
	}
	if len(in.fleet.nodes) <= most {
		add(in.fleet.nodes)
		return names
	}
	for _, h := range in.fleet.holdingsOf[id] {
		add(h.nodes)
	}
	return names
}
