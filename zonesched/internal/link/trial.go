package link

import "time"

// Only the response to a large request measures the uplink, and further ones would share the link with it and delay
// that measurement. So a link without one takes few large requests, as in TCP's slow start. The response may be long in
// coming, or never come. But chunks delay pings on a thin link, so pings without delay show that the requests have
// arrived, or that the link is fast. The link then takes twice as much. If the requests have delayed many pings,
// they have filled the link, and more at once would only wait for each other. The link then takes as much as before.

const (
	// firstTrialMB is the bulk data from which the first large requests wait.
	firstTrialMB = 1
	// trialPings is how many pings in a row must have no delay. A single one often passes between two chunks.
	trialPings = 4
	// trialPingInterval is the least time between pings while a trial keeps calls off the link.
	trialPingInterval = 200 * time.Millisecond
	// maxDelayedPings is how many pings the requests may delay, if the link is to take more next time. With more, it is
	// busy for most of the time, although it idles during the prompt pings. A limit on time would mistake jitter for that.
	maxDelayedPings = 2 * trialPings
)

// trial is the bulk data that an unmeasured uplink was given.
type trial struct {
	pendingMB, arrivedMB float64
	flowsAt              time.Time // by when the receiver pulls the latest request
	delayedPings         int       // all pings with delay since flowsAt
	promptPings          int       // consecutive pings without delay since flowsAt
	blocks               bool      // it has kept a call off the link since the last ping
}

// Takes reports whether a call that need not leave may use the link. If not, the next ping is due sooner.
func (l *Link) Takes(t Traffic) bool {
	isLimited := l.acks && !l.up.measured() && mb(t.Up.Bulk) >= minBulkSampleMB
	if isLimited && l.trial.pendingMB >= firstTrialMB+l.trial.arrivedMB {
		l.trial.blocks = true
		return false
	}
	return true
}

func (tr *trial) send(now time.Time, up Load, rttMs float64) {
	if mb(up.Bulk) >= minBulkSampleMB {
		tr.pendingMB += mb(up.Bulk)
		tr.flowsAt = minus(now, -(1+pullRounds)*rttMs)
		tr.delayedPings = 0
		tr.promptPings = 0
	}
}

func (tr *trial) pinged(sentAt time.Time, waitMs float64) {
	if !sentAt.After(tr.flowsAt) {
		return
	}
	if waitMs >= chunkMB*assumedPerMB {
		tr.delayedPings++
		tr.promptPings = 0
		return
	}
	tr.promptPings++
	if tr.promptPings < trialPings {
		return
	}
	if tr.delayedPings <= maxDelayedPings {
		tr.arrivedMB += tr.pendingMB
	}
	tr.pendingMB = 0
}
