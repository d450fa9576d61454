package zonesched

import (
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/switchback"
)

// trials runs the zone's policy trial: it applies the arm that package switchback names, and reports calls to it.
type trials struct {
	policies *policies
	queue    *queue

	latest *switchback.Trial // running or ended; nil if there is none
}

func (tr *trials) running() bool { return tr.latest != nil && tr.latest.Running() }

// restore takes over the trial of an earlier leader. With nil, it forgets the current one.
func (tr *trials) restore(s *switchback.State) {
	if tr.latest = nil; s != nil {
		tr.latest = switchback.Resume(*s)
	}
	tr.apply()
}

// configure follows the operator's settings. plan is nil if they have no trial.
func (tr *trials) configure(plan *api.TrialPlan) {
	own := switchback.FormatArm(tr.policies.own.name, tr.policies.own.cfg.FixedDelay)
	if plan != nil && (tr.latest == nil || plan.Start.After(tr.latest.Plan().Start)) {
		tr.latest = switchback.New(*plan, own)
	}
	if t := tr.latest; t != nil {
		if mode := tr.policies.zoneMode(); mode.Kind != ModeOn {
			t.Stop("the zone's mode was set to " + mode.String())
		}
		t.Reconcile(plan != nil && plan.Start.Equal(t.Plan().Start), own)
	}
	tr.apply()
}

func (tr *trials) tick(now time.Time) {
	if !tr.running() {
		return
	}
	waiting, before := tr.queue.waiting, tr.latest.Arm()
	load := switchback.Load{Waiting: len(waiting), Slots: tr.queue.totals.slots}
	if len(waiting) > 0 {
		load.MedianWait = now.Sub(waiting[len(waiting)/2].arrived)
	}
	if tr.latest.Tick(now, load); tr.latest.Arm() != before {
		tr.apply()
	}
}

// apply lets the trial's current arm decide, or else the zone's own policy.
func (tr *trials) apply() {
	p := tr.policies.own
	if tr.running() && tr.latest.Arm() != switchback.Own {
		arm := tr.latest.Plan().Policies[tr.latest.Arm()]
		name, wait, err := switchback.ParseArm(arm)
		if p.name = name; wait > 0 {
			p.cfg.FixedDelay = wait
		}
		if err != nil || !p.valid() {
			tr.latest.Stop("this release has no policy " + arm)
			p = tr.policies.own
		}
	}
	tr.policies.use(p)
	tr.queue.redoDelayed() // so that a change which forbids waiting works at once
}

// arrive counts a call, unless an earlier leader had it.
func (tr *trials) arrive(now time.Time, ev *Event) switchback.Ticket {
	if !tr.running() || ev.Resumed {
		return switchback.Ticket{}
	}
	return tr.latest.Arrive(now)
}

func (tr *trials) prewarmed(now time.Time, m *wire.Completion) {
	if tr.running() {
		tr.latest.Prewarmed(now, m.FetchMs+m.InitMs)
	}
}

// reportToTrial tells the trial that has seen c's arrival about its result.
func (c *call) reportToTrial(now time.Time, a *wire.Response) {
	t, how := &a.Timing, switchback.Unrelated
	switch ran := a.Code == api.CodeOK || t.RunMs > 0; {
	case ran && t.Missed:
		how = switchback.Late
	case ran:
		how = switchback.Served
	case a.Moved || a.Limited:
	case a.Code == api.CodeOverloaded, a.Code == api.CodeDeadline, a.Code == api.CodeCanceled:
		how = switchback.Unserved
	}
	c.ticket.Complete(now, how, t.FetchMs+t.InitMs+t.RunMs)
}

// Trial returns the results of the current or last policy trial, or nil.
func (in *Inspector) Trial(now time.Time) *api.Trial {
	if in.trials.latest == nil {
		return nil
	}
	r := in.trials.latest.Report(now)
	r.Zone, r.Policy = in.cfg.Zone, switchback.FormatArm(in.cfg.Policy, in.cfg.PolicyConfig.FixedDelay)
	return &r
}

// TrialRuns reports whether a policy trial is running.
func (in *Inspector) TrialRuns() bool { return in.trials.running() }

// TrialState returns the state of the trial for EvTrial, if it has changed since the last call. Otherwise it is nil.
func (in *Inspector) TrialState() *switchback.State {
	if in.trials.latest == nil {
		return nil
	}
	return in.trials.latest.TakeChanges()
}
