package zonesched

import (
	"math"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/zonesched/breaker"
	"github.com/rubato-faas/rubato/zonesched/policy"
	"github.com/rubato-faas/rubato/zonesched/record"
)

// Inspector reads a Zone's state. It has the zone's fields, but none of its methods: it emits no
// action and changes no decision. Do not use it concurrently with the zone.
type Inspector Zone

// Inspect returns the zone's inspector.
func (z *Zone) Inspect() *Inspector { return (*Inspector)(z) }

// KnowsNodes reports whether this scheduler has received heartbeats for so long that it knows all nodes.
func (in *Inspector) KnowsNodes(now time.Time) bool {
	return in.term.KnowsNodes(now)
}

// Reported counts the nodes that were live at the time alive, or have come since, and how many of them have reported
// since the time asked. withoutHello of these lack their leader's hello. Nodes that are about to stop do not count.
func (in *Inspector) Reported(alive, asked time.Time) (reported, withoutHello, known int) {
	for _, n := range in.fleet.nodes {
		if n.health.draining || alive.Sub(n.contact.lastSeen) > in.cfg.NodeTimeout {
			continue
		}
		known++
		if n.contact.lastSeen.Add(-n.contact.late).Before(asked) { // it must be sent since then, not only read
			continue
		}
		reported++
		if n.contact.wantsHello {
			withoutHello++
		}
	}
	return reported, withoutHello, known
}

// Load counts the slots in service, the busy ones, and the waiting calls.
func (in *Inspector) Load() zoneview.Load {
	l := zoneview.Load{Slots: in.fleet.totals.slots, Busy: in.fleet.totals.busy}
	for _, c := range in.queue.waiting {
		if c.delayed {
			l.Delayed++
		} else {
			l.Queued++
		}
	}
	return l
}

// Serves reports whether the zone has a node in service, or another zone that takes its calls.
func (in *Inspector) Serves(now time.Time) bool {
	takesCalls := func(g *grantIn) bool { return now.Before(g.forAll) }
	return in.fleet.totals.slots > 0 || slices.ContainsFunc(in.peers.byName, takesCalls)
}

// Forwarding reports whether a call is in progress in another zone, or here for another one. It looks at all calls.
func (in *Inspector) Forwarding() bool {
	for _, c := range in.peers.calls {
		if c.state == callForwarded || c.inv.Forwarded != "" {
			return true
		}
	}
	return false
}

// RequestShares adds to a digest which zones this one wants to reach whatever its load: see api.Digest.Pins.
func (in *Inspector) RequestShares(now time.Time, d *api.Digest) {
	d.HomeZones = in.cfg.HomeZones
	d.Pins = in.peers.pinnedZones()
	d.InputSites = in.peers.recentInputSites(now)
	if in.peers.wantsFasterZones(now) {
		d.Speeds, d.Probing = in.peers.speeds(now), true
	}
}

// DescribeLinks adds the estimates of the links to other zones to a digest, and the budget for them.
func (in *Inspector) DescribeLinks(now time.Time, d *api.Digest) {
	d.Links = in.peers.estimates(now)
	if b := in.peers.budget.view(now); b.LimitBytes > 0 {
		d.Budget = &b
	}
}

// Usage sums up what calls and sandboxes use. It looks at all nodes.
func (in *Inspector) Usage() (u zoneview.Usage) {
	taken := 0
	for _, n := range in.fleet.nodes {
		if n.health.live {
			u.Running += len(n.running)
			u.MemMB += n.spec.memMB
			u.MemUsedMB += n.load.usedMB
			u.PromisedMB += n.load.promisedMB()
			taken += n.load.shares
		}
	}
	u.SlotsTaken = float64(taken) / api.WholeSlot
	return u
}

// FunctionUse returns what calls of the current version of "tenant/name" need.
func (in *Inspector) FunctionUse(now time.Time, id string) (u api.FunctionUse) {
	if f := in.fleet.fns[id]; f != nil {
		m, places := &f.h.use, f.spec.CallsPerSandbox()
		u = api.FunctionUse{
			Calls: m.calls, HeldMB: places * m.heldMB, PeakMB: places * m.mostMB, Share: int(math.Ceil(m.share.v)),
			S3: m.s3, Starts: f.startStats(now),
		}
	}
	return u
}

// Kinds returns at most limit kinds of nodes in service, without those that another kind covers. Only labels and
// memory that some function needs count.
func (in *Inspector) Kinds(limit int) []api.NodeKind {
	var asked api.NodeKind
	tags, runs := map[string]bool{}, map[string]bool{api.RunsModels: true}
	for f := range in.fleet.index.oneOfEach(byNeeds) {
		need := &f.needs
		asked.MemoryMB = max(asked.MemoryMB, f.leastMB())
		asked.Labels.Arch, asked.Labels.Accelerator = max(asked.Labels.Arch, need.Arch), max(
			asked.Labels.Accelerator, need.Accelerator,
		)
		for _, t := range need.Tags {
			tags[t] = true
		}
		for _, r := range need.Runs {
			runs[r] = true
		}
	}
	if in.fleet.lacksKey() { // so the coordinator connects this zone with one that has the key
		delete(runs, api.RunsSecrets)
	}
	var out []api.NodeKind
	for _, p := range in.fleet.profiles {
		k := api.NodeKind{MemoryMB: min(p.largestIn(), asked.MemoryMB), Excludes: p.restrictions.Excludes()}
		if k.Labels.Models = p.labels.Models; slices.Contains(p.labels.Runs, api.RunsModels) {
			k.MemoryMB = 0
		}
		if asked.Labels.Arch != "" {
			k.Labels.Arch = p.labels.Arch
		}
		if asked.Labels.Accelerator != "" {
			k.Labels.Accelerator = p.labels.Accelerator
		}
		for _, t := range p.labels.Tags {
			if tags[t] {
				k.Labels.Tags = append(k.Labels.Tags, t)
			}
		}
		for _, r := range p.labels.Runs {
			if runs[r] {
				k.Labels.Runs = append(k.Labels.Runs, r)
			}
		}
		if p.totals.slots == 0 || slices.ContainsFunc(out, func(o api.NodeKind) bool { return o.Covers(&k) }) {
			continue
		}
		out = append(slices.DeleteFunc(out, func(o api.NodeKind) bool { return k.Covers(&o) }), k)
	}
	return out[:min(len(out), limit)]
}

// FunctionLoad is a function's traffic and typical run time.
type FunctionLoad struct {
	Function string
	RatePerS float64
	MeanMs   float64
}

// FunctionLoads returns at most limit functions with traffic, in order of name. Published versions that are not the
// newest are left out.
func (in *Inspector) FunctionLoads(now time.Time, limit int) []FunctionLoad {
	var out []FunctionLoad
	for id, f := range in.fleet.index.measured.All() {
		if len(out) >= limit {
			break
		}
		out = append(out, FunctionLoad{Function: id, RatePerS: f.rate(now), MeanMs: f.runMs.v})
	}
	return out
}

// Functions returns the current versions, in order of name.
func (in *Inspector) Functions() []api.Function {
	out := make([]api.Function, 0, len(in.fleet.fns))
	for _, id := range sortedKeys(in.fleet.fns) {
		out = append(out, *in.fleet.fns[id].spec)
	}
	return out
}

// Function returns the current version of "tenant/name".
func (in *Inspector) Function(id string) (api.Function, bool) {
	f := in.fleet.fns[id]
	if f == nil {
		return api.Function{}, false
	}
	return *f.spec, true
}

// DelayedSafely reports whether a call is delayed and still has time to start on a free node and meet its deadline.
// That is true of every delayed call without a deadline.
func (in *Inspector) DelayedSafely(now time.Time, id string) bool {
	c := in.calls[id]
	return c != nil && c.delayed && c.latest.After(now)
}

// InProgress is how many calls are in progress.
func (in *Inspector) InProgress() int { return len(in.calls) }

// Idle reports whether no call is in progress.
func (in *Inspector) Idle() bool { return len(in.calls) == 0 }

// PolicyConfig returns the policy's settings.
func (in *Inspector) PolicyConfig() policy.Config { return in.cfg.PolicyConfig }

// PolicyName is the name of the configured policy.
func (in *Inspector) PolicyName() string { return in.policies.configured.Name() }

// Waiting is how many calls wait.
func (in *Inspector) Waiting() int { return len(in.queue.waiting) }

// Tenants returns the tenants that have had calls recently, in order of name.
func (in *Inspector) Tenants(now time.Time) []zoneview.TenantLoad {
	out := make([]zoneview.TenantLoad, 0, len(in.queue.tenants.byName))
	for _, name := range sortedKeys(in.queue.tenants.byName) {
		u := in.queue.tenants.byName[name]
		out = append(out, zoneview.TenantLoad{Tenant: name, Running: u.running, Waiting: u.waiting, SlotS: u.own(now)})
	}
	return out
}

// Mode is the mode of the zone.
func (in *Inspector) Mode() Mode { return in.policies.zoneMode() }

// FunctionModes are the functions with their own mode, by "tenant/name". The caller must not change the map.
func (in *Inspector) FunctionModes() map[string]Mode { return in.policies.modes }

// WaitingBreaker returns the state of the circuit breaker of waiting.
func (in *Inspector) WaitingBreaker() breaker.WaitingView { return in.policies.waitBreaker.View() }

// ForestBreaker returns the state of the circuit breaker of the forest.
func (in *Inspector) ForestBreaker() breaker.ForestView {
	v := in.policies.forestBreaker.View()
	v.Lost = in.policies.forestDropped()
	return v
}

// Counters returns a copy of the counters.
func (in *Inspector) Counters() zoneview.Counters { return in.counters }

// FailoverImpact returns what is known so far of the last failover.
func (in *Inspector) FailoverImpact() zoneview.FailoverImpact { return in.records.impact }

// Decision returns a copy of the record of a call. If other calls have overwritten it while this one waits or runs, the
// result says what is known of the call, without the reasons of the decision.
func (in *Inspector) Decision(id string) (record.Decision, bool) {
	c := in.calls[id]
	if d, ok := in.records.Get(id); ok || c == nil {
		return d, ok
	}
	d := record.New(id)
	in.records.describe(&d, c)
	if d.Kind = c.kind.String(); c.state == callRunning {
		d.Timing.Node = c.run.node.name
	}
	return d, true
}

// Decisions returns copies of records from sequence since on, see record.Ring.Since.
func (in *Inspector) Decisions(since uint64, limit int) ([]record.Decision, uint64) {
	return in.records.Since(since, limit)
}

// Ended returns copies of the records of calls that have completed, see record.Ring.Ended.
func (in *Inspector) Ended(since uint64, limit int) (out []record.Decision, next, lost uint64) {
	return in.records.Ended(since, limit)
}
