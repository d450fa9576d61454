// Package eta decides whether a download is too slow to wait for. A zone's leader and its nodes must agree on that, so
// both use it, and so does the simulator. Speeds are in Mbit/s. It has no clock and no I/O, and a Meter is not safe for
// concurrent use. Package stall is for transfers that make no progress at all.
package eta

import "time"

const (
	// Window is the time over which a speed is measured. It covers several batches of the object store.
	Window = 3 * time.Second
	// Factor is how many times its expected time a download may take.
	Factor = 4
	// AssumedMbps is the speed of the object store until it has been measured.
	AssumedMbps = 100
	// chunkBytes is the least progress that a window counts. A chunk of the object store may be about to arrive.
	chunkBytes = 256 << 10
)

// Meter measures the speed of one download, window by window.
type Meter struct {
	since    time.Time
	received int64
}

// Start returns a Meter for a download that has received some bytes so far.
func Start(now time.Time, received int64) Meter { return Meter{now, received} }

// Measure returns the speed in the current window, and starts the next one. ok is false until the window is complete.
func (m *Meter) Measure(now time.Time, received int64, window time.Duration) (mbps float64, ok bool) {
	took := now.Sub(m.since)
	if took < window {
		return 0, false
	}
	gained := max(received-m.received, chunkBytes)
	*m = Start(now, received)
	return megabits(gained) / took.Seconds(), true
}

// TooSlow reports whether the bytes that are left would take longer at mbps than all bytes at minMbps. So a download
// that is nearly complete may be slower. One that ends within a Window is never too slow, nor any if minMbps is 0.
func TooSlow(left, all int64, mbps, minMbps float64) bool {
	return minMbps > 0 && megabits(left)/mbps > max(megabits(all)/minMbps, Window.Seconds())
}

func megabits(bytes int64) float64 { return float64(bytes) * 8 / 1e6 }
