package callid

import (
	"math"
	"strings"
	"time"
)

// TimeMs returns the Unix time with which a gateway has begun an ID, or 0 for an ID of another form.
func TimeMs(id string) (unixMs int64) {
	if len(id) < timeLen || id[0] > '7' {
		return 0
	}
	for i := range timeLen {
		digit := strings.IndexByte(alphabet, id[i])
		if digit < 0 {
			return 0
		}
		unixMs = unixMs<<5 | int64(digit)
	}
	return unixMs
}

// Horizon bounds the calls that a daemon has run or served, and has forgotten since: none of them has an ID with a
// later TimeMs. So if the daemon does not know a later call, that call has not reached it. This holds whatever the
// clocks say, since it only compares IDs. A gateway whose clock is ahead merely leaves more calls in doubt.
//
// The zero value means that the horizon is not known, so any call may be forgotten.
type Horizon int64

// NoneForgotten is the horizon of a daemon that has forgotten no call.
const NoneForgotten Horizon = 1

// HorizonOf returns the horizon of a daemon that has forgotten only this call.
func HorizonOf(id string) Horizon { return max(Horizon(TimeMs(id)), NoneForgotten) }

// Covers reports whether the call may be among the forgotten ones.
func (h Horizon) Covers(id string) bool { return h <= 0 || TimeMs(id) <= int64(h) }

// With returns the horizon that covers what either does.
func (h Horizon) With(other Horizon) Horizon {
	if h <= 0 || other <= 0 {
		return 0
	}
	return max(h, other)
}

// HorizonWindow is the time for which a RecentHorizon covers a call at least. It does so for at most three times as
// long.
const HorizonWindow = 15 * time.Second

// RecentHorizon is the horizon of the calls that were forgotten recently. So an ID from a wrong clock has no lasting
// effect. The zero value has no calls.
type RecentHorizon struct {
	current, previous Horizon // of the window that began at since, and of the one before; zero if it had no call
	since             time.Time
}

// Add raises the horizon.
func (r *RecentHorizon) Add(now time.Time, h Horizon) {
	if age := now.Sub(r.since); age >= 2*HorizonWindow {
		*r = RecentHorizon{since: now}
	} else if age >= HorizonWindow {
		*r = RecentHorizon{previous: r.current, since: now}
	}
	if h <= 0 {
		h = math.MaxInt64
	}
	r.current = max(r.current, h)
}

// At returns the horizon.
func (r *RecentHorizon) At(now time.Time) Horizon {
	switch age := now.Sub(r.since); {
	case age >= 2*HorizonWindow:
		return NoneForgotten
	case age >= HorizonWindow:
		return max(r.current, NoneForgotten)
	}
	return max(r.current, r.previous, NoneForgotten)
}
