package link

import (
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api/wire"
)

const (
	// minBulkSampleMB is the least bulk data that measures a link. The time of less is mostly that of its store.
	minBulkSampleMB = 0.25
	// minChunkSampleMB is the least chunk of a stream that measures a link. A smaller one has waited for its writer.
	minChunkSampleMB = 0.064
)

// Transfer is a call, a copy or a ping on the link.
type Transfer struct {
	Traffic
	id     string
	sentAt time.Time
	// upAheadMB and downAheadMB are the bytes that were still queued when it was sent.
	upAheadMB, downAheadMB float64
	unackedAheadMB         float64 // when it was sent
	// ackMs is the round trip and the time of its message on the uplink: predicted until its receipt has come.
	ackMs       float64
	ping, acked bool
	behindBulk  bool // its message may have waited for a chunk
}

// Send counts a call as sent.
func (l *Link) Send(now time.Time, id string, traffic Traffic) *Transfer {
	t := &Transfer{Traffic: traffic, id: id, sentAt: now, unackedAheadMB: l.unackedMB}
	rtt := l.RTTMs(now)
	t.ackMs = rtt + l.up.takesMs(now, Load{Inline: traffic.Up.Inline}, l.up.perMB(), rtt)
	l.trial.send(now, traffic.Up, rtt)
	t.behindBulk = l.up.bulkMB > 0
	t.upAheadMB, t.downAheadMB = l.up.enqueue(now, traffic.Up), l.down.enqueue(now, traffic.Down)
	if l.acks {
		l.unacked, l.unackedMB = append(l.unacked, t), l.unackedMB+mb(traffic.Up.Inline)
	}
	return t
}

// Receipt takes the other zone's confirmation that the message of a call or a ping has arrived.
func (l *Link) Receipt(now time.Time, id string, clockUs int64) {
	l.acks = true
	l.measureWait(now, clockUs)
	i := slices.IndexFunc(l.unacked, func(t *Transfer) bool { return t.id == id })
	if i < 0 {
		return
	}
	t := l.unacked[i]
	l.remove(i)
	for ; t.ping && i > 0 && t.sentAt.Sub(l.unacked[0].sentAt) >= activePingInterval/2; i-- {
		l.remove(0) // a much later ping has overtaken it, so it or its receipt was lost
	}
	l.arrived(now, t, minus(now, l.lastWaitMs))
	if t.ping {
		l.trial.pinged(t.sentAt, t.ackMs-l.RTTMs(now))
	}
}

// arrived learns from a message whose receipt would have come at ackAt over an idle downlink.
func (l *Link) arrived(now time.Time, t *Transfer, ackAt time.Time) {
	t.ackMs, t.acked = max(ms(ackAt.Sub(t.sentAt)), minMs), true
	size := mb(t.Up.Inline)
	if size < minSampleMB {
		if !l.acks && now.Sub(l.rtt.at) > lostAfter {
			l.rtt = minimum{}
		}
		l.rtt.add(now, t.ackMs)
	}
	leftAt := minus(ackAt, l.RTTMs(now))
	if leftAt.Before(l.arrivedAt) {
		return // out of order
	}
	tookMs := max(ms(leftAt.Sub(later(t.sentAt, l.arrivedAt))), 0)
	l.arrivedAt = leftAt
	switch {
	case size < minSampleMB && l.acks:
		l.up.delayMs += (max(tookMs-size*l.up.perMB(), 0) - l.up.delayMs) / 2
	case size >= minSampleMB && !t.behindBulk:
		// Messages that NATS compresses together arrive together. The link has not carried more than all of them.
		leastMs := ms(leftAt.Sub(t.sentAt)) * size / (t.unackedAheadMB + size)
		l.up.measure(now, size, max(tookMs, leastMs))
	}
}

// Outcome is what a successful response tells about its call.
type Outcome struct {
	// ThereMs is the call's whole time in the other zone. FetchMs is the part in which that zone fetched the request's
	// bulk data, or 0 if that is not known.
	ThereMs, FetchMs float64
	// Response is what has arrived.
	Response Load
}

// Completed learns from the response to a call that has succeeded.
func (l *Link) Completed(now time.Time, t *Transfer, o Outcome) {
	l.Ended(t)
	if size := o.Response.MB(); size >= minSampleMB {
		tookMs := ms(now.Sub(t.sentAt)) - o.ThereMs - t.ackMs - roundsMs(o.Response, l.RTTMs(now))
		l.down.measure(now, t.downAheadMB+size, tookMs)
	} else if !t.acked {
		l.arrived(now, t, minus(now, o.ThereMs))
	}
	if size := mb(t.Up.Bulk); size >= minBulkSampleMB && o.FetchMs > 0 {
		l.up.measure(now, t.upAheadMB+size, o.FetchMs-roundsMs(t.Up, l.RTTMs(now)))
	}
}

// Ended stops waiting for the receipt of a call that has a response. A failed call says nothing about the link.
func (l *Link) Ended(t *Transfer) {
	if t.acked {
		return
	}
	if i := slices.Index(l.unacked, t); i >= 0 {
		l.remove(i)
	}
}

// Rejected is Ended for a call that the other zone did not run. Its bulk data and its response never cross the link.
func (l *Link) Rejected(t *Transfer) {
	l.Ended(t)
	l.up.cancel(Load{Bulk: t.Up.Bulk})
	l.down.cancel(t.Down)
}

// Copy counts a download of stored objects from the other zone's site.
func (l *Link) Copy(now time.Time, bytes int64) *Transfer {
	t := &Transfer{Down: Load{Bulk: bytes, Pulled: true}, sentAt: now}
	t.downAheadMB = l.down.enqueue(now, t.Down)
	return t
}

// CopyMs predicts the time of a Copy. Small objects count as one round trip: their copies serve later calls too.
func (l *Link) CopyMs(now time.Time, bytes int64) float64 {
	load := Load{Bulk: bytes, Pulled: mb(bytes) >= minBulkSampleMB}
	rtt := l.RTTMs(now)
	return max(l.down.takesMs(now, load, l.down.perMB(), rtt), rtt)
}

// Copied learns from a Copy that has completed.
func (l *Link) Copied(now time.Time, t *Transfer) {
	if size := t.Down.MB(); size >= minBulkSampleMB {
		l.down.measure(now, t.downAheadMB+size, ms(now.Sub(t.sentAt))-roundsMs(t.Down, l.RTTMs(now)))
	}
}

// Streamed learns from a chunk of a streamed body, whose request and reply took tookMs.
func (l *Link) Streamed(now time.Time, up bool, bytes int64, tookMs float64) {
	d := &l.down
	if up {
		d = &l.up
	}
	if mb(bytes) < minChunkSampleMB {
		return
	}
	// Chunks are pipelined, so its time began when the previous one arrived, unless they arrived together.
	tookMs -= l.RTTMs(now)
	d.measure(now, mb(bytes), max(min(tookMs, ms(now.Sub(d.chunkAt))), tookMs/wire.StreamWindow))
	d.chunkAt = now
}
