package failover

import (
	"fmt"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api/wire"
)

// checkSandboxes demands that the leader and the standbys end with the right picture of each node. Heartbeats carry
// only changes, and the faults have lost some, taken nodes away and replaced leaders.
func (w *world) checkSandboxes() {
	wrong := w.wrongPicture()
	// The picture of a call that has just ended may still be on its way.
	for end := w.now.Add(3 * time.Second); wrong != "" && w.violation == "" && w.now.Before(end); {
		w.runFor(100 * time.Millisecond)
		wrong = w.wrongPicture()
	}
	if wrong != "" {
		w.violated("", "%s", wrong)
	}
}

func (w *world) wrongPicture() string {
	for _, z := range w.zones {
		for _, s := range z.schedulers {
			for _, n := range z.nodes {
				if !s.up || !n.up {
					continue
				}
				var known []wire.SandboxReport
				if view := s.core.Inspect().Node(w.now, n.name); view != nil {
					known = view.Sandboxes
				}
				got, want := counted(known), counted(n.core.Heartbeat(w.now).Sandboxes)
				if !slices.Equal(got, want) {
					return fmt.Sprintf("%s thinks that %s has %v, but it has %v", s.name, n.name, got, want)
				}
			}
		}
	}
	return ""
}

func counted(reports []wire.SandboxReport) (out []string) {
	for _, r := range reports {
		if r.Mark() != 0 {
			out = append(out, fmt.Sprintf("%s: %v, %d idle, %d busy", r.Function, r.State, r.Idle, r.Busy))
		}
	}
	slices.Sort(out)
	return out
}
