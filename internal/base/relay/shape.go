package relay

import (
	"sync"
	"time"
)

// Shape describes a slow link. All connections share its bandwidth. The zero value adds no delay.
type Shape struct {
	// RTT is the round trip of the idle link.
	RTT time.Duration
	// UpMbps is the bandwidth towards the relay's target, and DownMbps back from it. 0 means no limit.
	UpMbps, DownMbps float64
	// Buffer is how long bytes may queue for that bandwidth. A sender with more has to wait.
	Buffer time.Duration
}

// SetShape changes the link for all bytes that it has not read yet.
func (r *Relay) SetShape(s Shape) {
	r.up.set(s.RTT/2, s.UpMbps, s.Buffer)
	r.down.set(s.RTT/2, s.DownMbps, s.Buffer)
}

// Bytes returns how much the link has carried, in both directions.
func (r *Relay) Bytes() int64 { return r.up.carried() + r.down.carried() }

// A slow link forwards what it can send in packetTime, so that data flows evenly.
const (
	minPacketBytes, maxPacketBytes = 1500, 32 << 10
	packetTime                     = 5 * time.Millisecond
)

// lane is one direction of a link.
type lane struct {
	mu            sync.Mutex
	delay, buffer time.Duration
	bytesPerS     float64
	freeAt        time.Time // when all queued bytes have left
	bytes         int64
}

func (l *lane) set(delay time.Duration, mbps float64, buffer time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.delay, l.bytesPerS, l.buffer = delay, mbps*1e6/8, buffer
}

func (l *lane) carried() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.bytes
}

func (l *lane) packetBytes() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.bytesPerS == 0 {
		return maxPacketBytes
	}
	return int(min(max(l.bytesPerS*packetTime.Seconds(), minPacketBytes), maxPacketBytes))
}

// enqueue returns when the buffer has space for n bytes, and when they arrive.
func (l *lane) enqueue(now time.Time, n int) (admitted, due time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.bytes += int64(n)
	if l.freeAt.Before(now) {
		l.freeAt = now
	}
	admitted = l.freeAt.Add(-l.buffer)
	if l.bytesPerS > 0 {
		l.freeAt = l.freeAt.Add(time.Duration(float64(n) / l.bytesPerS * float64(time.Second)))
	}
	return admitted, l.freeAt.Add(l.delay)
}
