package zonesched

// This file says whether a node may take a function's work at all. Free slots, memory and downloads only say when.

// takesPrewarms reports whether f may start a sandbox on n without a call, for whatever reason.
func (n *node) takesPrewarms(f *function) bool {
	return n.fits(f) && !n.health.leaving && !f.isAvoiding(n) && !f.avoidsDisk(n)
}
