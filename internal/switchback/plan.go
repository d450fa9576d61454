package switchback

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/duration"
)

// Defaults and limits of a plan.
const (
	DefaultDuration = time.Hour
	DefaultPeriod   = 30 * time.Second

	maxArms     = 5
	minPeriod   = time.Second
	maxDuration = 7 * 24 * time.Hour
	// maxPeriods limits the state, which is stored and shown whole.
	maxPeriods = 2000
	// plannedRounds must fit into a trial. They are more than minRounds, since a failover loses some.
	plannedRounds = 8
	maxWeight     = 1000
)

// DefaultWeights value 10 % of latency like 20 % of slot time, or like 1 % of the calls missing their deadlines.
func DefaultWeights() api.TrialWeights { return api.TrialWeights{Latency: 1, Cost: .5, Misses: 10} }

// Complete fills in the defaults of a plan, and checks all of it but whether its policies exist.
func Complete(p api.TrialPlan) (api.TrialPlan, error) {
	p.DurationMs = cmp.Or(p.DurationMs, DefaultDuration.Milliseconds())
	p.PeriodMs = cmp.Or(p.PeriodMs, DefaultPeriod.Milliseconds())
	p.WashoutMs, p.Weights = cmp.Or(p.WashoutMs, p.PeriodMs/3), cmp.Or(p.Weights, DefaultWeights())

	var v api.Validator
	v.Require(len(p.Policies) >= 2 && len(p.Policies) <= maxArms, "%d policies: want 2-%d", len(p.Policies), maxArms)
	for _, arm := range p.Policies {
		_, _, err := ParseArm(arm)
		v.Add(err)
	}
	for _, w := range []float64{p.Weights.Latency, p.Weights.Cost, p.Weights.Misses} {
		v.Require(w >= 0 && w <= maxWeight, "weight %v: want 0-%d", w, maxWeight)
	}
	most := maxDuration.Milliseconds()
	v.Require(p.DurationMs > 0 && p.DurationMs <= most, "duration of %d ms: want up to 7 days", p.DurationMs)
	v.Require(p.PeriodMs >= minPeriod.Milliseconds() && p.PeriodMs <= most, "period of %d ms: want 1s to 7 days",
		p.PeriodMs)
	v.Require(p.WashoutMs > 0 && p.WashoutMs <= p.PeriodMs-p.PeriodMs/4,
		"washout of %d ms: want up to three quarters of the period", p.WashoutMs)
	if err := v.Err(); err != nil {
		return p, err
	}
	periods, least := p.DurationMs/p.PeriodMs, int64(plannedRounds*len(p.Policies))
	if p.Learn {
		least *= 1 + extraPeriods
	}
	v.Require(periods >= least, "%v has %d periods of %v, and this trial needs %d: run it for at least %v, or shorten "+
		"the period", millis(p.DurationMs), periods, millis(p.PeriodMs), least, millis(least*p.PeriodMs))
	v.Require(periods <= maxPeriods, "%v has %d periods of %v: want at most %d; lengthen the period",
		millis(p.DurationMs), periods, millis(p.PeriodMs), maxPeriods)
	return p, v.Err()
}

func millis(n int64) time.Duration { return time.Duration(n) * time.Millisecond }

// ParseArm parses "rubato" or "fixed-delay=250ms". wait is 0 if there is none.
func ParseArm(text string) (name string, wait time.Duration, err error) {
	name, value, has := strings.Cut(text, "=")
	if has {
		wait, err = duration.Parse(value)
	}
	if api.CheckName("policy", name) != nil || strings.ContainsAny(text, " +,") ||
		has && (err != nil || wait < time.Millisecond || !strings.HasPrefix(name, "fixed-delay")) {
		return "", 0, fmt.Errorf("%w: policy %.60q: want a name, or a fixed delay such as fixed-delay=250ms",
			api.ErrInvalid, text)
	}
	return name, wait, nil
}

// FormatArm is the inverse of ParseArm. It ignores the wait of a policy that has none.
func FormatArm(name string, wait time.Duration) string {
	if strings.HasPrefix(name, "fixed-delay") {
		return name + "=" + wait.String()
	}
	return cmp.Or(name, "rubato")
}

// FormatPlan returns a complete plan as one short word, for a setting:
//
//	rubato+fixed-delay=2s,1767225600000,1h0m0s,30s,10s,1:0.5:10,learn,adopt
//
// The fields are the policies, the start in Unix ms, duration, period, washout, weights, and flags.
func FormatPlan(p *api.TrialPlan) string {
	text := fmt.Sprintf("%s,%d,%v,%v,%v,%v:%v:%v", strings.Join(p.Policies, "+"), p.Start.UnixMilli(),
		millis(p.DurationMs), millis(p.PeriodMs), millis(p.WashoutMs), p.Weights.Latency, p.Weights.Cost, p.Weights.Misses)
	if p.Learn {
		text += ",learn"
	}
	if p.Adopt {
		text += ",adopt"
	}
	return text
}

// ParsePlan is the inverse of FormatPlan. It rejects flags that it does not know.
func ParsePlan(text string) (p api.TrialPlan, err error) {
	fields := strings.Split(text, ",")
	invalid := fmt.Errorf("%w: trial %.80q", api.ErrInvalid, text)
	if len(fields) < 6 {
		return p, invalid
	}
	start, err := strconv.ParseInt(fields[1], 10, 64)
	if err != nil {
		return p, invalid
	}
	p.Policies, p.Start = strings.Split(fields[0], "+"), time.UnixMilli(start).UTC()
	for i, to := range []*int64{&p.DurationMs, &p.PeriodMs, &p.WashoutMs} {
		d, err := time.ParseDuration(fields[2+i])
		if err != nil {
			return p, invalid
		}
		*to = d.Milliseconds()
	}
	if _, err := fmt.Sscanf(fields[5], "%g:%g:%g", &p.Weights.Latency, &p.Weights.Cost, &p.Weights.Misses); err != nil {
		return p, invalid
	}
	for _, flag := range fields[6:] {
		if flag != "learn" && flag != "adopt" {
			return p, invalid
		}
		p.Learn, p.Adopt = p.Learn || flag == "learn", p.Adopt || flag == "adopt"
	}
	return Complete(p)
}
