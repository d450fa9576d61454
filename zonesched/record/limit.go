package record

// Limit says how a concurrency limit has affected a call.
type Limit struct {
	// Reached is always true in a record that has a Limit.
	Reached    bool `json:"reached"`
	MaxRunning int  `json:"max_running"`
	// OfTenant: it is the limit of the call's tenant, and not that of its function.
	OfTenant bool `json:"of_tenant,omitempty"`
	// WaitedMs is how long the zone has held the call back. It does not include a wait that is still in progress.
	WaitedMs float64 `json:"waited_ms"`
	Rejected bool    `json:"rejected,omitempty"`
}

// explainLimit says whether the limit was a reason. It reports whether that is all there is to say about the choice.
func (d *Decision) explainLimit(t *text) (complete bool) {
	l, owner := d.Limit, "function"
	if l.OfTenant {
		owner = "tenant"
	}
	switch {
	case !l.Reached:
		return false
	case l.Rejected && d.Async:
		t.say("It returned to the queue: the %s was at its concurrency limit (max-running %d).", owner, l.MaxRunning)
	case l.Rejected:
		t.say("It was throttled after %.1f ms: the %s was at its concurrency limit (max-running %d).",
			l.WaitedMs, owner, l.MaxRunning)
	case d.Clause == "" && !d.Ended:
		t.say("It is waiting: the %s is at its concurrency limit (max-running %d).", owner, l.MaxRunning)
	default:
		t.say("It first waited %.1f ms: the %s was at its concurrency limit (max-running %d).",
			l.WaitedMs, owner, l.MaxRunning)
	}
	return l.Rejected || d.Clause == ""
}
