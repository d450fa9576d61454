package record

// Home is the home zone of a call's function. It is recorded only in a zone that has siblings.
type Home struct {
	Zone string `json:"zone"`
	// RatePerS is the function's rate of calls in the zone that accepted the call.
	RatePerS float64 `json:"rate_per_s"`
	// Stayed says why the call was not sent to its home. It is empty if it was.
	Stayed string `json:"stayed,omitempty"`
}

// Values of Home.Stayed. Explain describes each.
const (
	StayedAtHome    = "at_home"
	StayedBusy      = "busy"
	StayedKey       = "affinity_key"
	StayedModel     = "model"
	StayedStream    = "stream"
	StayedOrigin    = "origin"
	StayedInputs    = "inputs"
	StayedWarm      = "kept_warm"
	StayedUnrated   = "new_leader"
	StayedLimit     = "max_running"
	StayedForbidden = "forbidden"
	StayedFull      = "full"
	StayedFar       = "far"
	StayedFailing   = "failing"
)

var stayedBecause = map[string]string{
	StayedBusy:      "the function is busy in this zone",
	StayedKey:       "it has an affinity key",
	StayedModel:     "it calls a model",
	StayedStream:    "its request is a stream, or the function's previous response was",
	StayedOrigin:    "it comes from a source, a schedule or a waiting function in this zone",
	StayedInputs:    "its inputs are at another site",
	StayedWarm:      "this zone was asked to keep a sandbox of the function",
	StayedUnrated:   "the function has a sandbox here, and this zone's new leader does not know its rate yet",
	StayedLimit:     "its function or tenant has a concurrency limit, which counts per zone",
	StayedForbidden: "a pin, the tenant's zones or the function's requirements exclude the home",
	StayedFull:      "the home is nearly full, or this zone has used up the capacity that the home granted",
	StayedFailing:   "such calls fail or hang in the home",
	StayedFar:       "the trip would take over a tenth of the function's start",
}

// explainHome names the function's home zone, and says why the call went there or not.
func (d *Decision) explainHome(t *text) {
	switch h := &d.Home; {
	case h.Zone == "":
	case h.Stayed == "":
		t.say("The function's home zone is %s. The call was sent there because the function is rarely called in this "+
			"zone (%.2f calls/s).", h.Zone, h.RatePerS)
	case h.Stayed == StayedAtHome:
		t.say("The function's home zone is this zone, %s.", h.Zone)
	default:
		t.say("The function's home zone is %s. That did not decide the call's zone, because %s.", h.Zone,
			stayedBecause[h.Stayed])
	}
}
