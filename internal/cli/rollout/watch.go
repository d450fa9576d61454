package rollout

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/tasks"
)

const (
	progressInterval = 30 * time.Second
	// outageTimeout is how long Watch retries while the cluster does not respond.
	outageTimeout = 5 * time.Minute
	// confirmations is how many polls in a row a wave must pass. A new leader of the coordinators takes zones for
	// offline until it has their digests.
	confirmations = 2
)

// Watch widens the rollouts until their last wave has passed, and leaves Finish to its caller. If a zone fails, it
// aborts them and returns an AbortedError. After any other error it gives up, see Group.Atomic. That includes a wave
// that still lacks verdicts when Watch has waited for timeout beyond its bake time.
func (g *Group) Watch(ctx context.Context, timeout time.Duration) error {
	w := watch{Group: g, timeout: timeout, began: time.Now()}
	for repliedAt := time.Now(); ; {
		done, err := w.step(ctx)
		if reason, ok := errors.AsType[AbortedError](err); ok {
			err = g.Abort(ctx, string(reason))
			if err == nil {
				return reason
			}
		}
		switch {
		case done:
			return err
		case err == nil:
			repliedAt = time.Now()
		case ctx.Err() != nil, errors.Is(err, api.ErrDenied), time.Since(repliedAt) > outageTimeout:
			return g.giveUp(ctx, err)
		default:
			w.passes = 0
			fmt.Fprintf(g.Progress, "  retrying: %v\n", err)
		}
		if !tasks.Sleep(ctx, min(max(g.bake()/20, time.Second), 5*time.Second)) {
			return g.giveUp(ctx, ctx.Err())
		}
	}
}

// watch is the state of Group.Watch.
type watch struct {
	*Group
	timeout          time.Duration
	began, printedAt time.Time
	passes           int
}

func (w *watch) step(ctx context.Context) (done bool, _ error) {
	if err := w.Poll(ctx); err != nil || w.Outcome == Finished {
		return err == nil, err
	}
	if i := slices.IndexFunc(w.Verdicts, func(v Verdict) bool { return v.State == Failed }); i >= 0 {
		return false, AbortedError(w.Verdicts[i].String())
	}
	q := quorumOf(w.Verdicts, w.lead.Wave, w.AtLastWave())
	w.passes++
	undecided := !q.reached() || w.age < w.bake()
	if q.heldBy != "" || q.all > 0 && undecided {
		w.passes = 0
	}
	switch {
	case w.passes >= confirmations && w.AtLastWave():
		return true, nil
	case w.passes >= confirmations:
		w.passes = 0
		return false, w.Widen(ctx, fmt.Sprintf("%d of %d online sites and regions had passed", q.passed, q.online))
	case w.passes == 0 && w.timeout > 0 && min(w.age-w.bake(), time.Since(w.began)) > w.timeout:
		return true, w.giveUp(ctx, fmt.Errorf("%w: too few zones have a verdict after --wave-timeout", api.ErrDeadline))
	case time.Since(w.printedAt) >= progressInterval:
		w.printedAt = time.Now()
		fmt.Fprintf(w.Progress, "  %s\n", w.Summary())
	}
	return false, nil
}

// giveUp ends a command that cannot go on. It returns nil only if the rollouts have finished after all.
func (g *Group) giveUp(ctx context.Context, cause error) error {
	if g.Atomic {
		reason := cause.Error()
		if ctx.Err() != nil {
			reason = "its command was interrupted"
		}
		err := g.end(context.WithoutCancel(ctx), reason)
		if g.Outcome != InProgress {
			return err
		}
		cause = errors.Join(cause, err)
	}
	return fmt.Errorf("%w\nthe rollout stays at its wave, and nothing watches it: continue it with rubato rollout %s, or "+
		"abort it with rubato rollout %[2]s --abort", cause, g.Rollouts[0].Function)
}

// end aborts the rollouts. If one has finished, it finishes the others instead, so that an application has one release.
func (g *Group) end(ctx context.Context, reason string) error {
	if g.finishing { // a step whose response was lost may have been taken
		err := g.Poll(ctx)
		if err != nil && !errors.As(err, new(AbortedError)) {
			return err
		}
	}
	if !g.someFinished {
		return cmp.Or[error](g.Abort(ctx, reason), AbortedError(reason))
	}
	err := g.take(ctx, api.RolloutStep{Action: api.RolloutFinish})
	if err == nil {
		g.Outcome = Finished
	}
	return err
}
