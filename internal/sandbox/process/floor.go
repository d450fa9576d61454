package process

import (
	"fmt"
	"slices"

	"github.com/rubato-faas/rubato/api"
)

// BelowFloor returns why this machine cannot isolate functions as its operator demands, or nil if it can.
func (r *Runtime) BelowFloor() error { return r.isolation.reaches(r.cfg.Restrictions) }

func (i *isolation) reaches(want *api.Restrictions) error {
	switch {
	case want == nil:
		return nil
	case want.MinIsolation == api.IsolationUsers && i.level == api.IsolationNamespaces && i.why == nil:
		return fmt.Errorf("min_isolation is users, which only a node that runs as root has; this one has %s", i.level)
	case slices.Index(api.Isolations, i.level) < slices.Index(api.Isolations, want.MinIsolation):
		return fmt.Errorf("min_isolation is %s, but this machine has only %s: %w", want.MinIsolation, i.level, i.why)
	case want.NoHostNetwork && i.outboundErr != nil:
		return fmt.Errorf("host_network is false, but this machine cannot give functions a private network: %w",
			i.outboundErr)
	}
	return nil
}
