// Package switchback compares scheduling policies on a zone's own traffic. Calls share queues and caches, so a share of
// them says nothing about a policy. Instead, the whole zone switches between policies (arms) in randomized periods.
//
// It decides which arm acts, and analyzes the calls that the zone reports to it. It knows no policy, and stores
// nothing: zonesched applies the arms, and zoned stores the State. Pure; not safe for concurrent use. DESIGN.md has
// the statistics.
package switchback

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// State is what outlives a leader. Its JSON is a stored format.
type State struct {
	Plan api.TrialPlan `json:"plan"`
	// Own is the zone's own policy at the start, written as an arm.
	Own     string   `json:"own"`
	Periods []Period `json:"periods"`
	// Dropped says for each arm why it was dropped, or is empty.
	Dropped []string `json:"dropped"`
	// Completed means that the trial has reached its end. Stopped says why it has ended earlier.
	Completed bool   `json:"completed,omitempty"`
	Stopped   string `json:"stopped,omitempty"`
	// Adopted means that the winner has become the zone's policy. Concluded means that it no longer will.
	Adopted   bool `json:"adopted,omitempty"`
	Concluded bool `json:"concluded,omitempty"`
}

// Period is one turn of an arm, with the calls that arrived after its washout.
type Period struct {
	Start time.Time `json:"start"`
	Arm   int       `json:"arm"`
	// Round numbers its round, which has Of periods.
	Round int `json:"round"`
	Of    int `json:"of"`
	// Calls counts the arrivals, Served those that have run, and Late those of them that missed their deadlines.
	Calls  uint64 `json:"calls"`
	Served uint64 `json:"served"`
	Late   uint64 `json:"late"`
	// LatencyMs and SlotMs are sums over the served calls.
	LatencyMs float64 `json:"latency_ms"`
	SlotMs    float64 `json:"slot_ms"`
	// Settled means that the period counts: it has ended, and its calls have completed or had their time.
	Settled bool `json:"settled"`

	open int       // calls in progress
	end  time.Time // zero if it is running, or was aborted
}

// settleTimeout is how long after its end a period waits for calls. Then they count as unserved until they complete.
const settleTimeout = time.Minute

// Own stands for the zone's own policy in place of an arm.
const Own = -1

// Trial is a running or ended trial.
type Trial struct {
	state   State
	changed bool // since TakeChanges

	arm          int           // Own between rounds, and after an overload
	round        []int         // the arms that follow in this round
	roundLength  int           // periods
	length       time.Duration // of each period of this round
	lead         time.Duration // how much earlier this round ends than if no length varied
	until        time.Time     // end of the current period
	measuredFrom time.Time
	unsettled    []int // indices of periods that have ended
	guard        guard
}

// New starts a trial of a plan that Complete has returned. own is the zone's own policy. It and the arms must be as
// FormatArm writes them.
func New(plan api.TrialPlan, own string) *Trial {
	t := Resume(State{Plan: plan, Own: own, Dropped: make([]string, len(plan.Policies))})
	t.changed = true
	return t
}

// Resume continues a trial with a new round. The state must be Valid.
func Resume(s State) *Trial { return &Trial{state: s.clone(), arm: Own, until: s.Plan.Start} }

// Valid reports whether a stored state is consistent.
func (s *State) Valid() bool {
	plan, err := Complete(s.Plan)
	return err == nil && plan.PeriodMs == s.Plan.PeriodMs && len(s.Dropped) == len(plan.Policies) &&
		!slices.ContainsFunc(s.Periods, func(p Period) bool {
			return p.Arm < 0 || p.Arm >= len(s.Dropped) || p.Served > p.Calls
		})
}

func (s State) clone() State {
	s.Periods, s.Dropped = slices.Clone(s.Periods), slices.Clone(s.Dropped)
	return s
}

// TakeChanges returns a copy of the state if it should be stored again, or else nil.
func (t *Trial) TakeChanges() *State {
	if !t.changed {
		return nil
	}
	t.changed = false
	return new(t.state.clone())
}

// Plan returns the plan, which must not be changed.
func (t *Trial) Plan() *api.TrialPlan { return &t.state.Plan }

// Running reports whether the trial has not ended.
func (t *Trial) Running() bool { return !t.state.Completed && t.state.Stopped == "" }

// Arm returns the arm that acts now, or Own.
func (t *Trial) Arm() int { return t.arm }

// Load is what the guard needs to know about the zone.
type Load struct {
	Waiting, Slots int
	// MedianWait is how long the waiting calls have waited so far.
	MedianWait time.Duration
}

// Tick advances the trial. Call it several times a second, and then apply Arm.
func (t *Trial) Tick(now time.Time, load Load) {
	if !t.Running() {
		return
	}
	if t.arm != Own && t.state.Plan.Policies[t.arm] != t.state.Own { // the zone has nothing safer than its own policy
		if why := t.guard.check(now, load); why != "" {
			t.drop(why)
		}
	}
	if t.Running() && !now.Before(t.until) {
		t.nextPeriod(now, load)
	}
	t.unsettled = slices.DeleteFunc(t.unsettled, func(i int) bool {
		p := &t.state.Periods[i]
		if p.Settled = p.open == 0 || now.Sub(p.end) >= settleTimeout; p.Settled {
			t.changed = true
		}
		return p.Settled
	})
	if t.Running() && t.arm == Own && !now.Before(t.until) && len(t.unsettled) == 0 { // no further round fits
		t.state.Completed = true
		t.changed = true
	}
}

// nextPeriod ends the current period, and starts another one if its round fits before the trial's end.
func (t *Trial) nextPeriod(now time.Time, load Load) {
	s, period := &t.state, millis(t.state.Plan.PeriodMs)
	start := t.until
	if now.Sub(start) > period/2 { // after a failover or a pause
		start, t.round, t.lead = now, nil, 0
	} else if t.arm != Own {
		s.Periods[len(s.Periods)-1].end = now
		t.unsettled = append(t.unsettled, len(s.Periods)-1)
	}
	round := 0
	if len(s.Periods) > 0 {
		round = s.Periods[len(s.Periods)-1].Round
	}
	if len(t.round) == 0 {
		round++
		t.planRound(round, int((s.end().Sub(start)-t.lead)/period))
	}
	if len(t.round) == 0 {
		t.arm = Own
		return
	}
	if t.round[0] != t.arm {
		t.guard.begin(now, load)
	}
	t.arm, t.round = t.round[0], t.round[1:]
	t.until, t.measuredFrom = start.Add(t.length), now.Add(millis(s.Plan.WashoutMs))
	s.Periods = append(s.Periods, Period{Start: now, Arm: t.arm, Round: round, Of: t.roundLength})
}

func (s *State) end() time.Time { return s.Plan.Start.Add(millis(s.Plan.DurationMs)) }

// liveArms returns the arms that were not dropped.
func (s *State) liveArms() (arms []int) {
	for arm, why := range s.Dropped {
		if why == "" {
			arms = append(arms, arm)
		}
	}
	return arms
}

// With Learn, a round has extraPeriods more periods for each arm once there are learningRounds of results.
const (
	extraPeriods   = 2
	learningRounds = 4
)

// planRound draws the order and the length of a round's periods. It plans none if they would be more than most.
func (t *Trial) planRound(round, most int) {
	arms := t.state.liveArms()
	if most < len(arms) {
		return
	}
	rng := rand.New(rand.NewPCG(uint64(t.state.Plan.Start.UnixMilli()), uint64(round)))
	if t.state.Plan.Learn {
		if a := analyze(&t.state); len(a.rounds) >= learningRounds {
			arms = append(arms, a.thompson(min(extraPeriods*len(arms), most-len(arms)), rng)...)
		}
	}
	rng.Shuffle(len(arms), func(i, k int) { arms[i], arms[k] = arms[k], arms[i] })
	t.round, t.roundLength = arms, len(arms)
	t.varyLength(most-len(arms), rng)
}

// maxLead is how many periods a trial may run ahead of a fixed grid.
const maxLead = 2

// varyLength sets the length of this round's periods, after which so many are left. On a fixed grid, every call of a
// schedule could arrive in a washout. So each round moves toward a random lead over that grid, by changing the measured
// part of its periods by up to half. The lead is never negative, so all planned rounds fit. It shrinks toward the end.
func (t *Trial) varyLength(left int, rng *rand.Rand) {
	period, count := millis(t.state.Plan.PeriodMs), time.Duration(t.roundLength)
	maxChange := (period - millis(t.state.Plan.WashoutMs)) / 2
	target := min(time.Duration(rng.Int64N(int64(maxLead*period))), time.Duration(left)*maxChange)
	shorter := min(max((target-t.lead)/count, -maxChange), maxChange)
	t.length = period - shorter
	t.lead += count * shorter
}

// drop removes the acting arm and aborts its round. The zone's own policy acts for the rest of this period and for one
// more, so that the next arm does not inherit the queue.
func (t *Trial) drop(why string) {
	t.state.Dropped[t.arm] = why
	t.arm, t.round, t.until = Own, nil, t.until.Add(millis(t.state.Plan.PeriodMs))
	t.changed = true
	if len(t.state.liveArms()) < 2 {
		t.Stop("only one policy is left")
	}
}

// Stop ends the trial early. It does nothing if it has ended.
func (t *Trial) Stop(why string) {
	if t.Running() {
		t.state.Stopped, t.arm = why, Own
		t.changed = true
	}
}

// Ticket links the completion of a call to its arrival. The zero value is that of a call which the trial has not seen.
type Ticket struct {
	trial   *Trial
	period  int // index; below 0 if the call is not measured
	arrived time.Time
}

// measured returns the index of the period that measures now, or -1.
func (t *Trial) measured(now time.Time) int {
	if t.arm == Own || now.Before(t.measuredFrom) {
		return -1
	}
	return len(t.state.Periods) - 1
}

// Arrive counts a call.
func (t *Trial) Arrive(now time.Time) Ticket {
	i := t.measured(now)
	if i >= 0 {
		t.state.Periods[i].Calls++
		t.state.Periods[i].open++
	}
	return Ticket{t, i, now}
}

// Prewarmed adds the slot time of a start without a call.
func (t *Trial) Prewarmed(now time.Time, slotMs float64) {
	if i := t.measured(now); i >= 0 {
		t.state.Periods[i].SlotMs += slotMs
	}
}

// Outcome says how a call has completed.
type Outcome uint8

// The outcomes.
const (
	Served    Outcome = iota // it ran, even if the function returned an error
	Late                     // it ran, and missed its deadline
	Unserved                 // it was rejected for overload, timed out, or its caller gave up
	Unrelated                // no policy could have served it; it does not count
)

// Complete counts the completion of a call.
func (k Ticket) Complete(now time.Time, how Outcome, slotMs float64) {
	if k.trial == nil || !k.trial.Running() {
		return
	}
	if how == Unserved {
		k.trial.guard.unserved++
	}
	if k.period < 0 {
		return
	}
	p := &k.trial.state.Periods[k.period]
	p.open--
	switch how {
	case Unrelated:
		p.Calls--
	case Late:
		p.Late++
		fallthrough
	case Served:
		p.Served++
		p.LatencyMs += float64(now.Sub(k.arrived)) / float64(time.Millisecond)
		p.SlotMs += slotMs
	}
}

// Reconcile follows the zone's settings. planned says whether they still have this trial, and own is the zone's policy.
func (t *Trial) Reconcile(planned bool, own string) {
	s := &t.state
	if own != s.Own {
		t.Stop("the zone's policy was changed")
	} else if !planned {
		t.Stop("an operator stopped it, or set the policy or the mode")
	}
	if !s.Concluded && (!planned || own != s.Own) {
		s.Adopted, s.Concluded = s.Plan.Adopt && s.Completed && analyze(s).verdict().winner == own, true
		t.changed = true
	}
}
