package nodeagent

import (
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// settleStaged compares a dispatch with the sandboxes that were started for its version before that was deployed (see
// wire.Run.Staged). If another deployment got the version number, it closes them: they have other code or settings.
// Otherwise they are ordinary sandboxes from now on.
func (n *Node) settleStaged(now time.Time, r *run, out []Action) []Action {
	concerned := func(s *sandboxState) bool { return s.staged != 0 }
	if !slices.ContainsFunc(n.pool.byFunction[r.fnKey], concerned) {
		return out
	}
	fingerprint := r.m.Fn.Fingerprint()
	for _, s := range slices.Clone(n.pool.byFunction[r.fnKey]) {
		switch {
		case !concerned(s):
		case s.staged != fingerprint:
			runs := slices.Clone(s.runs) // only the prewarm that starts it
			out = n.dropSandbox(s, out)
			for _, start := range runs {
				out = n.end(now, start, api.OutcomeCanceled, api.CodeCanceled, "another deployment has its number", out)
			}
		case !r.m.Staged:
			s.staged = 0
		}
	}
	return out
}
