package policy

import (
	"math"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/rule"
)

// These constants decide which waiting call gets a freed slot.
const (
	// StartPart: in a full zone, one part in StartPart of the slot time may go to calls that are due, see due. It is a
	// share of the time and not of the slots: a cold start takes much longer than a run. With a share of the slots,
	// starts would use most of the time, and the zone would stay full.
	StartPart = 8
	// overtakeShare is how much longer than others a call must have waited to be due, as a share of its execution.
	overtakeShare = .25
	// sharedCold is among how many waiting calls the cost of a cold start is divided at most.
	sharedCold = 8
	// nearlyBest: a node may be worse than the best one by this share of the threshold and still count as a match.
	nearlyBest = .5
	// leastLeft: the time until a call's latest safe start counts as at least this share of its execution.
	leastLeft = .5
	// leastMs is the least time that a call counts as needing, so that its response ratio is finite.
	leastMs = .01
)

// Admit implements Policy. Of the calls that lose nothing by taking the freed slot, the one with the highest response
// ratio gets it: (waited + needed) / needed. The ratio rises as a deadline comes closer.
func (p *Rubato) Admit(c *Call, cand *Candidate, elsewhereMs, execBestMs float64) (bool, Rank) {
	med := cand.Est.MedianMs()
	slack := Threshold(med)
	// Calls that wait for a function's first sandbox share its cold start. A further one is for a single call.
	share := 1
	if c.Sandboxes == 0 && c.FnWaiting > 1 && rule.On(rule.SharedCold) {
		share = min(c.FnWaiting, sharedCold)
	}
	cost := cand.Cost()
	needMs := math.Max(med-c.ColdMs+c.ColdMs/float64(share)+cost.EvictMs+cost.PushMs+cost.ContentionMs+cost.FragmentMs,
		leastMs)
	byRatio := Rank{TierOrder, (c.WaitedMs+needMs)/needMs*urgency(c, cand) + creditMs(c)/needMs}
	if !rule.On(rule.ResponseRatio) {
		byRatio = ByWait(c)
	}
	if p.defersEviction(c, cand) {
		return false, byRatio
	}
	if c.Saturated() && rule.On(rule.FullZone) {
		// The zone is full. Calls that can run at once come first. Otherwise the zone would spend its slots on cold
		// starts, which would keep it full. Calls that need a start or a fetch come before them when they are due.
		switch {
		case cand.Local() && cost.FragmentMs <= nearlyBest*slack:
			return true, Rank{TierMatch, byRatio.Score}
		case cand.Sandbox == api.SandboxWarm &&
			cand.LinkMs+med+cost.OthersMs()-cand.MissMs <= execBestMs+nearlyBest*slack && rule.On(rule.WarmAsGood):
			// This node is as good as any, even if inputs must be fetched: a wait would gain nothing.
			return true, Rank{TierMatch, byRatio.Score}
		case p.due(c, cand) && rule.On(rule.Due):
			return true, Rank{TierDue, c.WaitedMs}
		}
	}
	// Without MissMs: a call that is late here is late elsewhere, too.
	if cost.TotalMs()-cand.MissMs > math.Max(elsewhereMs, execBestMs)+slack {
		return false, byRatio
	}
	return true, byRatio
}

// creditMs is added to a call's wait in its response ratio, if all waiting calls are of one function:
//
//	waited + credit = sqrt(waited^2 + ServedMs^2)
//
// Otherwise a short call that has just arrived would come after every longer one. Between functions, the credit would
// starve those that need a start.
func creditMs(c *Call) float64 {
	if c.Functions == 1 && rule.On(rule.Credit) {
		return math.Sqrt(c.WaitedMs*c.WaitedMs+c.ServedMs*c.ServedMs) - c.WaitedMs
	}
	return 0
}

// urgency is a factor for the response ratio. It is 1 without a deadline, or with one that cannot be met. Otherwise:
//
//	left    = max(time until the latest safe start, execution / 2)
//	urgency = (waited + left) / left
//
// Without that floor, a zone with more deadlines than it can meet would start each call just too late.
func urgency(c *Call, cand *Candidate) float64 {
	med := cand.Est.MedianMs()
	if math.IsInf(c.DeadlineMs, 1) || cand.LinkMs+med > c.DeadlineMs || !rule.On(rule.Urgency) {
		return 1
	}
	left := math.Max(likelyLatestStart(c, cand), math.Max(leastLeft*med, MinWakeMs))
	return (c.WaitedMs + left) / left
}

// likelyLatestStart is LatestStart. If no bound is known, it uses the median: otherwise every deadline would look
// urgent.
func likelyLatestStart(c *Call, cand *Candidate) float64 {
	if math.IsInf(cand.Est.UpperMs, 1) {
		return c.DeadlineMs - cand.LinkMs - cand.Est.MedianMs() - c.MarginMs
	}
	return LatestStart(c, cand)
}

// due reports whether a call that needs a start or a fetch comes before calls that need none:
//
//	WaitedMs > ServedMs + min(margin, limit), with fairShare = Slots / Functions
//	limit  = 4 * DelayMax, or with DelayGrows StartPart * execution if that is more
//	margin = +Inf                                           if it has fairShare sandboxes, and needs no more
//	         StartPart * (execution + evicted) / fairShare  if it evicts or fetches, which evicts others in turn
//	         execution / 4                                  otherwise: the sandbox stays, so its start is paid once
func (p *Rubato) due(c *Call, cand *Candidate) bool {
	if !c.StartTurn || c.WaitedMs <= c.ServedMs {
		return false
	}
	execMs, evictedMs := cand.Est.MedianMs(), cand.EvictMs+cand.PushMs
	fairShare := float64(c.Slots) / float64(max(c.Functions, 1))
	needMs := overtakeShare * execMs
	switch {
	case float64(c.Sandboxes) >= fairShare && rule.On(rule.DueFairShare):
		needMs = math.Inf(1)
	case (cand.MissingBytes > 0 || evictedMs > 0) && rule.On(rule.DueEviction):
		needMs = StartPart * (execMs + evictedMs) / fairShare
	}
	limitMs := 4 * p.cfg.MaxDelayMs(c)
	if StartPart*execMs > limitMs && p.cfg.limitsGrow() {
		limitMs = max(limitMs, min(StartPart*execMs, Ms(maxGrownDelay)))
	}
	return c.WaitedMs > c.ServedMs+math.Min(needMs, limitMs)
}

// MostRank implements Ranker.
func (p *Rubato) MostRank(c *Call, cand *Candidate) Rank {
	if c.Saturated() && (cand.Sandbox == api.SandboxWarm || c.StartTurn && c.WaitedMs > c.ServedMs) {
		return Highest
	}
	most := (c.WaitedMs + leastMs) / leastMs
	if !math.IsInf(c.DeadlineMs, 1) {
		most *= (c.WaitedMs + MinWakeMs) / MinWakeMs
	}
	return Rank{TierOrder, most + creditMs(c)/leastMs}
}

// Saturated reports whether so many calls wait that their order matters more than where they run.
func (l *Load) Saturated() bool { return 4*l.Waiting > l.Slots }
