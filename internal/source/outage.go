package source

import "time"

const (
	// outageAfter is how many different messages must fail, without a success in between, before the source backs off.
	outageAfter = 16
	// firstProbeDelay doubles up to maxDelay.
	firstProbeDelay = time.Second
	// untriedDelay is the pause between probes with messages that have not failed alone. It does not grow: after a
	// burst of bad messages, only such a probe can succeed.
	untriedDelay = 250 * time.Millisecond
)

// outage detects a function that fails for every message. Then the source only sends probes: one message at a time.
type outage struct {
	failures  int    // different messages that have failed alone since the last success
	probeFrom uint64 // the number of the first probe's call
	retries   int    // probes with the message of a parked key that have failed
	// The earliest times of the next probe with a parked key's message, and with any other.
	retryAt, untriedAt time.Time
}

func (o *outage) active() bool { return o.failures >= outageAfter }

// noteFailure counts a message. calls is the number of calls so far.
func (o *outage) noteFailure(now time.Time, calls uint64) {
	o.failures++
	if o.failures == outageAfter {
		o.probeFrom = calls + 1
		o.retryAt = now.Add(firstProbeDelay)
	}
}

func (o *outage) probeFailed(now time.Time, b *Batch) {
	switch {
	case b.retry == nil:
		o.untriedAt = now.Add(untriedDelay)
	case b.number >= o.probeFrom:
		o.retries++
		o.retryAt = now.Add(backoff(firstProbeDelay, maxDelay, o.retries))
	}
}

// endOutage notes a success. After an outage, all parked keys are retried at once.
func (c *Core) endOutage() {
	if c.outage.active() {
		for i := range c.lanes {
			for _, k := range c.lanes[i].retries {
				k.retryAt = time.Time{}
			}
		}
	}
	c.outage = outage{}
}
