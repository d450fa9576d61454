package link

import (
	"math"
	"time"
)

const (
	// FastPerMB is the time of a MB on a fast link, in ms: 800 Mbit/s. The first large call hopes for it.
	FastPerMB = 10
	// assumedPerMB is that time until it is measured: 40 Mbit/s.
	assumedPerMB = 200
	// minSampleMB is the least size that measures a speed. Jitter would dominate the time of a smaller message.
	minSampleMB = 0.008
	// minMs keeps measured times positive.
	minMs = 0.01
	// sampleDecay is the weight that earlier measurements keep with each new one.
	sampleDecay = 0.8
	// A measurement that is off by more than jumpFactor and jumpMs replaces all earlier ones: the link has changed.
	jumpFactor, jumpMs = 2, 20
	// A retry risks the time that it hopes to save. Calls that stayed must have forgone minRetryCost times as much, and
	// once more for each retry since the speed last changed, up to maxRetryCost. A small first one is free.
	minRetryCost, maxRetryCost = 4, 100
	// chunkMB is the size of the chunks of bulk data.
	chunkMB = 0.256
	// The busy share of a link is that of about busyMemoryMs, and at most maxBusy.
	busyMemoryMs, maxBusy = 10_000, 0.9
)

// direction is one direction of a link: a queue with a measured speed.
type direction struct {
	// sumMs and sumMB are decayed sums of the measurements, so large ones count more.
	sumMs, sumMB float64
	// inlineMB and bulkMB are the bytes that were queued at queuedAt, by prediction.
	inlineMB, bulkMB float64
	recentMB         float64 // what was queued in about busyMemoryMs before queuedAt
	queuedAt         time.Time
	// delayMs is the measured wait of small messages. It includes traffic that this link is not told of, such as copies
	// of code and models, and the calls of other zones.
	delayMs float64
	chunkAt time.Time // when the last chunk of a stream arrived

	// hopePerMB is the speed that a retry hopes for: the best one measured, and at least the assumed one.
	hopePerMB float64
	forgoneMs float64 // by calls that stayed since the last measurement, if that hope is right
	retries   int
}

func newDirection() direction { return direction{hopePerMB: FastPerMB} }

func (d *direction) measured() bool { return d.sumMB > 0 }

// perMB is the time of a MB in ms.
func (d *direction) perMB() float64 {
	if !d.measured() {
		return assumedPerMB
	}
	return d.sumMs / d.sumMB
}

func (d *direction) measure(now time.Time, sizeMB, tookMs float64) {
	if math.IsNaN(tookMs) || math.IsInf(tookMs, 0) { // it is computed from the times that another zone reports
		return
	}
	d.drain(now)
	tookMs = max(tookMs, minMs)
	expectedMs := sizeMB * d.perMB()
	switch long, short := max(tookMs, expectedMs), min(tookMs, expectedMs); {
	case !d.measured():
		d.hopePerMB, d.retries = assumedPerMB, 1
	case long > jumpFactor*short && long > short+jumpMs:
		d.hopePerMB, d.retries = min(d.hopePerMB, d.perMB()), 1
		d.sumMs, d.sumMB = 0, 0
	}
	d.sumMs, d.sumMB, d.forgoneMs = sampleDecay*d.sumMs+tookMs, sampleDecay*d.sumMB+sizeMB, 0
}

// drain removes the bytes that should have arrived by now. Messages pass between chunks, so they go first.
func (d *direction) drain(now time.Time) {
	if sentMB := ms(now.Sub(d.queuedAt)) / d.perMB(); sentMB > 0 {
		d.recentMB *= math.Exp(-ms(now.Sub(d.queuedAt)) / busyMemoryMs)
		d.bulkMB = max(d.bulkMB-max(sentMB-d.inlineMB, 0), 0)
		d.inlineMB, d.queuedAt = max(d.inlineMB-sentMB, 0), now
	}
}

// aheadMB is what a load that is sent now has to wait for.
func (d *direction) aheadMB(now time.Time, l Load) float64 {
	if d.drain(now); l.Bulk > 0 {
		return d.inlineMB + d.bulkMB
	}
	return d.inlineMB + min(d.bulkMB, chunkMB/2)
}

func (d *direction) takesMs(now time.Time, l Load, perMB, rttMs float64) float64 {
	return max(d.aheadMB(now, l)*perMB, d.delayMs) + l.MB()*perMB + roundsMs(l, rttMs)
}

func (d *direction) delaysMs(now time.Time, l Load) float64 {
	d.drain(now)
	busy := min(d.recentMB*d.perMB()/busyMemoryMs, maxBusy)
	return l.MB() * d.perMB() * busy / (1 - busy)
}

func roundsMs(l Load, rttMs float64) float64 {
	if l.Pulled {
		return pullRounds * rttMs
	}
	return 0
}

// enqueue adds a load to the queue, and returns what is ahead of it.
func (d *direction) enqueue(now time.Time, l Load) (aheadMB float64) {
	aheadMB = d.aheadMB(now, l)
	d.inlineMB, d.bulkMB = d.inlineMB+mb(l.Inline), d.bulkMB+mb(l.Bulk)
	d.recentMB += l.MB()
	return aheadMB
}

func (d *direction) cancel(l Load) {
	d.inlineMB, d.bulkMB = max(d.inlineMB-mb(l.Inline), 0), max(d.bulkMB-mb(l.Bulk), 0)
}

func (d *direction) hopeMs(l Load) float64 {
	if l.MB() < minSampleMB { // it would measure nothing
		return 0
	}
	return l.MB() * max(d.perMB()-d.hopePerMB, 0)
}

func (d *direction) retry(now time.Time, gainMs, riskMs float64) bool {
	if d.drain(now); riskMs == 0 || d.inlineMB+d.bulkMB >= minSampleMB {
		return false // what is on its way will measure the link
	}
	d.forgoneMs += gainMs
	isFree := d.retries == 0 && riskMs <= firstTrialMB*assumedPerMB
	if !isFree && d.forgoneMs < riskMs*float64(min(minRetryCost+d.retries, maxRetryCost)) {
		return false
	}
	d.forgoneMs, d.retries = 0, d.retries+1
	return true
}

// minimumPeriod is how long a minimum counts: for at least one period, and at most two. Routes change, and clocks drift.
const minimumPeriod = 30 * time.Second

// minimum is the least of the recent values.
type minimum struct {
	current, previous float64
	began, at         time.Time // of the current period; of the last value
}

func (m *minimum) add(now time.Time, x float64) {
	switch age := now.Sub(m.began); {
	case age >= 2*minimumPeriod:
		m.current, m.previous, m.began = x, x, now
	case age >= minimumPeriod:
		m.current, m.previous, m.began = x, m.current, now
	}
	m.current, m.at = min(m.current, x), now
}

func (m *minimum) value() float64 { return min(m.current, m.previous) }
