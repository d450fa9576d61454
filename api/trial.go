package api

import "time"

// TrialPlan describes a policy trial: a zone switches between policies in randomized periods, and compares them.
// Zero values ask for the defaults.
type TrialPlan struct {
	// Policies has two to five policies, such as "rubato" or "fixed-delay=2s". Results are relative to the first.
	Policies []string `json:"policies"`
	// DurationMs is the length of the trial (default 1 h), and PeriodMs the mean of a policy's turns (default 30 s).
	DurationMs int64 `json:"duration_ms,omitempty"`
	PeriodMs   int64 `json:"period_ms,omitempty"`
	// WashoutMs is the start of each period, whose calls are not measured (default: a third of it).
	WashoutMs int64        `json:"washout_ms,omitempty"`
	Weights   TrialWeights `json:"weights,omitzero"`
	// Learn gives more periods to the policy that is probably the best. Adopt makes a clear winner the zone's policy.
	Learn bool `json:"learn,omitempty"`
	Adopt bool `json:"adopt,omitempty"`
	// Start is set by the zone's leader, and identifies the trial.
	Start time.Time `json:"start,omitzero"`
}

// TrialWeights make a score of a policy's metrics. Latency and Cost weigh the mean latency and slot time, each relative
// to its mean over the trial. Misses weighs the share of calls that miss their deadlines.
type TrialWeights struct {
	Latency float64 `json:"latency"`
	Cost    float64 `json:"cost"`
	Misses  float64 `json:"misses"`
}

// The values of Trial.State.
const (
	TrialRunning   = "running"
	TrialCompleted = "completed"
	TrialStopped   = "stopped" // before its end
)

// The values of Trial.Verdict.
const (
	TrialWinner           = "winner"
	TrialTie              = "tie"
	TrialNotEnoughTraffic = "not_enough_traffic"
)

// Trial is the state and the results of a zone's current or last policy trial.
type Trial struct {
	Zone  string    `json:"zone"`
	Plan  TrialPlan `json:"plan"`
	State string    `json:"state"`
	// RemainingMs is the time until a running trial's planned end. Policy is the one that schedules calls now.
	RemainingMs int64  `json:"remaining_ms"`
	Policy      string `json:"policy"`
	// Rounds counts those that the results rest on. In a round, each policy has at least one period.
	Rounds int        `json:"rounds"`
	Arms   []TrialArm `json:"arms"`
	// Periods are the measured periods, oldest first.
	Periods []TrialPeriod `json:"periods"`
	// Verdict is set only if the trial has completed: one that is stopped when it looks good would often be wrong.
	Verdict string `json:"verdict,omitempty"`
	Winner  string `json:"winner,omitempty"`
	// Adopting means that the winner is about to be stored as the zone's policy, and Adopted that it was.
	Adopting bool `json:"adopting,omitempty"`
	Adopted  bool `json:"adopted,omitempty"`
	// Summary is the state or the verdict in a sentence or two.
	Summary string `json:"summary"`
}

// TrialArm has the results of one policy.
type TrialArm struct {
	Policy string `json:"policy"`
	// Dropped says how the policy has overloaded the zone. Then it has no results.
	Dropped string `json:"dropped,omitempty"`
	Periods int    `json:"periods"`
	Calls   uint64 `json:"calls"`
	// LatencyMs and SlotMs are means over the calls that ran. SlotMs includes prewarms.
	LatencyMs TrialMetric `json:"latency_ms"`
	SlotMs    TrialMetric `json:"slot_ms"`
	// Unserved is the share of calls that were rejected for overload, or did not complete. Missed includes them.
	Missed   TrialMetric `json:"missed_share"`
	Unserved TrialMetric `json:"unserved_share"`
	// Score is the weighted sum. Less is better.
	Score TrialMetric `json:"score"`
}

// TrialMetric is a result, and its difference from that of the first policy that was not dropped.
type TrialMetric struct {
	Value float64 `json:"value"`
	Diff  float64 `json:"diff"`
	// Low and High are the 95 % confidence interval of Diff. They mean nothing before the second round.
	Low  float64 `json:"low"`
	High float64 `json:"high"`
}

// TrialPeriod is one turn of a policy.
type TrialPeriod struct {
	Start     time.Time `json:"start"`
	Arm       int       `json:"arm"` // index in Trial.Arms
	Calls     uint64    `json:"calls"`
	LatencyMs float64   `json:"latency_ms"`
}
