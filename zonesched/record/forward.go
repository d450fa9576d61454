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
		here = fmt.Sprintf(", here in %.1f ms", f.HereMs)
	}
	if f.Back {
		back = "; that zone gave it back"
	}
	data := ""
	if f.MB >= .01 {
		data = fmt.Sprintf(" with %.2f MB to move", f.MB)
	}
	t.say("After %.1f ms it was given to zone %s. An answer was expected there in %.1f ms%s%s%s.",
		ms(f.At.Sub(d.Arrived)), f.Zone, f.ExpectedMs, data, here, back)
	switch {
	case f.Speedup > 1:
		t.say("  Zone %s runs this function %.1f times faster.", f.Zone, f.Speedup)
	case f.Speedup > 0:
		t.say("  Zone %s runs this function %.1f times slower.", f.Zone, 1/f.Speedup)
	}
	if f.PriceMs != 0 {
		t.say("  The difference in price counted as %+.1f ms.", f.PriceMs)
	}
}

// explainWhyForwarded says why the call did not stay in this zone. free means that a slot was free.
func (d *Decision) explainWhyForwarded(t *text, free bool) {
	switch reason := d.Forward.Reason; {
	case reason == ForwardPinned:
		t.say("The function is pinned to other zones.")
	case reason == ForwardProbe:
		t.say("It could have started here, but was a probe: it measured the function's speed in another zone.")
	case reason == ForwardFaster:
		t.say("It could have started here, but a faster zone was expected to finish it sooner.")
	case free:
		t.say("Another zone was expected to answer sooner.")
	default:
		t.say("No slot was free in the zone, and another zone was expected to answer sooner.")
	}
}
