package randomzones

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sim"
	"github.com/rubato-faas/rubato/zonesched"
)

// A call is stranded if it waits long or fails, although another zone could have served it:
//   - That zone may run it. The zone and its link were healthy and idle from idleFor before the call to its end.
//   - With the link and a cold start, the zone would have taken half of the call's time, or of a failed call's budget.
//   - No fault began while the call was in flight.
//
// An error that the function returns is exempt, since it may be the caller's. So is a call with an affinity key.
const (
	idleFor = 10 * time.Second
	// longWait is how much longer than its run in its own zone a call must take.
	longWait = time.Second
	// A fleet passes with so many stranded calls, or with this share of its calls.
	allowedStranded, allowedStrandedShare = 5, 0.01
)

// stranding counts the stranded calls of a run.
type stranding struct {
	calls, stranded int
	first           string
}

func (s stranding) isTolerable() bool {
	return float64(s.stranded) <= max(allowedStranded, allowedStrandedShare*float64(s.calls))
}

// finished is a call with its outcome.
type finished struct {
	*sim.Visit
	ended time.Duration
	code  api.Code
}

// strandCheck finds stranded calls by the simulator's ground truth.
type strandCheck struct {
	stranding
	w   *sim.World
	cfg *sim.Config
	// faults has the times at which a fault begins, or a speed changes.
	faults []time.Duration
	// changes are those of speeds and health, without those of rates.
	changes []sim.Change
	// These are by the caller's zone: the calls since the last tick, and the zones that may take them.
	finished [][]finished
	targets  [][]target
}

// target is another zone, with the last time at which it or its link was not idle.
type target struct {
	zone   int
	busyAt time.Duration
}

// checkStranding takes the world's OnVisit.
func checkStranding(w *sim.World, cfg *sim.Config) *strandCheck {
	zones := len(cfg.Zones)
	c := &strandCheck{
		w: w, cfg: cfg, faults: faultsOf(cfg), finished: make([][]finished, zones), targets: make([][]target, zones),
	}
	for _, change := range cfg.Changes {
		if change.Rate == 0 {
			c.changes = append(c.changes, change)
			c.faults = append(c.faults, change.At)
		}
	}
	for from := range zones {
		w.OnVisit(from, func(v *sim.Visit, code api.Code) { c.add(from, v, code) })
		for to := range zones {
			if to != from && cfg.Zones[to].Core.Tier != api.TierEdge {
				c.targets[from] = append(c.targets[from], target{zone: to})
			}
		}
	}
	return c
}

func faultsOf(cfg *sim.Config) (times []time.Duration) {
	for _, in := range cfg.Incidents {
		if in.Kind != sim.Deploy {
			times = append(times, in.At)
		}
	}
	for _, o := range cfg.Outages {
		times = append(times, o.At)
	}
	for _, l := range cfg.Links {
		for _, change := range l.Changes {
			times = append(times, change.At)
		}
	}
	return times
}

// add is safe for concurrent use by different zones.
func (c *strandCheck) add(zone int, v *sim.Visit, code api.Code) {
	if v.Began >= c.cfg.Warmup {
		c.finished[zone] = append(c.finished[zone], finished{v, c.w.ZoneNow(zone), code})
	}
}

// run advances the world, and judges the calls that finish.
func (c *strandCheck) run(until time.Duration) {
	for c.w.Now() < until {
		c.w.Run(min(c.w.Now()+zonesched.TickInterval, until))
		for from := range c.targets {
			c.sample(from)
			for _, call := range c.finished[from] {
				c.judge(from, call)
			}
			c.finished[from] = c.finished[from][:0]
		}
	}
}

// drain runs until no call is open, or until limit.
func (c *strandCheck) drain(ctx context.Context, limit time.Duration) {
	for c.w.Open() > 0 && c.w.Now() < limit && ctx.Err() == nil {
		c.run(c.w.Now() + time.Second)
	}
}

func (c *strandCheck) sample(from int) {
	now := c.w.Now()
	for i := range c.targets[from] {
		t := &c.targets[from][i]
		hasChanged := slices.ContainsFunc(c.changes, func(change sim.Change) bool {
			isRecent := change.At <= now && change.At > now-zonesched.TickInterval
			hitsZone := len(change.Zones) == 0 || slices.Contains(change.Zones, t.zone)
			return isRecent && hitsZone
		})
		if hasChanged || !c.w.IsIdle(t.zone) || !c.w.IsLinkIdle(from, t.zone) {
			t.busyAt = now
		}
	}
}

func (c *strandCheck) judge(from int, call finished) {
	c.calls++
	inv, function := call.Call(), &c.cfg.Functions[call.Function]
	sawFault := slices.ContainsFunc(c.faults, func(at time.Duration) bool { return call.Began <= at && at <= c.w.Now() })
	if sawFault || inv.Local || inv.Affinity != "" || call.code == api.CodeFunction {
		return
	}
	took := call.ended - call.Began
	limit := took / 2
	if call.code != api.CodeOK {
		limit = cmp.Or(function.HangUp, function.Spec.Timeout) / 2
	} else if run, _ := c.w.IdleTimes(call.Visit, from, from); took-run < longWait {
		return
	}
	for _, t := range c.targets[from] {
		name := c.cfg.Zones[t.zone].Core.Zone
		mayRun := len(function.Spec.Sites) == 0 || slices.Contains(function.Spec.Sites, name)
		run, overhead := c.w.IdleTimes(call.Visit, from, t.zone)
		if mayRun && t.busyAt+idleFor <= call.Began && run+overhead <= limit {
			c.stranded++
			c.first = cmp.Or(c.first, fmt.Sprintf("%s at %.1f s in %s: %v after %.1f s; %s would have taken %.1f s",
				function.Spec.Name, call.Began.Seconds(), c.cfg.Zones[from].Core.Zone, cmp.Or(call.code, "ok"),
				took.Seconds(), name, (run+overhead).Seconds()))
			return
		}
	}
}

// strandedFleet is the result of the check in one fleet.
type strandedFleet struct {
	*fleet
	stranding
}

// reportStranded prints the fleets with stranded calls, and fails the test if one has too many.
func reportStranded(t *testing.T, w io.Writer, fleets []strandedFleet) {
	over := 0
	for _, f := range fleets {
		if f.stranded > 0 {
			fmt.Fprintf(w, "%s strands %d of %d calls, first %s\n", f.name(), f.stranded, f.calls, f.first)
		}
		if !f.isTolerable() {
			over++
		}
	}
	fmt.Fprintf(w, "%d of %d fleets strand over %d calls and over %g%% beside an idle zone\n",
		over, len(fleets), allowedStranded, 100*allowedStrandedShare)
	if exceedsShare(over, len(fleets), 0) {
		t.Error("too many calls wait or fail beside an idle zone")
	}
}

// scenarioText is a workload that is given as YAML.
type scenarioText string

func (s scenarioText) yaml(bool) string { return string(s) }

func TestCallsBesideAnIdleHubAreFound(t *testing.T) {
	// Four callers share the site's slot. Unless it forwards, a pin keeps them there.
	const text = `{name: full, duration: 40s, warmup: 15s, learn: {trees: 1}, %s
network: {links: [{from: shop, to: hub, rtt: 20ms, mbps: 20, %s}]},
functions: [{name: f, run: 1s, %s calls: {%s callers: [{at: 0s, count: 4}]}}],
zones: [{name: shop, site: true, nodes: [{count: 1, class: a, slots: 1, memory_mb: 8192}]},
        {name: hub, share: 0, nodes: [{count: 1, class: b, slots: 32, memory_mb: 32768}]}]}`
	const sickHub = "incidents: [{kind: fail, zone: hub, at: 0s, for: 35s}],"
	for name, c := range map[string]struct {
		top, link, function, calls string
		forwards, wantStranded     bool
	}{
		"forwarding":    {forwards: true},
		"long waits":    {wantStranded: true},
		"failures":      {calls: "hang_up: 2500ms,", wantStranded: true},
		"short budget":  {calls: "hang_up: 1500ms,"},
		"local calls":   {calls: "local: true,"},
		"pinned":        {function: "sites: [shop],"},
		"slow hub":      {function: "in: {hub: {run: 3}},"},
		"large results": {function: "response: 5MB,"},
		"cut link":      {link: "changes: [{at: 0s, cut: true}]"},
		"sick hub":      {top: sickHub},
		"faults":        {link: "changes: [{at: 17s}, {at: 20s}, {at: 23s}, {at: 26s}, {at: 29s}, {at: 32s}, {at: 35s}]"},
	} {
		cfg, err := configOf(scenarioText(fmt.Sprintf(text, c.top, c.link, c.function, c.calls)), rubato, 1)
		if err != nil {
			t.Fatal(name, err)
		}
		simulated := cfg
		if !c.forwards { // the check does not see this pin
			simulated.Functions = slices.Clone(cfg.Functions)
			simulated.Functions[0].Spec.Sites = []string{"shop"}
		}
		w, err := sim.New(simulated)
		if err != nil {
			t.Fatal(name, err)
		}
		check := checkStranding(w, &cfg)
		check.run(cfg.Streams[0].Until)
		if check.calls == 0 || check.isTolerable() == c.wantStranded {
			t.Errorf("%s: %+v", name, check.stranding)
		}
	}
}
