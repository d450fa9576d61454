package rollout

import (
	"fmt"
	"math"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// State is the outcome of a Verdict.
type State string

// The states. A zone is suspect if the candidate looks worse there, but chance could still explain that.
const (
	Waiting State = "waiting"
	Passed  State = "passed"
	Suspect State = "suspect"
	Failed  State = "failed"
	Offline State = "offline"
	Ignored State = "ignored"
)

const (
	// minCalls is the least number of calls for a pass, and for a baseline of run times.
	minCalls = 10
	// minTimed is the least number of calls for a failure by run time. The first ones fill caches and compile code.
	minTimed = 20
	// A failure by errors needs minErrors, and a rate that is errorMargin above the baseline's.
	minErrors   = 5
	errorMargin = 0.05
	// givenUpMargin replaces errorMargin for calls that were given up. Their rate also depends on the callers' networks.
	givenUpMargin = 0.15
	// minHolding is the least number of such calls, or of errors, that hold a wave.
	minHolding = 3
	// falseAborts is the chance that errors abort a good rollout. It is divided among all zones.
	falseAborts = 0.005
	// cleanCalls is how many successful calls a baseline without errors counts for at least.
	cleanCalls = 50
	// A failure by run time needs a typical time that is slowFactor times the baseline's, and a margin more. It must
	// also be slowSigmas standard errors above driftFactor, by which the time of day can change it.
	slowFactor  = 2
	slowSigmas  = 4
	driftFactor = 1.3
)

// DefaultSlowMargin is by how much a run time must grow to count. Other work on a machine adds a few milliseconds.
const DefaultSlowMargin = 20 * time.Millisecond

// Counts describe one version in one zone. RunMs is the geometric mean of warm calls, or 0 if that is unknown.
type Counts struct {
	Calls  uint64  `json:"calls"`
	Errors uint64  `json:"errors"`
	RunMs  float64 `json:"run_ms"`
	// GivenUp are further calls, whose callers left.
	GivenUp uint64 `json:"given_up,omitempty"`
}

func countsOf(r api.Runs) Counts {
	c := Counts{Calls: r.Calls, Errors: min(r.Errors, r.Calls), GivenUp: r.GivenUp}
	if r.Timed > 0 {
		c.RunMs = math.Exp(min(r.LogMs, 30)) // a site can send any number, and JSON has no infinity
	}
	return c
}

func (c Counts) errorRate() float64 { return float64(c.Errors) / float64(max(c.Calls, 1)) }

func (c Counts) String() string {
	text := fmt.Sprintf("%d of %d calls failed", c.Errors, c.Calls)
	if c.GivenUp > 0 {
		text += fmt.Sprintf(", %d more were given up", c.GivenUp)
	}
	if c.RunMs > 0 {
		text += fmt.Sprintf(", run time %.1f ms", c.RunMs)
	}
	return text
}

// Verdict compares the two versions of a function in one zone.
type Verdict struct {
	Function  string `json:"function"`
	Zone      string `json:"zone"`
	Place     string `json:"place"`
	Wave      int    `json:"wave"`
	State     State  `json:"state"`
	Stable    Counts `json:"stable"`
	Candidate Counts `json:"candidate"`
	// Holds marks a suspect zone that lacks only the calls for a failure. No wave passes meanwhile.
	Holds bool `json:"holds,omitempty"`
}

func (v Verdict) String() string {
	text := fmt.Sprintf("%s in zone %s: %s", v.Function, v.Zone, v.State)
	if v.Candidate.Calls+v.Candidate.GivenUp == 0 {
		return text
	}
	return fmt.Sprintf("%s: %v (before: %v)", text, v.Candidate, v.Stable)
}

// evidence is how sure it is that the candidate is worse in one respect.
type evidence int

const (
	none   evidence = iota
	weak            // chance could explain it
	strong          // chance cannot, but the calls are few
	conclusive
)

// weigh returns the evidence of a difference that rests on some calls.
func weigh(beyondChance bool, calls, toHold, toFail uint64) evidence {
	switch {
	case !beyondChance || calls < toHold:
		return weak
	case calls < toFail:
		return strong
	}
	return conclusive
}

// ofRate compares two rates of errors. A baseline without errors counts for at least clean calls.
func ofRate(stable, candidate Counts, margin, clean float64, zones int) evidence {
	if candidate.errorRate() <= stable.errorRate()+margin {
		return none
	}
	odds := logOdds(stable, candidate, clean)
	if odds < 0 && candidate.Calls >= api.RecentRuns { // the rate of a flaky site varies widely
		return none
	}
	return weigh(odds > math.Log(float64(zones)/falseAborts), candidate.Errors, minHolding, minErrors)
}

// ofGivenUp needs a baseline, since any rate of disconnects can be ordinary.
func ofGivenUp(stable, candidate api.Runs, zones int) evidence {
	before := Counts{Calls: stable.Calls + stable.GivenUp, Errors: stable.GivenUp}
	if before.Calls < minCalls {
		return none
	}
	after := Counts{Calls: candidate.Calls + candidate.GivenUp, Errors: candidate.GivenUp}
	return ofRate(before, after, givenUpMargin, 0, zones)
}

func ofRunTime(stable, candidate api.Runs, margin time.Duration) evidence {
	beforeMs := countsOf(stable).RunMs
	if stable.Timed < minCalls || countsOf(candidate).RunMs <= max(beforeMs*slowFactor, beforeMs+1000*margin.Seconds()) {
		return none
	}
	return weigh(sigmas(stable, candidate) > slowSigmas, candidate.Timed, minCalls, minTimed)
}

// judge sets the state and the counts from the zone's own runs. zones is how many verdicts the rollout will need.
func (v *Verdict) judge(stable, candidate api.Runs, zones int, slowMargin time.Duration) {
	v.Stable = baseline(stable)
	v.Candidate = countsOf(candidate)
	worst := max(ofRate(v.Stable, v.Candidate, errorMargin, cleanCalls, zones), ofGivenUp(stable, candidate, zones),
		ofRunTime(stable, candidate, slowMargin))
	v.Holds = worst == strong
	switch {
	case worst == conclusive:
		v.State = Failed
	case worst != none:
		v.State = Suspect
	case candidate.Calls >= minCalls:
		v.State = Passed
	default:
		v.State = Waiting
	}
}

// baseline returns the stable version's counts, or those of its last calls if they were worse. So a site that broke
// yesterday does not block the fix with its good months before.
func baseline(stable api.Runs) Counts {
	const streak = 3 // fewer errors are chance
	worst := countsOf(stable)
	for _, n := range []uint64{api.RecentRuns, api.RecentRuns / 4, streak} {
		recent := Counts{RunMs: worst.RunMs}
		recent.Calls, recent.Errors = stable.Last(n)
		if recent.Errors >= streak && recent.errorRate() > worst.errorRate() {
			worst = recent
		}
	}
	return worst
}

// logOdds is the logarithm of a Bayes factor: how much better an unknown error rate explains the candidate's calls than
// the baseline's rate does. If the rate is unchanged, the factor ever exceeds k with a chance of about 1/k at most.
// That holds however often it is looked at, unlike a p-value.
func logOdds(stable, candidate Counts, clean float64) float64 {
	weight := min(1, api.TimedRuns/float64(max(stable.Calls, 1))) // rates drift, so a long history proves no more
	bad, good := weight*float64(stable.Errors)+0.5, weight*float64(stable.Calls-stable.Errors)+0.5
	if stable.Errors == 0 {
		good = max(good, clean)
	}
	errors, successes := float64(candidate.Errors), float64(candidate.Calls-candidate.Errors)
	return logBeta(errors+1, successes+1) - logBeta(bad+errors, good+successes) + logBeta(bad, good)
}

func logBeta(a, b float64) float64 {
	logA, _ := math.Lgamma(a)
	logB, _ := math.Lgamma(b)
	logSum, _ := math.Lgamma(a + b)
	return logA + logB - logSum
}

// sigmas returns by how many standard errors the candidate is slower than driftFactor allows.
func sigmas(stable, candidate api.Runs) float64 {
	variance := max(stable.LogVariance, candidate.LogVariance) // few calls may have missed a slow route
	share := 1/float64(min(stable.Timed, api.TimedRuns)) + 1/float64(min(candidate.Timed, api.TimedRuns))
	return (candidate.LogMs - stable.LogMs - math.Log(driftFactor)) / math.Sqrt(variance*share)
}

// quorum counts the sites and regions of a wave. It does not count zones, since a region runs a function in few of
// them. For a like reason, a place passes even if some functions of an application have had no calls.
type quorum struct {
	all, online, passed int
	// proven means that a zone has passed in this wave or an earlier one.
	proven bool
	// heldBy is a zone of any wave whose verdict holds the rollout, or empty.
	heldBy string
}

// quorumOf gives idle zones no vote in the last wave: they may never get calls, and no later wave depends on them.
func quorumOf(verdicts []Verdict, wave int, last bool) (q quorum) {
	states := map[string]map[State]bool{}
	for _, v := range verdicts {
		q.proven = q.proven || v.State == Passed
		if v.State == Suspect && v.Holds {
			q.heldBy = v.Zone
		}
		if last && v.State == Waiting && v.Stable.Calls < minCalls {
			v.State = Ignored
		}
		if v.Wave != wave {
			continue
		}
		if states[v.Place] == nil {
			states[v.Place] = map[State]bool{}
		}
		states[v.Place][v.State] = true
	}
	for _, has := range states {
		q.all++
		if has[Waiting] || has[Passed] || has[Suspect] || has[Failed] {
			q.online++
		}
		if has[Passed] && !has[Suspect] && !has[Failed] {
			q.passed++
		}
	}
	return q
}

// reached ignores offline places, unless the candidate has passed nowhere.
func (q quorum) reached() bool { return q.proven && q.heldBy == "" && 2*q.passed >= q.online }
