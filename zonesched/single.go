package zonesched

// A function with api.Extras.SingleServer has state in its server's memory. While that server exists, calls get no
// candidate on another node and none with a cold start, and nothing is prewarmed.

// home returns the node with f's single server, or nil. If a failure has left two, calls get the same one of them, and
// the other one expires.
func (f *function) home() (home *node) {
	if !f.spec.SingleServer {
		return nil
	}
	for i, n := range f.h.nodes {
		if s := &f.h.boxes[i]; s.idle+s.busy > 0 && n.health.serves() && (home == nil || n.name < home.name) {
			home = n
		}
	}
	return home
}
