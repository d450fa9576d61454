package api

// Unisolated reports whether a version with this runtime runs without isolation on every node. requested tells whether
// its owner asked for that. If not, it was deployed by a release without isolation, or during the upgrade from one.
func (e *Extras) Unisolated(rt Runtime) (unisolated, requested bool) {
	if rt != RuntimeProcess || e.Package == PackageImage || e.Network == NetworkNone || e.Network == NetworkOutbound {
		return false, false
	}
	requested = e.Isolation == IsolationProcess
	return requested || !e.Isolated && e.Isolation == "", requested
}
