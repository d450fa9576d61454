package deploy

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/rubato-faas/rubato/internal/cli/manifest"
)

// finishTimeout limits the update of a record after the last step, which an interrupt does not cancel.
const finishTimeout = 15 * time.Second

// recorded calls carryOut, and records what the plan replaces. The record is stored first, so that an apply that is
// killed can be rolled back too. Without a record the apply still runs: it may be what frees a full store.
func (a *Applier) recorded(ctx context.Context, plan *manifest.Plan, carryOut func() error) error {
	store := &applyRecords{client: a.Client, app: plan.App}
	var r *manifest.Record
	err := a.Step(ctx, func(ctx context.Context) (err error) {
		r, err = a.beginRecord(ctx, store, plan)
		return err
	})
	if err != nil && len(plan.Changes) > 0 && ctx.Err() == nil {
		warn(a.Stderr, "this apply is not recorded, and cannot be rolled back: "+err.Error())
	}
	failure := carryOut()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), finishTimeout)
	defer cancel()
	switch {
	case r != nil:
		return a.finishRecord(ctx, store, r, failure)
	case len(plan.Changes) > 0 && plan.Changes[0].Done:
		_ = store.remove(ctx, store.keys...) // a rollback would undo two applies; if they stay, its plan says so
	}
	return failure
}

// beginRecord returns the record to finish after the plan, or nil.
func (a *Applier) beginRecord(ctx context.Context, store *applyRecords, plan *manifest.Plan) (*manifest.Record, error) {
	last, err := store.load(ctx)
	if err != nil && !errors.Is(err, errUnreadableRecord) {
		return nil, err
	}
	if len(plan.Changes) == 0 {
		return nil, store.settle(ctx, last)
	}
	r := manifest.NewRecord(time.Now(), plan, a.state, last)
	if err := store.add(ctx, r, 1); err != nil {
		return nil, err
	}
	return r, nil
}

// finishRecord replaces the previous record, unless the apply has failed without changing anything. It returns failure,
// the error of the plan, with a hint.
func (a *Applier) finishRecord(ctx context.Context, store *applyRecords, r *manifest.Record, failure error) error {
	state, err := readState(ctx, a.Client)
	switch {
	case err != nil:
	case failure != nil && r.Same(a.state, state):
		err = store.remove(ctx, store.keys[len(store.keys)-1])
	default:
		r.Finish(state, failure == nil)
		err = store.add(ctx, r, 0)
		if failure != nil {
			failure = fmt.Errorf("%w, or rubato rollback --app %s to undo it", failure, r.App)
		}
	}
	if err != nil {
		warn(a.Stderr, "the record for rubato rollback says that this apply was interrupted: "+err.Error())
	}
	return failure
}
