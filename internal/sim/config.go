package sim

import (
	"cmp"
	"fmt"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/nodeagent"
	"github.com/rubato-faas/rubato/learner"
	"github.com/rubato-faas/rubato/zonesched"
	"github.com/rubato-faas/rubato/zonesched/policy"
)

// Limits of a world.
const (
	MaxZones     = 256
	MaxNodes     = 65536 // per zone
	MaxFunctions = 65536 // the ID of a call has four hex digits for them
	MaxStreams   = 1 << 21
	MaxObjects   = 1 << 20 // in all object sets
	MaxChanges   = 65536
	maxZoneName  = api.MaxNameLen - len("-00000")
)

// Nodes is a group of equal nodes of a zone.
type Nodes struct {
	Count int
	// Core configures each node. The world sets its name and zone.
	Core nodeagent.Config
	// HideLink and HideClass keep Core.LinkMbps and Core.Class from the node, as if its operator had not set them. The
	// link is still that fast.
	HideLink, HideClass bool
	// Cores is the number of cores. If running computations want more, all slow down equally. 0 means that slots never
	// share a core.
	Cores float64
	// Speed is relative to the functions' run times, by Kernel; 0 means 1.
	Speed [kernels]float64
	// Drift changes speeds slowly over time, by a factor of exp(Drift * sin) with the period DriftPeriod. Each node has
	// its own phase.
	Drift       float64
	DriftPeriod time.Duration
	// Distance is the fixed part of the one-way latency to the zone's scheduler. StoreRTT is added to the transfer time
	// of each fetch.
	Distance time.Duration
	StoreRTT time.Duration
	// FetchPerMB is the CPU work of a fetch for each MB (10^6 bytes), on a core of speed 1. It runs during the
	// transfer.
	FetchPerMB time.Duration
	// Serial makes the link carry one transfer after another. Otherwise they share it equally.
	Serial bool
	// Duplex gives uploads their own direction of a link that is not Serial. Otherwise they share it with downloads.
	Duplex bool
	// MTBF is the mean time between crashes of a node (exponential); 0 means none. Repair is how long it is down.
	MTBF   time.Duration
	Repair time.Duration
	Server Server
}

// Configured returns what the group's nodes are told: Core with their cores, and without what is hidden.
func (g *Nodes) Configured() nodeagent.Config {
	cfg := g.Core
	if cfg.Cores = g.Cores; g.HideLink {
		cfg.LinkMbps = 0
	}
	if g.HideClass {
		cfg.Class = ""
	}
	return cfg
}

// Zone is one simulated zone.
type Zone struct {
	// Core configures the scheduler. Core.Zone is the zone's name. If Core.Seed is 0, it is drawn from the world's
	// seed.
	Core  zonesched.Config
	Nodes []Nodes
	// HostCores is the number of cores that all nodes of the zone share, beside each node's own limit. Use it if all
	// nodes run on one machine, as with `rubato up`. 0 means that every node is a separate machine. It makes a
	// simulation slower: each start or end of a computation looks at all nodes.
	HostCores float64
	// StoreMbps limits what all nodes together fetch from the object store; 0 means no limit. Peers lets them fetch
	// from each other. With either, downloads ignore Serial and FetchPerMB.
	StoreMbps float64
	Peers     bool
	// Rule, if set, creates the scheduling policy instead of the one that Core names. clock returns the time since the
	// beginning. Production policies need no clock, but some policies that are known to fail do.
	Rule func(clock func() time.Duration) policy.Policy
}

// Learning configures how zones learn.
type Learning struct {
	// Every is n to learn one of n samples; 0 means that there is no predictor. The first Eager samples of a zone
	// are all learned, as in production: a new forest needs them most, a trained one gains little.
	Every, Eager int
	// Publish is the minimum time between two forests for the zone's core; 0 means a new one after every sample.
	Publish time.Duration
	// Config is the size of the forests. The world sets its zone and seed. The zero value means learner.DefaultConfig.
	Config learner.Config
	// Retrain, if it has a window, replaces online learning and the exchange of trees.
	Retrain Retrain
	// Oracle gives the cores the ground truth instead of a learned predictor. This shows what perfect learning would
	// gain. KnowsNoise also gives them the noise of each call and its cold start, which shows what perfect knowledge
	// would gain. The time of a cold start then depends only on the seed and the call.
	Oracle, KnowsNoise bool
	// Noise multiplies each prediction by exp(Noise * standard normal), drawn once for each function and node.
	Noise float64
	// Fault is a deliberate error in the predictor, from FaultAt on.
	Fault   Fault
	FaultAt time.Duration
	// Exchange is the minimum time between two offers of trees by a zone. The coordinator merges them into the pool that
	// all zones share. 0 means no exchange.
	Exchange time.Duration
	// Freeze is the time from which the cores get no new forest; 0 means never.
	Freeze time.Duration
}

// Config configures a world. All random numbers follow from Seed.
type Config struct {
	Seed      uint64
	Zones     []Zone
	Functions []Function
	Objects   []ObjectSet
	Streams   []Stream
	// Trace has recorded calls in order of time. They replace streams, or add to them.
	Trace     []Recorded
	Changes   []Change
	Outages   []Outage
	Incidents []Incident
	// Latency is the mean one-way time of a message within a zone (exponential). Loss is the share of lost messages.
	Latency time.Duration
	Loss    float64
	// Late is added to the latency of all reports and completions from nodes. Stats subtract it from latencies.
	Late time.Duration
	// Between is the one-way time of a message between zones, and between a zone and the coordinator. Such messages are
	// never lost. Links replaces it for some pairs of zones. A window is as long as the shortest of them all.
	Between time.Duration
	Links   []Link
	// Heartbeat is the interval between two reports of a node.
	Heartbeat time.Duration
	Learn     Learning
	Router    Router
	// Warmup is the time at the beginning whose calls are not counted.
	Warmup time.Duration
	// Record keeps every event of the zones' cores with its time, for a replay. Keep keeps every response by call.
	Record, Keep bool
	// Stopwatch, if set, returns a real, monotonic time for Costs. It changes no event.
	Stopwatch func() time.Duration
}

// Validate returns the first error in the configuration.
func (c *Config) Validate() error {
	switch {
	case len(c.Zones) < 1 || len(c.Zones) > MaxZones:
		return invalid("%d zones: want 1-%d", len(c.Zones), MaxZones)
	case len(c.Functions) > MaxFunctions:
		return invalid("%d functions: want at most %d", len(c.Functions), MaxFunctions)
	case len(c.Streams) > MaxStreams:
		return invalid("%d streams of calls: want at most %d", len(c.Streams), MaxStreams)
	case len(c.Changes) > MaxChanges:
		return invalid("%d changes, counting each function: want at most %d", len(c.Changes), MaxChanges)
	case c.Latency < 0 || c.Latency > time.Minute:
		return invalid("latency %v: want 0-1m", c.Latency)
	case !(c.Loss >= 0 && c.Loss < 1):
		return invalid("loss %v: want at least 0 and below 1", c.Loss)
	case c.Late < 0 || c.Late > time.Minute:
		return invalid("reports late by %v: want 0-1m", c.Late)
	case !(c.Learn.Noise >= 0 && c.Learn.Noise <= 4) || c.Learn.Freeze < 0:
		return invalid("noise %v of predictions, frozen from %v on: want noise of 0-4 and no negative time",
			c.Learn.Noise, c.Learn.Freeze)
	case c.Learn.Fault > FaultSign || c.Learn.FaultAt < 0:
		return invalid("fault %d of the predictor from %v on: want 0-%d and no negative time",
			c.Learn.Fault, c.Learn.FaultAt, FaultSign)
	case len(c.Zones) > 1 && (c.Between < 10*time.Microsecond || c.Between > time.Minute):
		return invalid("%v between zones: want 10us-1m", c.Between)
	case c.Heartbeat < time.Millisecond:
		return invalid("heartbeat %v: want at least 1ms", c.Heartbeat)
	case c.Learn.Every < 0 || c.Learn.Eager < 0 || c.Learn.Publish < 0 || c.Learn.Exchange < 0:
		return invalid("learning one of %d samples, the first %d, forests every %v, offers every %v: want none negative",
			c.Learn.Every, c.Learn.Eager, c.Learn.Publish, c.Learn.Exchange)
	}
	if err := cmp.Or(c.Learn.Retrain.validate(), c.Router.validate(c.Zones)); err != nil {
		return err
	}
	for i := range c.Functions {
		f := &c.Functions[i]
		if err := f.validate(); err != nil {
			return err
		}
		if err := f.S3.validate(i, len(c.Functions)); err != nil {
			return fmt.Errorf("function %s: %w", f.Spec.ID(), err)
		}
	}
	for i := range c.Zones {
		if err := c.Zones[i].validate(); err != nil {
			return err
		}
	}
	for _, o := range c.Outages {
		if o.At < 0 || o.Zone < 0 || o.Zone >= len(c.Zones) || c.Router.Kind != NoRouter {
			return invalid("outage %+v: want a time, and a zone below %d that has a scheduler", o, len(c.Zones))
		}
	}
	pairs := map[[2]int]bool{}
	for i := range c.Links {
		l := &c.Links[i]
		pair := [2]int{min(l.A, l.B), max(l.A, l.B)}
		if l.A == l.B || pair[0] < 0 || pair[1] >= len(c.Zones) || pairs[pair] || l.Latency < 10*time.Microsecond ||
			l.Latency > time.Minute {
			return invalid("link %d: %+v: want two zones, each pair once, 10us-1m one way", i, *l)
		}
		if err := l.validate(); err != nil {
			return fmt.Errorf("link %d: %w", i, err)
		}
		pairs[pair] = true
	}
	count := 0
	for i := range c.Objects {
		if err := c.Objects[i].validate(); err != nil {
			return err
		}
		if count += c.Objects[i].Count; count > MaxObjects {
			return invalid("%d objects in all sets up to %s: want at most %d", count, c.Objects[i].Name, MaxObjects)
		}
	}
	callers := 0
	for i := range c.Streams {
		if err := c.Streams[i].validate(c); err != nil {
			return err
		}
		if err := c.Streams[i].checkCallers(); err != nil {
			return err
		}
		if callers += peakCallers(c.Streams[i].steps(c.Changes)); callers > MaxCallers {
			return invalid("%d callers in the streams up to %d: want at most %d", callers, i, MaxCallers)
		}
	}
	for i := range c.Trace {
		if err := c.Trace[i].validate(c); err != nil {
			return fmt.Errorf("recorded call %d: %w", i, err)
		}
	}
	for i := range c.Changes {
		ch := &c.Changes[i]
		if ch.At < 0 || ch.Function < -1 || ch.Function >= len(c.Functions) || !factor(ch.Run) || !factor(ch.PerMB) ||
			!factor(ch.Speed) || !factor(ch.Rate) {
			return invalid("change %d at %v: want a time, a function below %d (or -1) and factors of 0 to 10,000",
				i, ch.At, len(c.Functions))
		}
		if !ch.Sickness.isValid() {
			return invalid("change %d at %v: sick: want shares that add up to at most 1, and no negative number", i, ch.At)
		}
	}
	return nil
}

// invalid returns an api.ErrInvalid with this message.
func invalid(format string, args ...any) error {
	return fmt.Errorf("%w: %w", api.ErrInvalid, fmt.Errorf(format, args...))
}

// factor reports whether x is allowed as a factor for run times, speeds and rates.
func factor(x float64) bool { return x >= 0 && x <= 1e4 }

func (z *Zone) validate() error {
	if err := api.CheckName("zone", z.Core.Zone); err != nil {
		return err
	}
	if len(z.Core.Zone) > maxZoneName {
		return invalid("zone %s: want a name of at most %d characters", z.Core.Zone, maxZoneName)
	}
	if !(z.StoreMbps >= 0 && z.StoreMbps <= 1e9) {
		return invalid("zone %s: a store of %v Mbit/s: want 0 (no limit) to 1e9", z.Core.Zone, z.StoreMbps)
	}
	if !(z.HostCores >= 0 && z.HostCores <= 1e6) {
		return invalid("zone %s: %v cores of the host: want 0 (every node has its own) to 1e6", z.Core.Zone, z.HostCores)
	}
	count := 0
	for i := range z.Nodes {
		g := &z.Nodes[i]
		count += max(g.Count, 0)
		if err := g.Server.validate(); err != nil {
			return fmt.Errorf("zone %s, nodes %d: %w", z.Core.Zone, i, err)
		}
		ok := g.Count >= 0 && g.Cores >= 0 && g.Drift >= 0 && g.Drift <= 2 && g.Distance >= 0 && g.StoreRTT >= 0 &&
			g.FetchPerMB >= 0 && g.MTBF >= 0 && g.Repair >= 0 &&
			(g.Drift == 0 || g.DriftPeriod > 0) && (g.MTBF == 0 || g.MTBF >= time.Millisecond)
		for _, v := range g.Speed {
			ok = ok && (v == 0 || v >= .01 && v <= 100)
		}
		if !ok {
			return invalid("zone %s, nodes %d: %+v: want nothing negative, speeds of 0.01-100, a drift of at most 2 with its "+
				"period, 1ms or more between crashes", z.Core.Zone, i, *g)
		}
	}
	if count > MaxNodes {
		return invalid("zone %s: %d nodes: want at most %d", z.Core.Zone, count, MaxNodes)
	}
	return nil
}
