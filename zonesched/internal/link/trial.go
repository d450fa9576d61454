package link

import "time"

// Only the response to a large request measures the uplink, and further ones would share the link with it and delay
// that measurement. So a link without one takes few large requests, as in TCP's slow start. The response may be long in
// coming, or never come. But chunks delay pings on a thin link, so a ping without delay shows that the requests have
// arrived, or that the link is fast. The link then takes twice as much.

// firstTrialMB is the bulk data from which the first large requests wait.
const firstTrialMB = 1

// trial is the bulk data that an unmeasured uplink was given.
type trial struct {
	pendingMB, arrivedMB float64
	flowsAt              time.Time // by when the receiver pulls the latest request
}

// Takes reports whether a call that need not leave may use the link.
func (l *Link) Takes(t Traffic) bool {
	isLimited := l.acks && !l.up.measured() && mb(t.Up.Bulk) >= minBulkSampleMB
	return !isLimited || l.trial.pendingMB < firstTrialMB+l.trial.arrivedMB
}

func (tr *trial) send(now time.Time, up Load, rttMs float64) {
	if mb(up.Bulk) >= minBulkSampleMB {
		tr.pendingMB += mb(up.Bulk)
		tr.flowsAt = minus(now, -(1+pullRounds)*rttMs)
	}
}

func (tr *trial) pinged(sentAt time.Time, waitMs float64) {
	if sentAt.After(tr.flowsAt) && waitMs < chunkMB*assumedPerMB {
		tr.arrivedMB += tr.pendingMB
		tr.pendingMB = 0
	}
}
