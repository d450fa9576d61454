package zoned

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/internal/base/duration"
	"github.com/rubato-faas/rubato/zonesched"
	"github.com/rubato-faas/rubato/zonesched/admin"
	"github.com/rubato-faas/rubato/zonesched/baseline"
	"github.com/rubato-faas/rubato/zonesched/policy"
)

// settings are what an operator has set for this zone: the policy, and the mode (how far the policy acts) of the zone
// or of single functions. They are part of the catalog, so they survive a failover and a restart of everything.
//
// Each setting is one entry. Its value is "policy ZONE NAME[,WAIT]", "mode ZONE MODE", "mode ZONE TENANT/FUNCTION
// MODE", "trial ZONE PLAN" or "drain ZONE on". Its key is a hash of everything but the last word, since keys must be
// names.
type settings struct {
	committed map[string]string
	revision  uint64 // of the catalog that committed is from
	pending   map[string]*pendingSetting
}

// pendingSetting is in use already, but the catalog may still have an older value.
type pendingSetting struct {
	value string // "": removed
	// revision is 0 until the setting is committed. From this revision on, the catalog's value counts.
	revision uint64
}

// effective returns the settings in use, and drops the pending ones that the catalog has caught up with.
func (s *settings) effective() map[string]string {
	all := map[string]string{}
	maps.Copy(all, s.committed)
	for key, p := range s.pending {
		switch {
		case p.revision > 0 && p.revision <= s.revision:
			delete(s.pending, key)
		case p.value == "":
			delete(all, key)
		default:
			all[key] = p.value
		}
	}
	return all
}

// has reports whether a key is in use, or in the catalog although its removal is pending.
func (s *settings) has(key string) bool { return s.committed[key] != "" || s.pending[key] != nil }

func (s *scheduler) SettingsChanged(all map[string]string, revision uint64) {
	own := settingsOf(s.cfg.Zone, all)
	s.Do(func() {
		s.settings.committed, s.settings.revision = own, revision
		s.applySettings()
	})
}

func (s *scheduler) applySettings() {
	all := s.settings.effective()
	s.drained.Store(all[catalog.SettingKey([]string{"drain", s.cfg.Zone})] != "")
	ev := policyEvent(all, &s.cfg.Sched)
	if !s.trial.loaded {
		ev.Trial = nil
	}
	s.Step(&ev)
	s.noteTrial()
}

// settingsOf returns the settings of one zone.
func settingsOf(zone string, all map[string]string) map[string]string {
	own := map[string]string{}
	for key, value := range all {
		if w := strings.Fields(value); len(w) >= 3 && w[1] == zone && catalog.SettingKey(w[:len(w)-1]) == key {
			own[key] = value
		}
	}
	return own
}

func settingValue(about []string, value string) string { return strings.Join(about, " ") + " " + value }

// policyEvent returns the core's event for a zone's settings. It leaves out those that this release cannot read.
func policyEvent(settings map[string]string, cfg *zonesched.Config) zonesched.Event {
	ev := zonesched.Event{
		Kind: zonesched.EvPolicy, PolicyName: cfg.Policy, PolicyConfig: cfg.PolicyConfig,
		Modes: map[string]zonesched.Mode{},
	}
	for _, value := range settings {
		w := strings.Fields(value)
		last := w[len(w)-1]
		switch w[0] {
		case "policy":
			if name, c, err := parsePolicy(last, cfg.PolicyConfig); err == nil {
				ev.PolicyName, ev.PolicyConfig = name, c
			}
		case "trial":
			ev.Trial = trialPlan(value)
		case "mode":
			m, err := zonesched.ParseMode(last)
			switch {
			case err != nil:
			case len(w) == 3:
				ev.Mode = m
			default:
				ev.Modes[w[2]] = m
			}
		}
	}
	return ev
}

// parsePolicy parses "rubato" or "fixed-delay,250ms".
func parsePolicy(text string, cfg policy.Config) (string, policy.Config, error) {
	name, wait, has := strings.Cut(text, ",")
	if has {
		w, err := duration.Parse(wait)
		if err != nil {
			return "", cfg, fmt.Errorf("%w: wait %q: want a duration like 250ms", api.ErrInvalid, wait)
		}
		cfg.FixedDelay = w
	}
	if err := cfg.Validate(); err != nil {
		return "", cfg, err
	}
	if _, err := baseline.New(name, cfg); err != nil {
		return "", cfg, err
	}
	return name, cfg, nil
}

// settingDefault removes a setting.
const settingDefault = "default"

// setPolicy changes the zone's policy: "rubato", "fixed-delay,250ms", or "default" for that of the configuration.
func (q *queries) setPolicy(ctx context.Context, arg string) (v admin.PolicyView, err error) {
	if arg != settingDefault {
		if _, _, err := parsePolicy(arg, q.cfg.Sched.PolicyConfig); err != nil {
			return v, fmt.Errorf("%w; or default, for the policy of the configuration", err)
		}
	}
	return q.set(ctx, []string{"policy", q.cfg.Zone}, arg, nil)
}

// setMode changes the mode: "MODE" for the zone, "MODE TENANT/FUNCTION" for one function.
func (q *queries) setMode(ctx context.Context, arg string) (v admin.PolicyView, err error) {
	mode, fn, ofFunction := strings.Cut(arg, " ")
	if mode != settingDefault {
		m, err := zonesched.ParseMode(mode)
		if err != nil {
			return v, fmt.Errorf("%w; or default, for the mode of the configuration", err)
		}
		mode = m.String()
	}
	about := []string{"mode", q.cfg.Zone}
	if ofFunction {
		if _, ok := q.catalog.Function(fn); !ok && mode != settingDefault {
			return v, fmt.Errorf("%w: no function %q", api.ErrNotFound, fn)
		}
		about = append(about, fn)
	}
	return q.set(ctx, about, mode, nil)
}

// drainZone serves admin.QueryDrainZone.
func (q *queries) drainZone(ctx context.Context, drained bool) (v admin.ZoneView, _ error) {
	value := settingDefault
	if drained {
		value = "on"
	}
	_, err := q.set(ctx, []string{"drain", q.cfg.Zone}, value, nil)
	if err != nil {
		return v, err
	}
	return q.zone(ctx)
}

// set applies a setting here, at the leader, and then commits it. An operator who stops something in an emergency
// must not wait for a quorum of coordinators. If there is none, the error says how long the setting will last.
// A policy or mode of the zone ends its trial. check may be nil; it runs on the loop, and can reject the change.
func (q *queries) set(
	ctx context.Context, about []string, value string, check func() error,
) (v admin.PolicyView, err error) {
	s, change := q.sched, map[string]string{catalog.SettingKey(about): ""}
	if value != settingDefault {
		change[catalog.SettingKey(about)] = settingValue(about, value)
	}
	var pending []*pendingSetting
	rejected, err := read(ctx, s, func() error {
		if !s.leads() {
			return fmt.Errorf("%w: zone %s has another leader now", api.ErrUnavailable, q.cfg.Zone)
		}
		if check != nil {
			if err := check(); err != nil {
				return err
			}
		}
		endsTrial := len(about) == 2 && (about[0] == "policy" || about[0] == "mode")
		if trial := trialKey(q.cfg.Zone); endsTrial && s.settings.has(trial) {
			change[trial] = ""
		}
		for key, value := range change {
			s.settings.pending[key] = &pendingSetting{value: value}
			pending = append(pending, s.settings.pending[key])
		}
		s.applySettings()
		return nil
	})
	if err = cmp.Or(err, rejected); err != nil {
		return v, err
	}
	revision, err := q.commitSettings(ctx, change)
	if err != nil { // the coordinator may have committed it, and replied too late
		return v, fmt.Errorf("the leader of zone %s uses the setting, but it may not be saved, and is then lost with "+
			"this leader; retry the command: %w", q.cfg.Zone, err)
	}
	return read(ctx, s, func() admin.PolicyView {
		for _, p := range pending {
			p.revision = revision
		}
		s.applySettings()
		return q.policy()
	})
}

func (q *queries) commitSettings(ctx context.Context, change map[string]string) (revision uint64, err error) {
	if err := q.commits.Acquire(ctx, 1); err != nil {
		return 0, fmt.Errorf("%w: an earlier change is still being saved", api.ErrUnavailable)
	}
	defer q.commits.Release(1)
	r, err := q.catalog.Deployer().Commit(ctx, catalog.Command{Kind: catalog.PutPolicy, Policy: change})
	return r.Revision, err
}

// policy returns the policy and the modes in use. Call it on the loop.
func (q *queries) policy() admin.PolicyView {
	view := q.sched.view
	v := admin.PolicyView{
		Zone: q.cfg.Zone, Policy: view.PolicyName(), Mode: view.Mode().String(), Fallback: q.cfg.Sched.Fallback,
		Modes: admin.FunctionModes{}, Trial: view.TrialRuns(),
	}
	if strings.HasPrefix(v.Policy, "fixed-delay") {
		v.WaitMs = float64(view.PolicyConfig().FixedDelay) / float64(time.Millisecond)
	}
	for id, m := range view.FunctionModes() {
		v.Modes[id] = m.String()
	}
	return v
}
