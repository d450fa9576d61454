package process

import (
	"fmt"
	"slices"

	"github.com/rubato-faas/rubato/api"
)

// reaches fails if this machine cannot isolate functions as its operator demands.
func (i *isolation) reaches(want *api.Restrictions) error {
	const fix = `See "Functions are not isolated" in docs/guides/troubleshooting.md`
	switch {
	case want == nil:
		return nil
	case want.MinIsolation == api.IsolationUsers && i.level == api.IsolationNamespaces && i.why == nil:
		return fmt.Errorf("%w: min_isolation users: only a node that runs as root has it; this one has %s",
			api.ErrInvalid, i.level)
	case slices.Index(api.Isolations, i.level) < slices.Index(api.Isolations, want.MinIsolation):
		return fmt.Errorf("%w: min_isolation %s: this machine has only %s: %w. %s",
			api.ErrInvalid, want.MinIsolation, i.level, i.why, fix)
	case want.NoHostNetwork && i.outboundErr != nil:
		return fmt.Errorf("%w: host_network is false, but this machine cannot give functions a private network: %w. %s",
			api.ErrInvalid, i.outboundErr, fix)
	}
	return nil
}

// raise returns fn as it runs on this node. With a floor or gVisor, a function without isolation gets the node's best,
// like all others.
func (r *Runtime) raise(fn *api.Function) *api.Function {
	if wantsIsolation(fn) || r.gvisor == nil && r.cfg.Restrictions.Floor() == api.IsolationProcess {
		return fn
	}
	raised := *fn
	raised.Isolated, raised.Isolation = true, ""
	return &raised
}
