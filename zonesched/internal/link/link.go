// Package link models the network path from a zone to one other zone. It predicts how long a call and its response
// spend on it, and limits the bytes that are sent but not acknowledged. It does not choose zones or hold calls:
// zonesched does, and is its only caller. "Up" is the direction away from this zone. Times are float64 milliseconds.
// A Link has no clock and does no I/O, and is not safe for concurrent use.
package link

import (
	"slices"
	"strconv"
	"time"
)

const (
	// minWindowMs is the smallest window, as time on the link. Two round trips of a LAN would hold less than a call.
	minWindowMs = 100
	// initialWindowMB is the window until the uplink is measured. It takes 2 s at 1 Mbit/s, and NATS closes a connection
	// whose pings wait for 4 s.
	initialWindowMB = 0.25
	// stallMs is how long a receipt may be overdue before nothing more is sent.
	stallMs = 500
	// pullRounds is the number of round trips for a stored object: its metadata, its first chunk, and the others.
	pullRounds = 3
	// Pings measure the round trip and the queue of other traffic. They are frequent for activeFor after a prediction.
	activePingInterval, idlePingInterval, activeFor = time.Second, 20 * time.Second, 10 * time.Second
	// maxClearMs is the longest round trip of a clear link. A longer one may keep calls away,
	// and then only pings can correct it.
	maxClearMs = 10
	// grantWeight is the weight of one grant in the mean wait on the downlink.
	grantWeight = 0.2
	// lostAfter is the age at which an unacknowledged message is forgotten: its connection has been closed by then.
	lostAfter = 10 * time.Second
)

// Load is the bytes that a call moves in one direction.
type Load struct {
	// Inline bytes are in the message itself. Bulk bytes follow in chunks, between which other messages pass.
	Inline, Bulk int64
	// Pulled means that the receiver requests Bulk from a store, which takes further round trips.
	Pulled bool
}

// MB returns the whole load in 10^6 bytes.
func (l Load) MB() float64 { return mb(l.Inline + l.Bulk) }

// Traffic is a request and its response.
type Traffic struct{ Up, Down Load }

// Bytes returns the sum of both directions.
func (t Traffic) Bytes() int64 { return t.Up.Inline + t.Up.Bulk + t.Down.Inline + t.Down.Bulk }

// Link is the path to one zone. Create it with New.
type Link struct {
	up, down     direction
	trial        trial
	survey       survey
	rtt          minimum
	assumedRTTMs float64
	// offset is this zone's clock minus the one in the other zone's messages, when they arrive. What a message adds to
	// the minimum, it has waited on the downlink.
	offset                 minimum
	lastWaitMs, meanWaitMs float64

	// acks: the other zone has sent a receipt. Until then, only its responses measure the
	// link, and there is no window.
	acks      bool
	unacked   []*Transfer // oldest first
	unackedMB float64
	heldMB    float64   // inline bytes that wait for the window
	arrivedAt time.Time // when the last acknowledged message left the uplink

	usedAt, pingedAt time.Time
	pings            uint64
}

// New returns a link that assumes this round trip until it is measured.
func New(rtt time.Duration) Link {
	return Link{assumedRTTMs: ms(rtt), up: newDirection(), down: newDirection()}
}

// RTTMs returns the round trip of the idle link.
func (l *Link) RTTMs(now time.Time) float64 {
	if l.rtt.at.IsZero() || !l.acks && now.Sub(l.rtt.at) > lostAfter { // without pings, only calls could correct it
		return l.assumedRTTMs
	}
	return l.rtt.value()
}

// Mbps returns the measured speeds in Mbit/s, or 0 for one that was not measured.
func (l *Link) Mbps(now time.Time) (up, down float64) {
	if l.up.measured() {
		up = 8000 / l.upPerMB(now)
	}
	if l.down.measured() {
		down = 8000 / l.down.perMB()
	}
	return up, down
}

// Active reports whether the link was recently considered for a call.
func (l *Link) Active(now time.Time) bool { return now.Sub(l.usedAt) < activeFor }

// TakesMs predicts the time on the link, there and back, of a call that is sent after those that are held.
func (l *Link) TakesMs(now time.Time, t Traffic) float64 {
	l.usedAt = now
	rtt := l.RTTMs(now)
	return rtt + l.HeldMs() + l.overdueMs(now) +
		l.up.takesMs(now, t.Up, l.upPerMB(now), rtt) + l.down.takesMs(now, t.Down, l.down.perMB(), rtt)
}

// DelaysMs predicts by how much t would delay the calls that follow it: its own time, for each one that is on the link.
func (l *Link) DelaysMs(now time.Time, t Traffic) float64 {
	return l.up.delaysMs(now, t.Up) + l.down.delaysMs(now, t.Down)
}

// HopeMs returns how much less t would take if the link were as fast as it may have become again.
func (l *Link) HopeMs(t Traffic) float64 { return l.up.hopeMs(t.Up) + l.down.hopeMs(t.Down) }

// Retry reports whether a call should be sent to find out if the link has recovered. The call would then gain gainMs.
// Each call that stays adds that to an account, which pays for the next retry.
func (l *Link) Retry(now time.Time, t Traffic, gainMs float64) bool {
	d := &l.up
	if l.down.hopeMs(t.Down) > l.up.hopeMs(t.Up) {
		d = &l.down
	}
	return l.heldMB == 0 && l.Open(now) && d.retry(now, gainMs, l.HopeMs(t))
}

// Open reports whether a call may be sent now. The unacknowledged bytes stay below twice the bandwidth-delay product,
// plus one request. Bulk bytes do not count, since their receiver paces them.
func (l *Link) Open(now time.Time) bool {
	switch {
	case l.overdueMs(now) > stallMs:
		return false
	case !l.up.measured():
		return l.unackedMB < initialWindowMB
	}
	return l.unackedMB*l.upPerMB(now) < max(2*l.RTTMs(now), minWindowMs)
}

// Hold counts a call that waits until the link is open. Release undoes that.
func (l *Link) Hold(t Traffic) { l.heldMB += mb(t.Up.Inline) }

// Release stops counting a call that was held.
func (l *Link) Release(t Traffic) { l.heldMB = remainder(l.heldMB, mb(t.Up.Inline)) }

// HeldMs returns how long the held calls will occupy the uplink, at its measured speed.
func (l *Link) HeldMs() float64 { return l.heldMB * l.up.perMB() }

// overdueMs is how much later than expected the oldest missing receipt is by now.
func (l *Link) overdueMs(now time.Time) float64 {
	if len(l.unacked) == 0 || !l.acks {
		return 0
	}
	t := l.unacked[0]
	expectedMs := l.RTTMs(now) + mb(t.Up.Inline)*l.up.perMB() + l.down.delayMs
	return max(ms(now.Sub(later(t.sentAt, l.arrivedAt)))-expectedMs, 0)
}

// upPerMB is the time of a MB on the uplink. An overdue request raises it before its measurement is complete.
func (l *Link) upPerMB(now time.Time) float64 {
	if len(l.unacked) > 0 && mb(l.unacked[0].Up.Inline) >= minSampleMB {
		return l.up.perMB() + l.overdueMs(now)/mb(l.unacked[0].Up.Inline)
	}
	return l.up.perMB()
}

// Clear reports whether the link is as fast as a LAN, misses no receipt, and would need no ping if it were idle.
func (l *Link) Clear(now time.Time) bool {
	fast := l.RTTMs(now) < maxClearMs && l.up.delayMs < 1 // only further pings correct the price of a late one
	return fast && len(l.unacked) == 0 && now.Sub(l.pingedAt) < idlePingInterval
}

// Ping returns the ID of a ping that is due, and counts it as sent. The other zone replies with a receipt.
func (l *Link) Ping(now time.Time) (id string, due bool) {
	interval := idlePingInterval
	if l.Active(now) || l.acks && len(l.unacked) > 0 {
		interval = activePingInterval
	}
	if l.trial.blocks {
		interval = trialPingInterval
	}
	if now.Sub(l.pingedAt) < interval {
		return "", false
	}
	for len(l.unacked) > 0 && now.Sub(l.unacked[0].sentAt) > lostAfter {
		l.remove(0)
	}
	l.trial.blocks = false
	l.pingedAt, l.pings = now, l.pings+1
	id = "ping " + strconv.FormatUint(l.pings, 10) // no call's ID has a space
	l.unacked = append(l.unacked, &Transfer{id: id, sentAt: now, ping: true})
	return id, true
}

// Granted measures the downlink's queue by a grant that the other zone sent at clockUs, on its own clock. Grants leave
// at equal intervals, so their mean wait is what a response has to expect. The last one alone says too little: it may
// have slipped in between two chunks.
func (l *Link) Granted(now time.Time, clockUs int64) {
	l.measureWait(now, clockUs)
	l.meanWaitMs += (l.lastWaitMs - l.meanWaitMs) * grantWeight
	l.down.delayMs = max(l.lastWaitMs, l.meanWaitMs)
}

func (l *Link) measureWait(now time.Time, clockUs int64) {
	if clockUs != 0 {
		offsetMs := float64(now.UnixMicro()-clockUs) / 1000
		if offsetMs-l.offset.value() > ms(lostAfter) { // no message waits that long: one of the clocks was set
			l.offset = minimum{}
		}
		l.offset.add(now, offsetMs)
		l.lastWaitMs = offsetMs - l.offset.value()
	}
}

// Reset forgets what belongs to one leader of the other zone: its clock, its release and its missing receipts.
func (l *Link) Reset() {
	l.offset, l.acks, l.unacked, l.unackedMB, l.pingedAt = minimum{}, false, nil, 0, time.Time{}
	l.up.delayMs, l.down.delayMs, l.lastWaitMs, l.meanWaitMs = 0, 0, 0, 0
	l.survey.nextAt = time.Time{}
}

func (l *Link) remove(i int) {
	l.unackedMB = remainder(l.unackedMB, mb(l.unacked[i].Up.Inline))
	if i > 0 {
		l.unacked = slices.Delete(l.unacked, i, i+1)
		return
	}
	l.unacked[0], l.unacked = nil, l.unacked[1:]
}

// remainder subtracts sizes in MB. It leaves no rounding error behind when nothing is left.
func remainder(sumMB, partMB float64) float64 {
	if rest := sumMB - partMB; rest > 0.5e-6 {
		return rest
	}
	return 0
}

func mb(bytes int64) float64 { return float64(bytes) / 1e6 }

func ms(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

func minus(t time.Time, ms float64) time.Time {
	return t.Add(-time.Duration(ms * float64(time.Millisecond)))
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
