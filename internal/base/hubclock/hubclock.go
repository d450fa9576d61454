// Package hubclock tells a site the date although its own clock is wrong, so that usage is billed in the right month.
// It follows the time in the hub's replies by the monotonic clock, and keeps the last one in a file. It sets no clock,
// and timeouts do not use it. A Clock is safe for concurrent use.
package hubclock

import (
	"os"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/internal/base/durable"
)

const (
	// Tolerance is the difference up to which two clocks agree.
	Tolerance = 5 * time.Minute
	// saveInterval limits the writes of the file.
	saveInterval = time.Hour
)

// Clock is a site's estimate of the time.
type Clock struct {
	file string
	wall func() time.Time

	mu sync.Mutex
	// hub was the hub's time at the monotonic reading at. Unless confirmed, it is from the file, and only a lower bound.
	hub, at   time.Time
	confirmed bool
	saved     time.Time
}

// Open returns a clock with the time in a file. A file that is missing or damaged gives no lower bound. wall returns
// the machine's own time.
func Open(file string, wall func() time.Time) *Clock {
	c := &Clock{file: file, wall: wall, at: time.Now()}
	text, _ := os.ReadFile(file)
	c.hub, _ = time.Parse(time.RFC3339, string(text))
	return c
}

func (c *Clock) estimateLocked() time.Time { return c.hub.Add(time.Since(c.at)) }

func agree(a, b time.Time) bool { return a.Sub(b).Abs() <= Tolerance }

// Observe takes the hub's time. If the machine's clock agrees with the hub's earlier time, and the new one with
// neither, then it is the hub's clock that has jumped, and the new time is ignored.
func (c *Clock) Observe(hub time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	wall := c.wall()
	outvoted := c.confirmed && agree(wall, c.estimateLocked()) && !agree(wall, hub)
	if outvoted {
		return nil
	}
	c.hub = hub.Round(0)
	c.at = time.Now()
	c.confirmed = true
	if hub.Truncate(saveInterval).Equal(c.saved) {
		return nil
	}
	c.saved = hub.Truncate(saveInterval)
	return durable.Write(c.file, []byte(hub.UTC().Format(time.RFC3339)))
}

// Now returns the machine's time unless that is known to be wrong. confirmed means that the hub has replied since the
// start; until then, a clock that is ahead goes unnoticed.
func (c *Clock) Now() (now time.Time, confirmed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	wall, estimate := c.wall(), c.estimateLocked()
	wasSwitchedOff := !c.confirmed && wall.After(estimate)
	if wasSwitchedOff || agree(wall, estimate) {
		return wall, c.confirmed
	}
	return estimate, c.confirmed
}

// Skew returns how far the machine's clock is ahead of the hub's. It is 0 until the hub has replied.
func (c *Clock) Skew() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.confirmed {
		return 0
	}
	return c.wall().Sub(c.estimateLocked())
}
