package source

const (
	// maxKnownKeys and maxKnownKeyBytes limit the memory of a keyHistory. A key that it lacks gets all retries.
	maxKnownKeys     = 2048
	maxKnownKeyBytes = 512
	// shedAfter is the number of dead letters in a row from which a key's messages may be given up without a call.
	shedAfter = 3
)

// keyHistory tells a broken sensor from a broken function.
type keyHistory struct {
	// broken has the keys whose last message became a dead letter, with the number of such messages in a row.
	broken map[string]int
	// healthy has keys that have succeeded while another was parked, and have not failed since.
	healthy map[string]bool
}

func isTracked(key string) bool { return key != "" && len(key) <= maxKnownKeyBytes }

func (h *keyHistory) succeeded(key string) {
	delete(h.broken, key)
	if isTracked(key) && len(h.healthy) < maxKnownKeys {
		h.healthy[key] = true
	}
}

func (h *keyHistory) gaveUp(key string) {
	if len(h.broken) == maxKnownKeys && h.broken[key] == 0 {
		clear(h.broken) // most of them will never send again
	}
	if isTracked(key) {
		h.broken[key]++
	}
}

// blamesKeys reports whether the function works for at least as many keys as it fails for, and those may be given up.
func (c *Core) blamesKeys() bool {
	return c.cfg.RetryFor != Forever && !c.outage.active() && c.failing <= len(c.keys.healthy)
}

// keepsFailing reports whether the failed message of a broken key needs no retry. Some call must have succeeded since
// the message arrived, so that an outage does not take it. A large backlog lifts that condition, since it may keep all
// good messages out of the buffer.
func (c *Core) keepsFailing(k *parkedKey) bool {
	return c.keys.broken[k.first.Key] > 0 && c.blamesKeys() &&
		(c.succeeded > k.first.arrivedAt || k.behindBytes > c.backlogLimit())
}

// backlogLimit is what a broken key may hold: a quarter of the buffer, which parked keys share while that is full.
func (c *Core) backlogLimit() int {
	if c.full() {
		return c.cfg.BufferBytes / 4 / c.failing
	}
	return c.cfg.BufferBytes / 4
}

// sheds reports whether the oldest part of a key's backlog is given up with its first message. A key that
// has begun continues until it has caught up: one letter for each message would soon reach the tenant's quota.
func (c *Core) sheds(k *parkedKey) bool {
	large := k.behindBytes > c.backlogLimit() || k.shedding && len(k.behind) >= 2*c.cfg.BatchSize
	return large && c.keys.broken[k.first.Key] >= shedAfter && c.blamesKeys()
}
