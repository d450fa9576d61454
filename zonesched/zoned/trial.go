package zoned

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/internal/base/author"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/switchback"
	"github.com/rubato-faas/rubato/zonesched"
)

const (
	trialRetryDelay = 2 * time.Second
	trialTimeout    = 10 * time.Second
	// maxTrialBytes limits the stored state. A period takes 0.2 KB.
	maxTrialBytes = 4 << 20
	// trialAuthor is the author of a trial's own changes in the audit log.
	trialAuthor = "policy trial"
)

// trialStore connects the loop with the goroutine that stores a policy trial. The plan is a setting. The results are an
// object, since they change with each period.
type trialStore struct {
	// loaded means that this leader has read the object. Until then no trial runs: it would forget its dropped arms. Owned
	// by the loop.
	loaded  bool
	unsaved atomic.Pointer[switchback.State]
	changed chan struct{}
}

func trialKey(zone string) string { return catalog.SettingKey([]string{"trial", zone}) }

// noteTrial passes on changes of the trial. Call it on the loop.
func (s *scheduler) noteTrial() {
	if state := s.view.TrialState(); state != nil {
		s.trial.unsaved.Store(state)
		tasks.Notify(s.trial.changed)
	}
}

// keepTrial resumes the stored trial, and stores each change until the term ends.
func (q *queries) keepTrial(term context.Context) {
	for err := q.loadTrial(term); err != nil; err = q.loadTrial(term) {
		q.deps.Log.Debug("cannot read the policy trial; retrying", "err", err)
		if !tasks.Sleep(term, trialRetryDelay) {
			return
		}
	}
	store := &q.sched.trial
	for tasks.Await(term, store.changed) {
		err := errors.Join(q.saveTrial(term), q.concludeTrial(term))
		if err != nil && term.Err() == nil {
			q.deps.Log.Warn("cannot store the policy trial; retrying", "err", err)
			tasks.Sleep(term, trialRetryDelay)
			tasks.Notify(store.changed)
		}
	}
}

func (q *queries) loadTrial(term context.Context) error {
	ctx, cancel := context.WithTimeout(term, trialTimeout)
	defer cancel()
	var state *switchback.State
	b, err := q.readObject(ctx, objectstore.ZoneTrialKey(q.cfg.Zone), maxTrialBytes)
	if err != nil {
		return err
	}
	if b != nil && (json.Unmarshal(b, &state) != nil || state == nil || !state.Valid()) { // a retry would not help
		q.deps.Log.Warn("the stored policy trial is unreadable: its results are lost")
		state = nil
	}
	s := q.sched
	s.Do(func() {
		if term.Err() == nil {
			s.trial.loaded = true
			s.Step(&zonesched.Event{Kind: zonesched.EvTrial, TrialState: state})
			s.applySettings()
			tasks.Notify(s.trial.changed) // the last leader may not have concluded it
		}
	})
	return nil
}

func (q *queries) saveTrial(ctx context.Context) error {
	state := q.sched.trial.unsaved.Load()
	if state == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, trialTimeout)
	defer cancel()
	b, err := json.Marshal(state)
	if err == nil {
		_, err = q.deps.Objects.Put(ctx, objectstore.ZoneTrialKey(q.cfg.Zone), bytes.NewReader(b))
	}
	if err == nil {
		q.sched.trial.unsaved.CompareAndSwap(state, nil)
	}
	return err
}

// concludeTrial removes the setting of a trial that has ended, and stores its winner if that is to be adopted.
func (q *queries) concludeTrial(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(author.With(ctx, trialAuthor), trialTimeout)
	defer cancel()
	s, key := q.sched, trialKey(q.cfg.Zone)
	// An operator's change is either seen here, or committed afterwards.
	if err := q.commits.Acquire(ctx, 1); err != nil {
		return err
	}
	defer q.commits.Release(1)
	var pending map[string]*pendingSetting
	ended, err := read(ctx, s, func() *api.Trial {
		pending = maps.Clone(s.settings.pending)
		if plan := trialPlan(s.settings.effective()[key]); plan != nil && !s.view.TrialRuns() {
			return s.view.Trial(time.Now())
		}
		return nil
	})
	if ended == nil {
		return err
	}
	change := map[string]string{key: ""}
	if ended.Adopting {
		about := []string{"policy", q.cfg.Zone}
		change[catalog.SettingKey(about)] = settingValue(about, strings.Replace(ended.Winner, "=", ",", 1))
	}
	r, err := q.catalog.Deployer().Commit(ctx, catalog.Command{Kind: catalog.PutPolicy, Policy: change})
	if err != nil {
		return err
	}
	q.deps.Log.Info("policy trial ended", "summary", ended.Summary, "adopted", ended.Adopting)
	return s.Wait(ctx, func() {
		for key, value := range change {
			if s.settings.pending[key] == pending[key] { // otherwise an operator has changed it meanwhile
				s.settings.pending[key] = &pendingSetting{value, r.Revision}
			}
		}
		s.applySettings()
	})
}

// trialPlan returns the plan in a setting, or nil if there is none that this release can read.
func trialPlan(setting string) *api.TrialPlan {
	plan, err := switchback.ParsePlan(setting[strings.LastIndex(setting, " ")+1:])
	if err != nil {
		return nil
	}
	return &plan
}

// trial returns the current or last trial.
func (q *queries) trial(ctx context.Context) (api.Trial, error) {
	var loaded bool
	t, err := read(ctx, q.sched, func() *api.Trial {
		loaded = q.sched.trial.loaded
		return q.sched.view.Trial(time.Now())
	})
	switch {
	case err != nil:
		return api.Trial{}, err
	case !loaded:
		return api.Trial{}, fmt.Errorf("%w: the leader of zone %s has not read its trial from the object store yet",
			api.ErrUnavailable, q.cfg.Zone)
	case t == nil:
		return api.Trial{}, fmt.Errorf("%w: zone %s has had no policy trial", api.ErrNotFound, q.cfg.Zone)
	}
	return *t, nil
}

func (q *queries) startTrial(ctx context.Context, plan api.TrialPlan) (api.Trial, error) {
	plan, err := switchback.Complete(plan)
	if err != nil {
		return api.Trial{}, err
	}
	plan.Policies = slices.Clone(plan.Policies)
	for i, arm := range plan.Policies {
		name, cfg, err := parsePolicy(strings.Replace(arm, "=", ",", 1), q.cfg.Sched.PolicyConfig)
		if err != nil {
			return api.Trial{}, err
		}
		plan.Policies[i] = switchback.FormatArm(name, cfg.FixedDelay)
	}
	last, err := q.trial(ctx)
	if err != nil && !errors.Is(err, api.ErrNotFound) {
		return api.Trial{}, err
	}
	// The clock of the last trial's leader may have been ahead.
	plan.Start = time.UnixMilli(max(time.Now().UnixMilli(), last.Plan.Start.UnixMilli()+1))
	about, value := []string{"trial", q.cfg.Zone}, switchback.FormatPlan(&plan)
	if len(settingValue(about, value)) > catalog.MaxPolicyValue {
		return api.Trial{}, fmt.Errorf("%w: the trial does not fit into a setting: try fewer policies", api.ErrInvalid)
	}
	if _, err := q.set(ctx, about, value, q.mayStartTrial); err != nil {
		return api.Trial{}, err
	}
	q.deps.Log.Info("policy trial started", "plan", value)
	return q.trial(ctx)
}

// mayStartTrial says why no trial can start. Call it on the loop.
func (q *queries) mayStartTrial() error {
	if t := q.sched.view.Trial(time.Now()); t != nil && (t.State == api.TrialRunning || t.Adopting) {
		return fmt.Errorf("%w: zone %s is running a trial of %s; stop it first (rubato policy trial --stop)",
			api.ErrExists, q.cfg.Zone, strings.Join(t.Plan.Policies, ", "))
	}
	if mode := q.sched.view.Mode(); mode.Kind != zonesched.ModeOn {
		return fmt.Errorf("%w: zone %s is in mode %v, and a trial needs mode on (rubato policy --mode on)",
			api.ErrInvalid, q.cfg.Zone, mode)
	}
	return nil
}

func (q *queries) stopTrial(ctx context.Context) (api.Trial, error) {
	if t, err := q.trial(ctx); errors.Is(err, api.ErrNotFound) {
		return t, err
	}
	if _, err := q.set(ctx, []string{"trial", q.cfg.Zone}, settingDefault, nil); err != nil {
		return api.Trial{}, err
	}
	return q.trial(ctx)
}
