package record

import "fmt"

// explainForward says when the call went to another zone, and what was expected there.
func (d *Decision) explainForward(t *text) {
	f := &d.Forward
	if f.Zone == "" {
		return
	}
	here, back := "", ""
	if f.HereMs >= 0 {
		here = fmt.Sprintf(", %.1f ms locally", f.HereMs)
	}
	if f.Back {
		back = "; that zone rejected it"
	}
	data := ""
	if f.MB >= .01 {
		data = fmt.Sprintf(" with %.2f MB to transfer", f.MB)
	}
	t.say("After %.1f ms it was forwarded to zone %s. Predicted latency: %.1f ms there%s%s%s.",
		ms(f.At.Sub(d.Arrived)), f.Zone, f.ExpectedMs, data, here, back)
	source := ""
	if d.Link.Zone == f.Zone {
		source = d.Link.SpeedSource
	}
	explainSpeed(t, f.Zone, f.Speedup, source)
	if f.PriceMs != 0 {
		t.say("  The price difference counted as %+.1f ms.", f.PriceMs)
	}
}

// explainSpeed says how much faster another zone was expected to be, and who has measured that.
func explainSpeed(t *text, zone string, speedup float64, source string) {
	switch {
	case source == SpeedOfZone:
		t.say("  Zone %s should run this function %.1f times faster, by this zone's estimate for all functions.",
			zone, speedup)
	case speedup > 1:
		t.say("  Zone %s runs this function %.1f times faster, by the function's own calls.", zone, speedup)
	case speedup > 0:
		t.say("  Zone %s runs this function %.1f times slower, by the function's own calls.", zone, 1/speedup)
	}
}

// explainLink says what was expected of the link to another zone.
func (d *Decision) explainLink(t *text) {
	l := &d.Link
	if l.Zone == "" {
		return
	}
	if d.Forward.Zone == "" {
		t.say("It stayed in this zone. Predicted latency in zone %s: %.1f ms.", l.Zone, l.ExpectedMs)
		explainSpeed(t, l.Zone, l.Speedup, l.SpeedSource)
	}
	t.say("  Link to zone %s: %s.", l.Zone, l.Speeds())
	if l.RequestMB >= .01 || l.ResponseMB >= .01 {
		t.say("  Request: %.2f MB. Predicted response: %.2f MB.", l.RequestMB, l.ResponseMB)
	}
	switch {
	case l.OverBudget:
		t.say("  It did not fit into the forwarding budget: %s spent today.", l.Budget)
	case l.Budget.LimitBytes > 0:
		t.say("  Forwarding budget: %s spent today.", l.Budget)
	}
}

// explainWhyForwarded says why the call did not stay in this zone. free means that a slot was free.
func (d *Decision) explainWhyForwarded(t *text, free bool) {
	switch reason := d.Forward.Reason; {
	case reason == ForwardPinned:
		t.say("The function is pinned to other zones.")
	case reason == ForwardProbe:
		t.say("It could have run locally, but served as a probe of the function's speed in another zone.")
	case reason == ForwardLinkProbe:
		t.say("It could have run locally, but measured whether the link has become faster.")
	case reason == ForwardHome:
		t.say("The home of its affinity key is another zone.")
	case reason == ForwardMove:
		t.say("Its affinity key moved to another zone: the expected gain pays for loading its state there.")
	case reason == ForwardProven:
		t.say("The function had never run such a call here, but it has worked in zone %s for other sites.", d.Forward.Zone)
	case reason == ForwardMiss:
		t.say("The function had no idle sandbox here, and zone %s was expected to be faster than a cold start.",
			d.Forward.Zone)
	case reason == ForwardWarming:
		t.say("The function had no idle sandbox here. Zone %s may have had none either, but is worth warming.", d.Forward.Zone)
	case reason == ForwardCold:
		t.say("The function had no sandbox here, and its calls had been too rare to pay for a cold start.")
	case reason == ForwardFaster:
		t.say("It could have run locally, but a faster zone was expected to complete it sooner.")
	case !free && d.Forward.HereMs > 0 && d.Forward.HereMs < d.Forward.ExpectedMs:
		t.say("The zone had no free slot, and later calls would have waited behind it.")
	case free:
		t.say("Another zone was expected to complete it sooner.")
	default:
		t.say("The zone had no free slot, and another zone was expected to complete it sooner.")
	}
}
