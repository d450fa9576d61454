package record

// Causes of a cold start, see Decision.Cold.
const (
	ColdFirst     = "first"     // the leader knows of no earlier sandbox of this version
	ColdBusy      = "busy"      // all of its sandboxes were busy
	ColdElsewhere = "elsewhere" // an idle sandbox was on a node that was full, or worse for the call
	ColdEvicted   = "evicted"   // the zone evicted its last sandbox for another function
	ColdClosed    = "closed"    // a node closed its last sandbox, or left
)

// Reasons for which a sandbox starts ahead of a call, see Decision.Ahead.
const (
	AheadForecast = "forecast"
	AheadSchedule = "schedule"
)

var startTexts = map[string]string{
	ColdFirst:     "It was a cold start: this version had no sandbox in the zone yet.",
	ColdBusy:      "It was a cold start: all sandboxes of the function were busy.",
	ColdElsewhere: "It was a cold start: the idle sandboxes were on nodes that were full, or worse for this call.",
	ColdEvicted:   "It was a cold start: the function's last sandbox had been evicted, because memory was short.",
	ColdClosed: "It was a cold start: the function's last sandbox had been closed by keep_alive, low host memory, " +
		"failures, a crash or the loss of its node.",
	AheadForecast: "Its sandbox was started ahead, because the function's history predicted a call.",
	AheadSchedule: "Its sandbox was started ahead, because a schedule was about to call the function.",
}

// explainStart says why the call was cold, or that its sandbox was started for it.
func (d *Decision) explainStart(t *text) {
	for _, why := range [...]string{d.Cold, d.Ahead} {
		if words := startTexts[why]; words != "" {
			t.say("%s", words)
		}
	}
}
