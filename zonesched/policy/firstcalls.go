package policy

// Starts reports whether the call would start a sandbox, or wait for the load in its first call.
func (c *Candidate) Starts() bool { return !c.Warm() || c.FirstMs > 0 }

// Loads reports whether the call would begin such a load.
func (c *Candidate) Loads() bool { return c.FirstMs > 0 && !c.Starting }

// paidMs is how much the call may lose by being the first call on the free candidate k. No prewarm can do that load, so
// a real call does once the function's waits have cost as much. A new call also counts the waits of the queue that it
// finds: arrivals that continue tell a step of load from a burst.
func paidMs(c *Call, k *Candidate) (paid float64) {
	isLate := k.LinkMs+k.Est.MedianMs() >= c.DeadlineMs
	if k.FirstMs == 0 || k.EvictMs > 0 || isLate {
		return 0
	}
	if k.Loads() { // to join a load adds no sandbox, and only shortens the queue
		paid = c.AvoidableMs
	}
	isNew := c.WaitedMs < MinWakeMs
	if isNew && k.ContentionMs < k.FirstMs {
		paid += c.OwedMs
	}
	return paid
}
