package policy

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/rubato-faas/rubato/api"
)

// In a full zone, calls that match the node come first: they find everything there, or no node is much better for
// them. Then come calls that need a cold start, or a fetch that another node would not need.
func TestSaturatedOrder(t *testing.T) {
	p := &Rubato{cfg: DefaultConfig()}
	call := Call{WaitedMs: 100, DeadlineMs: math.Inf(1), FnWaiting: 1, Slots: 8, Waiting: 8}
	fetches := func(execMs float64, sb api.SandboxState) Candidate {
		c := timed(0, 0, execMs, sb)
		c.MissingBytes = 1 << 20
		return c
	}
	for name, c := range map[string]struct {
		cand   Candidate
		bestMs float64
		first  bool
	}{
		"local":                         {timed(0, 0, 10, warm), 10, true},
		"no node has its input":         {fetches(100, warm), 100, true},
		"another node is hardly better": {fetches(102, warm), 99, true},
		"another node has its input":    {fetches(100, warm), 20, false},
		"it needs a sandbox as well":    {fetches(100, prepared), 100, false},
		"it needs a sandbox, and so on": {timed(0, 0, 100, none), 100, false},
		"what it evicts is expensive": {
			func() Candidate { k := fetches(100, warm); k.EvictMs = 80; return k }(), 100, false,
		},
	} {
		if ok, rank := p.Admit(&call, &c.cand, 1000, c.bestMs); !ok || (rank.Tier == TierMatch) != c.first {
			t.Errorf("%s: admitted %v with rank %v, want first %v", name, ok, rank, c.first)
		}
	}
}

// Of calls that need a cold start, those come first that share it, since no node has a sandbox of their function.
func TestASharedStartGoesFirst(t *testing.T) {
	p := &Rubato{cfg: DefaultConfig()}
	cold := timed(0, 0, 3050, none)
	score := func(sandboxes int) float64 {
		call := Call{WaitedMs: 500, DeadlineMs: math.Inf(1), FnWaiting: 4, ColdMs: 3000, Sandboxes: sandboxes}
		call.Slots, call.Waiting = 8, 8
		ok, rank := p.Admit(&call, &cold, 5000, 50)
		if most := p.MostRank(&call, &cold); !ok || rank.Above(most) {
			t.Errorf("admitted %t with rank %v; %v at most", ok, rank, most)
		}
		return rank.Score
	}
	if alone, shared := score(1), score(0); shared <= alone {
		t.Errorf("a shared start has score %v, one for a single call %v", shared, alone)
	}
}

func TestANewShortCallOvertakesLongerOnesOfItsFunction(t *testing.T) {
	p := &Rubato{cfg: DefaultConfig()}
	rank := func(functions int, waitedMs, runMs float64) Rank {
		call := Call{WaitedMs: waitedMs, DeadlineMs: math.Inf(1), Slots: 18, Functions: functions, ServedMs: 20}
		cand := timed(0, 0, runMs, warm)
		_, rank := p.Admit(&call, &cand, math.Inf(1), runMs)
		if most := p.MostRank(&call, &cand); rank.Above(most) {
			t.Errorf("rank %v, but at most %v", rank, most)
		}
		return rank
	}
	if !rank(1, 0, 10).Above(rank(1, 40, 60)) {
		t.Error("it waits behind a call that takes six times as long")
	}
	if rank(1, 0, 10).Above(rank(1, 150, 60)) || rank(2, 0, 10).Above(rank(2, 40, 60)) {
		t.Error("it overtakes an old call, or one that may be of another function")
	}
}

// Of two calls that have waited for the same time, the one with the earlier deadline comes first, while the deadline
// can be met. Then they are equal again.
func TestDeadlinesRaiseTheScore(t *testing.T) {
	p := &Rubato{cfg: DefaultConfig()}
	cand := timed(0, 0, 20, warm)
	cand.LinkMs, cand.Est.UpperMs = 1, 30
	score := func(waitedMs, deadlineMs float64) float64 {
		call := Call{WaitedMs: waitedMs, DeadlineMs: deadlineMs, FnWaiting: 1, Slots: 8, Waiting: 1}
		ok, rank := p.Admit(&call, &cand, 1000, 20)
		if most := p.MostRank(&call, &cand); !ok || rank.Above(most) || rank.Tier != TierOrder {
			t.Fatalf("admitted %v with rank %v, at most %v", ok, rank, most)
		}
		return rank.Score
	}
	free := score(200, math.Inf(1))
	for _, c := range []struct{ deadlineMs, times float64 }{
		{231, 2},  // half is left of the 400 ms until its latest start
		{51, 11},  // and here 20 of 220 ms
		{31, 21},  // the latest safe start is now: at least half of the execution counts as left
		{21, 21},  // every second call still meets its deadline
		{20.9, 1}, // it will probably miss its deadline
		{-10, 1},
	} {
		if got := score(200, c.deadlineMs) / free; math.Abs(got-c.times) > 1e-9 {
			t.Errorf("%v ms before its deadline a call counts %v times one without, want %v", c.deadlineMs, got,
				c.times)
		}
	}
	cand.Est.UpperMs = math.Inf(1)
	if got := score(200, 421) / free; math.Abs(got-1.5) > 1e-9 {
		t.Errorf("without a bound, half of the time left after half of that, it counts %v times one without, want 1.5", got)
	}
}

// Of the calls that are due in a full zone, the oldest comes first.
func TestTheOldestDueCallComesFirst(t *testing.T) {
	p := &Rubato{cfg: DefaultConfig()}
	score := func(waitedMs float64, sb api.SandboxState) float64 {
		call := Call{WaitedMs: waitedMs, DeadlineMs: math.Inf(1), FnWaiting: 1, StartTurn: true,
			Slots: 8, Waiting: 8}
		cand := timed(0, 0, 1000, sb)
		ok, rank := p.Admit(&call, &cand, 100, 100)
		if !ok || rank.Tier != TierDue {
			t.Fatalf("waited %v ms: admitted %v with rank %v, not as one that is due", waitedMs, ok, rank)
		}
		return rank.Score
	}
	if score(9000, none) >= score(9001, none) || score(9000, prepared) >= score(9001, none) {
		t.Error("the younger goes first")
	}
}

// In a full zone, a call that needs a start of 100 ms comes before others when it has waited for longer than they do: by
// a quarter of the start, or by what its function's share of the slots pays for if it evicts others.
func TestWhoIsDue(t *testing.T) {
	p := &Rubato{cfg: DefaultConfig()}
	type slot struct {
		waitedMs, servedMs float64
		functions          int // that wait
		evictMs            float64
		missing            int64
		sandboxes          int // of the function
	}
	for name, c := range map[string]struct {
		slot
		due bool
	}{
		"longer by a quarter of the start": {slot{waitedMs: 26}, true},
		"not for so long":                  {slot{waitedMs: 24}, false},
		"others wait as long":              {slot{waitedMs: 525, servedMs: 501}, false},
		"longer than others":               {slot{waitedMs: 527, servedMs: 501}, true},
		"it evicts":                        {slot{waitedMs: 401, functions: 2, evictMs: 100}, true},
		"it evicts, not for so long":       {slot{waitedMs: 399, functions: 2, evictMs: 100}, false},
		"eight functions wait":             {slot{waitedMs: 1599, functions: 8, evictMs: 100}, false},
		"eight functions wait, longer":     {slot{waitedMs: 1601, functions: 8, evictMs: 100}, true},
		"very many do":                     {slot{waitedMs: 7999, functions: 800, evictMs: 100}, false},
		"never more than Config.Old":       {slot{waitedMs: 8001, functions: 800, evictMs: 100}, true},
		"inputs are missing":               {slot{waitedMs: 201, functions: 2, missing: 1}, true},
		"inputs are missing, not so long":  {slot{waitedMs: 199, functions: 2, missing: 1}, false},
		"one sandbox less than its share":  {slot{waitedMs: 26, functions: 2, sandboxes: 3}, true},
		"its share of sandboxes":           {slot{waitedMs: 7999, functions: 2, sandboxes: 4}, false},
		"even then for no longer than Old": {slot{waitedMs: 8001, functions: 2, sandboxes: 4}, true},
	} {
		cand := timed(0, 0, 100, none)
		cand.EvictMs, cand.MissingBytes = c.evictMs, c.missing
		call := Call{
			WaitedMs: c.waitedMs, OwedMs: c.waitedMs, DeadlineMs: math.Inf(1), FnWaiting: 1, Sandboxes: c.sandboxes, StartTurn: true,
			Slots: 8, Waiting: 8, Functions: c.functions, ServedMs: c.servedMs,
		}
		if _, rank := p.Admit(&call, &cand, 1e6, 1e6); (rank.Tier == TierDue) != c.due {
			t.Errorf("%s: rank %v, want it due %v", name, rank, c.due)
		}
		if most := p.MostRank(&call, &Candidate{Sandbox: none}); c.due && most != Highest {
			t.Errorf("%s: before it is estimated its rank is at most %v", name, most)
		}
		call.StartTurn = false
		if _, rank := p.Admit(&call, &cand, 1e6, 1e6); rank.Tier == TierDue {
			t.Errorf("%s: it is due although others have the slot time now", name)
		}
	}
}

// A call waits before it evicts others' sandboxes, so that more calls can share its start. It does not wait if no
// more calls are expected and enough slots are free.
func TestNoWaitWithoutFurtherCalls(t *testing.T) {
	p := &Rubato{cfg: DefaultConfig()}
	cand := timed(0, 0, 100, prepared)
	cand.EvictMs = 500
	for name, c := range map[string]struct {
		perMs float64
		free  int
		waits bool
	}{
		"others will come":           {.0021, 8, true},
		"none will":                  {.0019, 8, false},
		"none will, but it is tight": {.0019, 4, true},
	} {
		call := Call{DeadlineMs: math.Inf(1), PerMs: c.perMs, Slots: 8, Free: c.free}
		if got := p.defersEviction(&call, &cand); got != c.waits {
			t.Errorf("%s: it waits %v, want %v", name, got, c.waits)
		}
	}
}

// Waits from a busy time start a further sandbox beside a call that finds a warm one, once that is cheaper.
func TestWaitsStartASandboxLater(t *testing.T) {
	// six slots are busy, with the call's own
	usual := Call{ColdMs: 100, AvoidableMs: 32, Slots: 8, Free: 4, DeadlineMs: math.Inf(1), FnWaiting: 1}
	for name, c := range map[string]struct {
		change func(c *Call, cold, other *Candidate)
		want   int // the candidate at which it starts; -1: at none
	}{
		"where it is cheapest": {func(*Call, *Candidate, *Candidate) {}, 1},
		"not enough is paid":   {func(c *Call, _, _ *Candidate) { c.AvoidableMs = 31 }, -1},
		"no slot to spare": {
			func(c *Call, _, _ *Candidate) { c.AvoidableMs, c.Load = 1000, Load{Slots: 20, Free: 2} }, -1,
		},
		"one slot to spare": {
			func(c *Call, _, _ *Candidate) { c.AvoidableMs, c.Load = 1000, Load{Slots: 20, Free: 3} }, 1,
		},
		"nothing is":             {func(c *Call, _, _ *Candidate) { c.AvoidableMs, c.ColdMs = 0, 0 }, -1},
		"its cost is not known":  {func(c *Call, _, _ *Candidate) { c.ColdMs = 0 }, -1},
		"one is on its way":      {func(c *Call, _, _ *Candidate) { c.Warming = 1 }, -1},
		"but more calls wait":    {func(c *Call, _, _ *Candidate) { c.Warming, c.FnWaiting = 1, 2 }, 1},
		"there it evicts others": {func(_ *Call, cold, _ *Candidate) { cold.EvictMs = 1 }, 2},
		"there memory is short":  {func(_ *Call, cold, _ *Candidate) { cold.FillsMemory = true }, 2},
		"but more is paid": {
			func(c *Call, cold, _ *Candidate) { c.AvoidableMs, cold.FillsMemory = 101, true }, 1,
		},
		"there no slot is free": {func(_ *Call, cold, _ *Candidate) { cold.Free, cold.StartMs = false, 500 }, 2},
		"one is idle on every node": {
			func(_ *Call, cold, other *Candidate) { cold.Sandbox, other.Sandbox = warm, warm }, -1,
		},
		"the call itself starts a new": {
			func(_ *Call, cold, _ *Candidate) { *cold = cand(1, 0, 1, 2); cold.Sandbox = prepared }, -1,
		},
	} {
		call, best, cold, other := usual, cand(0, 0, 10, 20), cand(1, 0, 100, 200), cand(2, 0, 150, 300)
		best.Sandbox, cold.Sandbox, other.Sandbox = warm, prepared, none
		c.change(&call, &cold, &other)
		ch := (&Rubato{cfg: Config{DelayMax: 2 * time.Second}}).Decide(&call, []Candidate{best, cold, other}, rng())
		if ch.Verb != Run || ch.Prewarm != (c.want >= 0) || ch.Prewarm && ch.Cold != c.want {
			t.Errorf("%s: verb %d, starts a sandbox: %v, at %d, want %d", name, ch.Verb, ch.Prewarm, ch.Cold, c.want)
		}
	}
}

func TestRubatoClauses(t *testing.T) {
	inf := math.Inf(1)
	for name, c := range map[string]struct {
		call   Call
		cands  []Candidate
		verb   Verb
		clause Clause
		take   int
	}{
		"the best is free": {
			Call{DeadlineMs: inf}, []Candidate{cand(0, 0, 10, 20), cand(1, 50, 5, 9)}, Run, ClauseBestFree, 0,
		},
		"waiting gains and there is no deadline": {
			Call{DeadlineMs: inf}, []Candidate{cand(0, 0, 1000, 2000), cand(1, 50, 10, 20)}, Delay, ClauseNoDeadline, 1,
		},
		"too little gain": {
			Call{DeadlineMs: inf}, []Candidate{cand(0, 0, 100, 200), cand(1, 60, 35, 70)}, Run, ClauseGainTooSmall, 0,
		},
		"enough gain": {
			Call{DeadlineMs: inf}, []Candidate{cand(0, 0, 100, 200), cand(1, 50, 20, 40)}, Delay, ClauseNoDeadline, 1,
		},
		"the latest safe start lies ahead": {
			Call{DeadlineMs: 5000}, []Candidate{cand(0, 0, 1000, 2000), cand(1, 50, 10, 20)}, Delay, ClauseSafeWait, 1,
		},
		"no bounds, and medians that are close": {
			Call{DeadlineMs: 5000}, []Candidate{cand(0, 0, 1000, inf), cand(1, 600, 10, inf)}, Run, ClauseDeadlineClose, 0,
		},
		"no bounds, and medians far apart": {
			Call{DeadlineMs: 5000}, []Candidate{cand(0, 0, 1000, inf), cand(1, 50, 10, inf)}, Delay, ClauseMissesLess, 1,
		},
		"no bound of the better node, and a certain miss on the other": {
			Call{DeadlineMs: 1}, []Candidate{cand(0, 0, 5000, 9000), cand(1, 50, 10, inf)}, Delay, ClauseMissesAnyway, 1,
		},
		"the deadline is too close to wait": {
			Call{DeadlineMs: 100}, []Candidate{cand(0, 0, 40, 98), cand(1, 20, 1, 90)}, Run, ClauseDeadlineClose, 0,
		},
		"waiting makes a miss less likely": {
			Call{DeadlineMs: 800}, []Candidate{cand(0, 0, 1000, 2000), cand(1, 50, 10, 20)}, Delay, ClauseMissesLess, 1,
		},
		"it will miss anyway": {
			Call{DeadlineMs: 1}, []Candidate{cand(0, 0, 5000, 9000), cand(1, 50, 10, 20)}, Delay, ClauseMissesAnyway, 1,
		},
		"it has waited long enough": {
			Call{DeadlineMs: inf, WaitedMs: 2000}, []Candidate{cand(0, 0, 1000, 2000), cand(1, 50, 10, 20)}, Run,
			ClauseDelayMax, 0,
		},
		"its owner wants no waiting": {
			Call{DeadlineMs: inf, DelayOff: true}, []Candidate{cand(0, 0, 1000, 2000), cand(1, 50, 10, 20)}, Run,
			ClauseDelayOff, 0,
		},
		"now waiting is only compared with": {
			Call{DeadlineMs: inf, Stopped: true}, []Candidate{cand(0, 0, 1000, 2000), cand(1, 50, 10, 20)}, Run,
			ClauseDelayOff, 0,
		},
		"it would not have waited": {
			Call{DeadlineMs: inf, Stopped: true}, []Candidate{cand(0, 0, 100, 200), cand(1, 60, 35, 70)}, Run,
			ClauseGainTooSmall, 0,
		},
		"no slot is free": {
			Call{DeadlineMs: inf}, []Candidate{cand(0, 30, 10, 20), cand(1, 5, 10, 20)}, Queue, ClauseNoSlot, 1,
		},
		"no node at all": {Call{DeadlineMs: inf}, nil, Queue, ClauseNoSlot, -1},
	} {
		p := &Rubato{cfg: Config{DelayMax: 2 * time.Second}}
		ch := p.Decide(&c.call, c.cands, rng())
		if ch.Verb != c.verb || ch.Clause != c.clause || ch.Take != c.take {
			t.Errorf(
				"%s: verb %d clause %v take %d, want %d %v %d", name, ch.Verb, ch.Clause, ch.Take, c.verb, c.clause,
				c.take,
			)
		}
	}
}

// While a start of the function is under way, a call waits for it instead of a second one if that gains enough.
func TestSecondStarts(t *testing.T) {
	for name, c := range map[string]struct {
		startMs float64
		verb    Verb
	}{
		"behind the first it ends sooner":         {60, Delay},
		"it gains less than the threshold":        {70, Run},
		"the first one's end is still a long way": {110, Run},
	} {
		cold := cand(0, 0, 100, 200)
		cold.Sandbox, cold.UnderWay = none, true
		p := &Rubato{cfg: Config{DelayMax: 2 * time.Second}}
		call := unbound()
		if ch := p.Decide(&call, []Candidate{
			cold, cand(1, c.startMs, 10, 20),
		}, rng()); ch.Verb != c.verb || ch.Verb == Delay && ch.Take != 1 {
			t.Errorf("%s: verb %d take %d, want %d", name, ch.Verb, ch.Take, c.verb)
		}
		call.ColdMs, call.FnWaiting, call.Slots, call.Free = 100, 1, 10, 5
		if ch := p.Decide(&call, []Candidate{cold, cand(1, c.startMs, 10, 20)}, rng()); ch.Prewarm {
			t.Errorf("%s: a second one is started ahead", name)
		}
		// With a deadline and without a bound: a second start does not end before the first one, but nothing is known
		// of a busy sandbox.
		due := unbound()
		due.DeadlineMs = 5000
		unsure, coming := cold, cand(1, c.startMs, 10, math.Inf(1))
		unsure.Est.UpperMs = math.Inf(1)
		if ch := p.Decide(&due, []Candidate{unsure, coming}, rng()); ch.Verb != Run {
			t.Errorf("%s: waits for a busy sandbox without a bound", name)
		}
		due.DeadlineMs = 2*c.startMs - 1
		coming.Starting = true
		if ch := p.Decide(&due, []Candidate{unsure, coming}, rng()); ch.Verb != Run {
			t.Errorf("%s: waits for more than half of its time", name)
		}
		due.DeadlineMs = 5000
		if ch := p.Decide(&due, []Candidate{unsure, coming}, rng()); ch.Verb != c.verb || ch.Verb == Delay &&
			ch.Clause != ClauseStartUnderWay {
			t.Errorf("%s, under a deadline: verb %d, %v", name, ch.Verb, ch.Clause)
		}
		if ok, _ := p.Admit(&call, &cold, c.startMs+10, 10); ok != (c.verb == Run) {
			t.Errorf("%s: a freed slot begins a second start: %v", name, ok)
		}
	}
}

func TestACallQueuesForAStartAfterDelayMax(t *testing.T) {
	p := &Rubato{cfg: DefaultConfig()}
	cold, starting := timed(0, 0, 5000, none), timed(1, 2000, 10, warm)
	starting.Starting = true
	for name, c := range map[string]struct {
		waitedMs   float64
		free, busy Candidate
		want       Verb
	}{
		"before delay_max":       {1000, cold, starting, Delay},
		"after delay_max":        {3000, cold, starting, Queue},
		"the start may hang":     {8000, cold, starting, Run},
		"the sandbox is up":      {3000, cold, timed(1, 2000, 10, warm), Run},
		"a slow sandbox is free": {3000, timed(0, 0, 5000, warm), starting, Run},
	} {
		call := unbound()
		call.WaitedMs = c.waitedMs
		ch := p.Decide(&call, []Candidate{c.free, c.busy}, rng())
		if ch.Verb != c.want || ch.Verb != Run && c.waitedMs+ch.WakeMs > 8000 {
			t.Errorf("%s: verb %d, timer in %v ms; want verb %d", name, ch.Verb, ch.WakeMs, c.want)
		}
	}
}

func TestTheDefaultDelayGrowsWithTheStart(t *testing.T) {
	for name, c := range map[string]struct {
		delayMax          time.Duration
		coresMs, waitedMs float64
		waiting           int // the calls that got the last slots had waited for 4 s
		want              Verb
	}{
		"within two starts":  {defaultDelayMax, 5000, 9000, 1, Delay},
		"after two starts":   {defaultDelayMax, 5000, 11000, 1, Run},
		"in a backlog":       {defaultDelayMax, 5000, 11000, 100, Delay},
		"beyond the backlog": {defaultDelayMax, 5000, 15000, 100, Run},
		"enough cores":       {defaultDelayMax, 0, 3000, 100, Run},
		"another delay_max":  {time.Second, 5000, 3000, 100, Run},
	} {
		cfg, call := DefaultConfig(), unbound()
		cfg.DelayMax, call.WaitedMs = c.delayMax, c.waitedMs
		call.Slots, call.Waiting, call.ServedMs = 8, c.waiting, 4000
		free := timed(0, 0, 5000, none)
		free.CoresMs = c.coresMs
		if ch := NewRubato(cfg).Decide(&call, []Candidate{free, timed(1, 500, 10, warm)}, rng()); ch.Verb != c.want {
			t.Errorf("%s: verb %d, want %d", name, ch.Verb, c.want)
		}
	}
}

func TestLimitsGrowOnlyWithTheDefaults(t *testing.T) {
	for cfg, grows := range map[Config]bool{
		DefaultConfig():                           true,
		{DelayMax: defaultDelayMax}:               false,
		{DelayMax: time.Second, DelayGrows: true}: false,
	} {
		p, call := NewRubato(cfg), unbound()
		call.WaitedMs = 4000
		start, load := timed(0, 0, 5000, none), timed(0, 0, 5000, warm)
		start.Est.SetupMs, load.LoadMs = 4990, 4990
		for _, free := range []Candidate{start, load} {
			if ch := p.Decide(&call, []Candidate{free, timed(1, 500, 10, warm)}, rng()); (ch.Verb == Delay) != grows {
				t.Errorf("%+v: verb %d after 4 s", cfg, ch.Verb)
			}
		}
		hanging := start
		hanging.PendingMs = 4000
		if ch := p.Decide(&call, []Candidate{hanging, timed(1, 500, 10, warm)}, rng()); ch.Verb != Run {
			t.Errorf("%+v: a start that hangs has raised the limit", cfg)
		}
		call.StartTurn, call.Sandboxes, call.WaitedMs = true, 100, 9000
		early := p.due(&call, &start)
		call.WaitedMs = 41_000
		if late := p.due(&call, &start); early == grows || !late {
			t.Errorf("%+v: due after 9 s: %v, after eight executions: %v", cfg, early, late)
		}
	}
}

func TestEqualCostsGoToTheNearerNode(t *testing.T) {
	p := &Rubato{cfg: DefaultConfig()}
	for range 20 {
		cs := []Candidate{cand(0, 0, 100, math.Inf(1)), cand(1, 0, 100, math.Inf(1)), cand(2, 0, 100, math.Inf(1))}
		cs[0].MissingBytes, cs[1].Sandbox, cs[2].Sandbox = 1<<20, api.SandboxNone, api.SandboxFetched
		if ch := p.Decide(&Call{DeadlineMs: math.Inf(1)}, cs, rng()); ch.Take != 2 {
			t.Fatalf("took %d, want the node with the input and the artifact", ch.Take)
		}
	}
}

func TestSimplePolicies(t *testing.T) {
	cs := []Candidate{cand(0, 0, 1, 1), cand(1, 0, 1, 1), cand(2, 0, 1, 1)}
	cs[0].Running, cs[2].Running = 1, 1
	rr := &RoundRobin{}
	for _, want := range []int{0, 1, 2, 0} {
		if ch := rr.Decide(&Call{}, cs, rng()); ch.Take != want {
			t.Fatalf("round robin took %d, want %d", ch.Take, want)
		}
	}
	if ch := (LeastLoaded{}).Decide(&Call{}, cs, rng()); ch.Take != 1 {
		t.Fatalf("least loaded took %d", ch.Take)
	}
}

// If a new sandbox evicts others, the calls of its function wait until that is paid for, as far as their deadlines
// allow.
func TestCallsWaitBeforeTheyEvict(t *testing.T) {
	inf := math.Inf(1)
	dear := func(evict float64) Candidate {
		k := cand(0, 0, 1000, 1500)
		k.Sandbox, k.EvictMs = prepared, evict
		return k
	}
	for name, c := range map[string]struct {
		call  Call
		evict float64
		verb  Verb
		wake  float64
	}{
		"nothing is evicted":          {Call{DeadlineMs: inf, FnWaiting: 1}, 0, Run, 0},
		"less than errors can fake":   {Call{DeadlineMs: inf, FnWaiting: 1}, 104, Run, 0},
		"the first call waits":        {Call{DeadlineMs: inf, FnWaiting: 1}, 800, Delay, 800},
		"four pay four times as fast": {Call{DeadlineMs: inf, FnWaiting: 4, OwedMs: 400}, 800, Delay, 100},
		"it is paid for":              {Call{DeadlineMs: inf, FnWaiting: 4, OwedMs: 800}, 800, Run, 0},
		"not beyond DelayMax": {Call{DeadlineMs: inf, FnWaiting: 1, WaitedMs: 1900, OwedMs: 1900}, 5000,
			Delay, 100},
		"DelayMax is over": {Call{DeadlineMs: inf, FnWaiting: 1, WaitedMs: 2000, OwedMs: 2000}, 5000, Run,
			0},
		"not beyond its latest start": {Call{DeadlineMs: 1700, MarginMs: 20, FnWaiting: 1}, 800, Delay, 180},
		"its latest start has passed": {Call{DeadlineMs: 1500, MarginMs: 20, FnWaiting: 1}, 800, Run, 0},
		"its owner wants no waiting":  {Call{DeadlineMs: inf, FnWaiting: 1, DelayOff: true}, 800, Run, 0},
		"a call that waits elsewhere": {Call{DeadlineMs: inf, FnWaiting: 2, OwedMs: 700, WaitedMs: 100}, 800, Delay,
			50},
		"less than the shortest wake": {Call{DeadlineMs: inf, FnWaiting: 8, OwedMs: 799}, 800, Delay, MinWakeMs},
		"waiting as little as it can be": {
			Call{DeadlineMs: inf, FnWaiting: 1, OwedMs: 799.5, WaitedMs: 799.5}, 800, Delay, MinWakeMs,
		},
	} {
		p := &Rubato{cfg: Config{DelayMax: 2 * time.Second}}
		k := dear(c.evict)
		ch := p.Decide(&c.call, []Candidate{k}, rng())
		if ch.Verb != c.verb || ch.Verb == Delay && (ch.Clause != ClauseMemory || ch.Take != 0 ||
			math.Abs(ch.WakeMs-c.wake) > 1e-9) {
			t.Errorf("%s: verb %d clause %v take %d wake %v", name, ch.Verb, ch.Clause, ch.Take, ch.WakeMs)
		}
		if ok, _ := p.Admit(&c.call, &k, inf, inf); ok != (c.verb == Run) {
			t.Errorf("%s: takes a freed slot: %v", name, ok)
		}
	}
	k := dear(800)
	k.Sandbox = warm
	if ch := (&Rubato{cfg: Config{DelayMax: 2 * time.Second}}).Decide(
		&Call{DeadlineMs: inf, FnWaiting: 1}, []Candidate{k}, rng(),
	); ch.Verb != Run {
		t.Errorf("a warm sandbox evicts nothing: verb %d", ch.Verb)
	}
}

// Properties: a call runs only on a free node. A delayed call gains more than the threshold, has a free fallback and
// waits within its limits.
func TestRubatoProperties(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		cfg := Config{DelayMax: 2 * time.Second, Explore: rapid.SampledFrom([]float64{0, .05}).Draw(t, "explore")}
		p := &Rubato{cfg: cfg}
		n := rapid.IntRange(0, 8).Draw(t, "candidates")
		cs := make([]Candidate, n)
		for i := range cs {
			cs[i] = genCandidate(t, i)
		}
		c := Call{
			WaitedMs:   rapid.Float64Range(0, 3000).Draw(t, "waited"),
			DeadlineMs: rapid.SampledFrom([]float64{math.Inf(1), -5, 100, 10000}).Draw(t, "deadline"), MarginMs: 3,
		}
		c.OwedMs = c.WaitedMs + rapid.Float64Range(0, 200).Draw(t, "waited together")
		ch := p.Decide(&c, cs, rng())
		free := false
		for i := range cs {
			free = free || cs[i].Free
		}
		switch ch.Verb {
		case Run:
			if !cs[ch.Take].Free {
				t.Fatal("runs on a node without a free slot")
			}
		case Delay:
			if ch.Clause == ClauseMemory {
				k := &cs[ch.Take]
				if ch.Take != ch.Now || !k.Free || k.Sandbox == warm || k.EvictMs <= c.OwedMs ||
					!math.IsInf(c.DeadlineMs, 1) &&
						ch.WakeMs > c.DeadlineMs-k.LinkMs-k.Est.UpperMs {
					t.Fatalf(
						"waits for %+v and %v ms since memory is short, though its calls have waited for %v", *k,
						ch.WakeMs, c.OwedMs,
					)
				}
				for i := range cs {
					if o := &cs[i]; o.Free && (o.Sandbox == warm || o.EvictMs == 0) && o.CostMs() < k.CostMs() {
						t.Fatalf("waits although %+v costs nobody anything", *o)
					}
				}
			} else if gain := cs[ch.Now].CostMs() - cs[ch.Take].CostMs(); !cs[ch.Now].Free ||
				gain <= Threshold(cs[ch.Now].Est.MedianMs()) {
				t.Fatalf("delays for a gain of %v", gain)
			}
			if ch.Clause != ClauseMemory && !math.IsInf(c.DeadlineMs, 1) {
				now, best := &cs[ch.Now], &cs[ch.Take]
				latest := c.DeadlineMs - now.LinkMs - now.Est.UpperMs - c.MarginMs
				switch ch.Clause {
				case ClauseSafeWait: // fallback and best node both meet the deadline by their bounds
					if latest <= MinWakeMs || ch.WakeMs > math.Max(latest, MinWakeMs) ||
						best.StartMs+best.LinkMs+best.Est.UpperMs > c.DeadlineMs {
						t.Fatalf("%v ms of a safe wait for %+v beside %+v, deadline in %v", ch.WakeMs, *best, *now,
							c.DeadlineMs)
					}
				case ClauseStartUnderWay:
					if !now.UnderWay || !best.Starting || !math.IsInf(now.Est.UpperMs, 1) {
						t.Fatalf("waits for a start under way: %+v beside %+v", *best, *now)
					}
				case ClauseMissesAnyway:
					if now.LinkMs+now.Est.MedianMs() <= c.DeadlineMs {
						t.Fatalf("gives up a deadline in %v that %+v would meet", c.DeadlineMs, *now)
					}
				case ClauseMissesLess:
					if math.IsInf(now.Est.UpperMs, 1) || math.IsInf(best.Est.UpperMs, 1) {
						if best.StartMs+best.Est.MedianMs() > min(c.DeadlineMs, (now.LinkMs+now.Est.MedianMs())/2) {
							t.Fatalf("waits to miss less without a bound: %+v beside %+v", *best, *now)
						}
					} else if m := MissProb(now, c.DeadlineMs); m <= MissProb(best, c.DeadlineMs)+missGain {
						t.Fatalf(
							"waits though a start at once misses with %v only, and after the wait with %v", m,
							MissProb(best, c.DeadlineMs),
						)
					}
				default:
					t.Fatalf("waits under a deadline by clause %v", ch.Clause)
				}
			}
			if c.WaitedMs >= 2000 || ch.WakeMs < MinWakeMs || ch.WakeMs > math.Max(2000-c.WaitedMs, MinWakeMs) {
				t.Fatalf("has waited %v and wakes in %v", c.WaitedMs, ch.WakeMs)
			}
		case Queue:
			if free && (!cs[ch.Take].Starting || cs[ch.Now].Sandbox == warm || c.WaitedMs < 2000) {
				t.Fatal("queues although a slot is free")
			}
		}
		if ch.Propensity <= 0 || ch.Propensity > 1 {
			t.Fatalf("propensity %v", ch.Propensity)
		}
		if k := ch.Take; ch.Clause == ClauseExplore && (!cs[k].Free || cs[k].LinkMs+cs[k].Est.UpperMs > c.DeadlineMs ||
			math.IsInf(cs[k].Est.UpperMs, 1)) {
			t.Fatalf("explores %+v, deadline in %v", cs[k], c.DeadlineMs)
		}
	})
}

// The propensity of a choice is how often it is made: with equal candidates, with and without exploration.
func TestPropensities(t *testing.T) {
	same := func(n int, startMs, upperMs float64) (out []Candidate) {
		for i := range n {
			out = append(out, cand(int32(i), startMs, 10, upperMs))
		}
		return out
	}
	underWay := func(cs []Candidate) []Candidate {
		for i := range cs[:3] {
			cs[i].UnderWay = true
		}
		return cs
	}
	for name, c := range map[string]struct {
		deadlineMs float64
		cands      []Candidate
	}{
		"three are alike and a fourth is explored": {math.Inf(1), append(same(3, 0, 20), cand(3, 0, 14, 30))},
		"the best is not safe, two others are": {60,
			append(same(1, 0, 90), cand(1, 0, 14, 30), cand(2, 0, 15, 30))},
		"three of whom none is explored": {60, same(3, 0, 90)},
		"two are waited for":             {math.Inf(1), append(same(2, 50, 20), cand(2, 0, 1000, 2000))},
		"two that are busy, two free ones far behind": {
			math.Inf(1), append(same(2, 50, 20), cand(2, 0, 1000, 2000), cand(3, 0, 1000, 2000)),
		},
		"all are busy":                    {math.Inf(1), same(3, 50, 20)},
		"a start that others' are behind": {math.Inf(1), underWay(append(same(3, 0, 20), cand(3, 5, 9, 20)))},
	} {
		const draws = 40000
		p := &Rubato{cfg: Config{DelayMax: 2 * time.Second, Explore: .3}}
		rng, seen, said := rng(), map[int]float64{}, map[int]float64{}
		call := unbound()
		call.DeadlineMs = c.deadlineMs
		for range draws {
			ch := p.Decide(&call, c.cands, rng)
			seen[ch.Take] += 1. / draws
			if old, ok := said[ch.Take]; ok && math.Abs(old-ch.Propensity) > 1e-12 {
				t.Fatalf("%s: choice %d has propensity %v and %v", name, ch.Take, old, ch.Propensity)
			}
			said[ch.Take] = ch.Propensity
		}
		for take, share := range seen {
			if math.Abs(share-said[take]) > .015 {
				t.Errorf("%s: choice %d made in %.3f, propensity %.3f", name, take, share, said[take])
			}
		}
	}
}

// Property: equal nodes get equal shares of the calls, whatever the seed.
func TestTiesSpread(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		n := rapid.IntRange(2, 16).Draw(t, "nodes")
		draw := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 1))
		cands := make([]Candidate, n)
		for i := range cands {
			cands[i] = cand(int32(i), 0, 10, 20)
		}
		const each = 200
		p := &Rubato{cfg: Config{DelayMax: 2 * time.Second}}
		got := make([]int, n)
		call := unbound()
		for range each * n {
			got[p.Decide(&call, cands, draw).Take]++
		}
		for i, k := range got {
			if k < each/2 || k > 2*each {
				t.Fatalf("node %d of %d has %d of %d calls: want about %d", i, n, k, each*n, each)
			}
		}
	})
}
