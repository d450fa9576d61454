package disasters

import (
	"fmt"
	"time"

	"github.com/rubato-faas/rubato/internal/sim"
	"github.com/rubato-faas/rubato/internal/sim/naive"
	"github.com/rubato-faas/rubato/zonesched"
	"github.com/rubato-faas/rubato/zonesched/policy"
)

// disasters lists all disasters, in the order of the page.
var disasters = []Disaster{
	{
		// After a burst the queue is long. Cold starts for it evict warm sandboxes, and so cause the next cold starts.
		Name: "Cold-start spiral after a burst", Scenario: "spiral.yaml",
		Before: beforeBurst,
		naive:  headOfQueue,
		Failed: spirals,
		Passed: recovers,
	},
	{
		// The same with a burst so long that the queue is served by age, and cold starts that take as long as fifteen runs.
		Name: "Cold-start spiral after a long burst", Scenario: "spiral-deep.yaml",
		Before: beforeBurst,
		naive:  headOfQueue,
		Failed: func(f *Outcome) bool { return 10*f.Naive.Succeeded < f.Naive.Calls },
		Passed: servesAll,
	},
	{
		// A free slot goes to the oldest call even if another call has a warm sandbox there.
		Name: "Cold-start spiral, first come, first served", Scenario: "spiral.yaml",
		Before: beforeBurst,
		naive:  broken("first come, first served", func(p policy.Policy) policy.Policy { return naive.FIFO{Policy: p} }),
		Failed: spirals,
		Passed: recovers,
	},
	{
		// Each call by itself gains by a cold start, since its warm sandbox is busy for longer. Together they fill the zone.
		Name: "Cold-start spiral, cold starts in a full zone", Scenario: "spiral-deep.yaml",
		Before: beforeBurst,
		naive: broken("cold starts in a full zone",
			func(p policy.Policy) policy.Policy { return naive.ColdInFull{Policy: p} }),
		Failed: func(f *Outcome) bool { return 2*f.Naive.Succeeded < f.Naive.Calls },
		Passed: servesAll,
	},
	{
		// DelayMax bounds the wait beside a free slot. Applied in a full zone it forces cold starts on every old call.
		Name: "Cold-start spiral, forced by delay_max", Scenario: "spiral-deep.yaml",
		Before: beforeBurst,
		naive: contender{name: "delay_max forces cold starts",
			rule: func(cfg policy.Config, _ func() time.Duration) policy.Policy {
				return naive.ForceOld{Policy: rubato(cfg), MaxMs: delayMaxMs(cfg)}
			}},
		Failed: func(f *Outcome) bool { return 10*f.Naive.Succeeded < f.Naive.Calls },
		Passed: servesAll,
	},
	{
		// For each call that finds no idle sandbox another one is started, and most are not needed.
		Name: "Unbounded prewarming", Scenario: "spiral-speculation.yaml",
		Before: beforeBurst,
		naive:  broken("prewarms without a limit", func(p policy.Policy) policy.Policy { return naive.Speculate{Policy: p} }),
		Failed: func(f *Outcome) bool {
			const startSeconds, slotSeconds = 1.5, 32 * 52 // of the scenario
			return f.Naive.MeanMs > 2*f.Ours.MeanMs && f.Naive.Prewarmed > 2*f.Ours.Prewarmed &&
				float64(f.Naive.Prewarmed)*startSeconds > .25*slotSeconds
		},
		Passed: recovers,
	},
	{
		// Memory holds one sandbox of each function. A second one evicts the only sandbox of another function.
		Name: "Cascading evictions", Scenario: "push-out.yaml",
		naive: broken("ignores the cost of evictions",
			func(p policy.Policy) policy.Policy { return naive.PushOut{Policy: p} }),
		Failed: func(f *Outcome) bool { return f.Naive.MeanMs > 1.5*f.Ours.MeanMs && f.Naive.Cold > 2*f.Ours.Cold },
		// The longest wait is a predicted start, and then a start that another call has begun. Starts take 1.5 s, and the
		// slowest up to twice that.
		Passed: func(f *Outcome) bool {
			return f.Ours.Cold < 1./12 && f.Ours.MaxDelayMs < 3010 && f.Ours.MaxWaitMs < 5000
		},
	},
	{
		// The timer restarts with each hit, so it never expires where hits are frequent, and one node gets all calls.
		Name: "Unbounded waiting", Scenario: "reset-timer.yaml",
		naive: contender{name: "timer reset by hits", rule: func(_ policy.Config, clock func() time.Duration) policy.Policy {
			return &naive.ResetTimer{WaitMs: 2000, Clock: clock}
		}},
		Failed: func(f *Outcome) bool { return f.Naive.Node > .9 && f.Naive.MaxWaitMs > 6000 },
		Passed: func(f *Outcome) bool { return f.Ours.Unserved == 0 && f.Ours.MaxWaitMs < 3000 && f.Ours.Node < .67 },
	},
	{
		// The view of the nodes is a second old, and ties go to the first node.
		Name: "Herding on the least loaded node", Scenario: "herd.yaml",
		naive: contender{name: "least loaded, from stale reports",
			rule: func(_ policy.Config, clock func() time.Duration) policy.Policy {
				return &naive.Herd{IntervalMs: 1000, Clock: clock}
			}},
		Failed: func(f *Outcome) bool { return f.Naive.MeanMs > 2*f.Ours.MeanMs },
		Passed: func(f *Outcome) bool { return f.Ours.Node < .125 },
	},
	{
		// One node has a sandbox, and all calls wait for it.
		Name: "Herding on the only warm node", Scenario: "herd-warm.yaml",
		naive: contender{name: "the node that was warm first",
			rule: func(cfg policy.Config, _ func() time.Duration) policy.Policy {
				return naive.FirstWarmNode{MaxMs: delayMaxMs(cfg)}
			}},
		Failed: func(f *Outcome) bool { return f.Naive.Node > .375 && f.Naive.MeanMs > 10*f.Ours.MeanMs },
		Passed: func(f *Outcome) bool { return f.Ours.Unserved == 0 && f.Ours.MeanMs < 60 && f.Ours.MaxWaitMs < 300 },
	},
	{
		// A call waits for the node that was expected to be free first, though another one is free earlier.
		Name: "Bound to the reserved node", Scenario: "bind-hard.yaml",
		naive: broken("bound to its first reservation",
			func(p policy.Policy) policy.Policy { return naive.BindHard{Policy: p} }),
		Failed: func(f *Outcome) bool {
			return f.Naive.MaxWaitMs > 1.5*f.Ours.MaxWaitMs && f.Naive.WaitMs > f.Ours.WaitMs
		},
		Passed: func(f *Outcome) bool { return f.Ours.Unserved == 0 && f.Ours.MaxWaitMs < 3000 },
	},
	{
		// Run times have a heavy tail and cold starts are cheap.
		Name: "Waiting for a sandbox that stays busy", Scenario: "heavy-tails.yaml",
		naive: alwaysWait, reference: &neverWaits,
		Failed: func(f *Outcome) bool { return f.Naive.MeanMs > f.Reference.MeanMs+60 },
		Passed: func(f *Outcome) bool {
			return f.Ours.MeanMs < f.Reference.MeanMs+10 && 4*f.Ours.Declined < f.Naive.Declined
		},
	},
	{
		// Calls with a warm sandbox go first, and the load stays above 1. A call without one never runs.
		Name: "Starvation in a full zone", Scenario: "starvation.yaml",
		naive: broken("warm sandboxes first, without aging",
			func(p policy.Policy) policy.Policy { return naive.NoAging{Policy: p} }),
		Failed: func(f *Outcome) bool { return f.Naive.MaxWaitMs > 24_000 },
		// The slots can run 4,800 calls in 30 s, and starts take some of that. How many calls are rejected depends on how
		// many arrive.
		Passed: func(f *Outcome) bool { return f.Ours.MaxWaitMs < 12_000 && f.Ours.Succeeded > 4400 },
	},
	{
		// Each pair of function and node has its own prediction error.
		Name: "Predictions that are 35 % off", Scenario: "noise.yaml", oracle: true,
		naive: trustsPredictions, reference: &plainDelay,
		Failed: func(f *Outcome) bool { return f.Naive.MeanMs > 1.45*f.Reference.MeanMs },
		Passed: func(f *Outcome) bool { return f.Ours.Unserved == 0 && f.Ours.MeanMs <= f.Reference.MeanMs },
	},
	stale(time.Second), stale(5 * time.Second), stale(20 * time.Second),
	{
		// Run times change in mid-run, and the forest has learned the old ones.
		Name: "Fast nodes become slow", Scenario: "inverted.yaml", reference: &neverWaits,
		naive: contender{name: "a frozen forest",
			change: func(c *sim.Config) { c.Learn.Freeze = 20 * time.Second }},
		Failed: func(f *Outcome) bool { return f.Naive.MeanMs > 1.5*f.Ours.MeanMs },
		Passed: func(f *Outcome) bool { return f.Ours.MeanMs < 1.1*f.Reference.MeanMs },
	},
	{
		// From 20 s on the forest mistakes slow nodes for fast ones, and its own error does not show it.
		Name: "A wrong model, trusted", Scenario: "model-sign.yaml", sign: 20 * time.Second, reference: &leastLoaded,
		naive:  noBreakers,
		Failed: func(f *Outcome) bool { return f.Naive.MeanMs > 2*f.Reference.MeanMs },
		Passed: func(f *Outcome) bool { return f.Ours.Dropped > 0 && f.Ours.MeanMs < 1.5*f.Reference.MeanMs },
	},
	{
		// The same where the forest stays in use (keep_forest): calls wait for slow nodes.
		Name: "A wrong model, waited for", Scenario: "model-sign.yaml", sign: 20 * time.Second,
		naive: noBreakers,
		ours:  contender{name: "rubato, keep_forest", change: keepForest},
		reference: &contender{name: "rubato, keep_forest, never waits",
			change: func(c *sim.Config) { keepForest(c); neverWaits.change(c) }},
		Failed: func(f *Outcome) bool { return f.Naive.MeanMs > 1.3*f.Reference.MeanMs },
		Passed: func(f *Outcome) bool { return f.Ours.Stopped > 0 && f.Ours.MeanMs < 1.1*f.Reference.MeanMs },
	},
	{
		// The same, and `rubato policy --mode off` after 5 s.
		Name: "A wrong model, disabled by the operator", Scenario: "model-sign.yaml", sign: 20 * time.Second,
		reference: &leastLoaded,
		naive:     contender{name: "rubato, keep_forest, nobody intervenes", change: keepForest},
		ours: contender{name: "rubato, keep_forest, off from 25 s on", change: keepForest,
			command: &command{at: 25 * time.Second, rule: "rubato", mode: zonesched.ModeOff}},
		Failed: func(f *Outcome) bool { return f.Naive.MeanMs > 1.2*f.Reference.MeanMs },
		Passed: func(f *Outcome) bool { return f.Ours.MeanMs < 1.1*f.Reference.MeanMs },
	},
	{
		// A hung call always seems about to finish, so another call keeps waiting for its sandbox.
		Name: "A hung call without a deadline", Scenario: "no-deadline.yaml",
		naive: broken("rubato without delay_max",
			func(p policy.Policy) policy.Policy { return naive.NoDelayMax{Policy: p} }),
		Failed: func(f *Outcome) bool { return f.Naive.MaxDelayMs > 5000 },
		// The limit grows to the predicted start, which takes 3 s on average, and up to twice that.
		Passed: func(f *Outcome) bool { return f.Ours.MaxDelayMs < 5500 },
	},
	{
		// Waiting would pay, but the functions have delay off.
		Name: "Calls delayed despite --no-delay", Scenario: "delay-off.yaml",
		naive: broken("rubato, ignores --no-delay",
			func(p policy.Policy) policy.Policy { return naive.IgnoreDelayOff{Policy: p} }),
		Failed: func(f *Outcome) bool { return f.Naive.Declined > 100 && f.Naive.MaxDelayMs > 50 },
		Passed: func(f *Outcome) bool { return f.Ours.Declined == 0 && f.Ours.MaxDelayMs == 0 && f.Ours.Unserved == 0 },
	},
	{
		// The call is late already. A cold start would make it later and take a slot from others.
		Name: "Deadlines that cannot be met", Scenario: "too-late.yaml",
		naive: broken("waits only while the deadline can be met",
			func(p policy.Policy) policy.Policy { return naive.StrictDeadline{Policy: p} }),
		Failed: func(f *Outcome) bool { return f.Naive.Cold > 2*f.Ours.Cold && f.Naive.Miss > f.Ours.Miss },
		Passed: func(f *Outcome) bool { return f.Ours.Miss < .1 },
	},
}

// spirals reports whether the zone is full of cold starts long after the burst.
func spirals(f *Outcome) bool { return f.Naive.Cold > .5 && f.Naive.Init > .5 && f.Naive.Unserved > 0 }

func recovers(f *Outcome) bool { return f.Ours.Cold < f.Ours.Before+.02 && f.Ours.Unserved == 0 }

func servesAll(f *Outcome) bool { return f.Ours.Succeeded == f.Ours.Calls && f.Ours.Cold < .05 }

var noBreakers = broken("rubato without circuit breakers",
	func(p policy.Policy) policy.Policy { return naive.NoBreakers{Policy: p} })

var leastLoaded = contender{name: "least loaded", change: func(c *sim.Config) {
	for i := range c.Zones {
		c.Zones[i].Core.Policy = "least-loaded"
	}
}}

var beforeBurst = [2]time.Duration{18 * time.Second, 24 * time.Second}

var headOfQueue = broken("head of the queue",
	func(p policy.Policy) policy.Policy { return naive.HeadOfQueue{Policy: p} })

func stale(late time.Duration) Disaster {
	return Disaster{
		Name:     fmt.Sprintf("Reports that are %g s late", late.Seconds()),
		Scenario: "stale.yaml", Late: late, reference: &neverWaits,
		naive:  alwaysWait,
		Failed: func(f *Outcome) bool { return f.Naive.MeanMs > 1.5*f.Reference.MeanMs },
		Passed: func(f *Outcome) bool { return f.Ours.MeanMs < 1.25*f.Reference.MeanMs },
	}
}
