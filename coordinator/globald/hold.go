package globald

import (
	"context"
	"errors"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/coordinator/catalog"
)

// oldReplicasError means that some replicas may not read an entry. It wraps the reason.
type oldReplicasError struct{ error }

func (e oldReplicasError) Unwrap() error { return e.error }

// hold applies a command. New versions of process functions are held to their memory (api.Extras.HoldMemory), and kept
// apart from others (Isolated). While the coordinators are upgraded, they are deployed without what some of them do not
// know, so that deployments go on.
func (d *Daemon) hold(ctx context.Context, cmd catalog.Command,
	apply func(context.Context, catalog.Command) (catalog.Result, error)) (catalog.Result, error) {
	if cmd.Kind != catalog.PutFunction || cmd.Function == nil || cmd.Function.Runtime != api.RuntimeProcess {
		return apply(ctx, cmd)
	}
	for _, c := range []struct {
		held, isolated bool
		without        string
	}{{true, true, "isolation"}, {true, false, "a memory limit"}} {
		held, f := cmd, cmd.Function.Clone()
		f.HoldMemory, f.Isolated = c.held, c.isolated
		held.Function = &f
		r, err := apply(ctx, held)
		// Both settings are in version 3. If the function needs that anyway, dropping them does not help.
		if old := new(oldReplicasError); !errors.As(err, old) || cmd.Version() >= 3 {
			return r, err
		}
		d.deps.Log.Warn("a function is deployed without "+c.without, "function", f.ID(), "reason", err)
	}
	return apply(ctx, cmd)
}
