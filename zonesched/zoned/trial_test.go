package zoned

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

var shortTrial = api.TrialPlan{
	Policies: []string{"rubato", "fixed-delay"}, DurationMs: 24_000, PeriodMs: 1000, WashoutMs: 100, Adopt: true,
}

func (b *bed) startTrial(s *instance) {
	b.t.Helper()
	polltest.Until(b.t, "the trial starts", func() bool {
		_, err := s.Admin.StartTrial(b.ctx, "z", shortTrial)
		return err == nil
	})
}

func (b *bed) awaitTrial(s *instance, what string, is func(api.Trial) bool) (t api.Trial) {
	b.t.Helper()
	polltest.Until(b.t, what, func() (ok bool) {
		var err error
		t, err = s.Admin.Trial(b.ctx, "z")
		return err == nil && is(t)
	})
	return t
}

// commit changes a setting as a leader of 0.5.0 does, which knows no trials.
func (b *bed) commit(s *instance, about []string, value string) {
	b.t.Helper()
	_, err := s.Catalog.Deployer().Commit(b.ctx, catalog.Command{
		Kind: catalog.PutPolicy, Policy: map[string]string{catalog.SettingKey(about): settingValue(about, value)},
	})
	b.must(err)
}

func TestATrialSurvivesAFailoverAndAdoptsItsWinner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		lead, follow := b.scheduler("a", nil), b.scheduler("b", nil)
		w, runMs := b.worker("n1", 4, lead, follow), make(chan float64, 1)
		w.ends = func(m *wire.Completion) { m.RunMs = <-runMs }
		calls := 0
		load := func(d time.Duration) {
			for end := time.Now().Add(d); time.Now().Before(end); <-time.After(50 * time.Millisecond) {
				runMs <- map[string]float64{"rubato": 2, "fixed-delay": 1}[b.view(follow).Policy]
				calls++
				b.mustRun(follow, fmt.Sprint("i", calls))
			}
		}
		b.startTrial(follow)
		load(9 * time.Second)
		lead.Kill()
		// A query that reaches the killed leader would time out, and the trial would get no calls meanwhile.
		polltest.Until(t, "the standby leads", follow.leads)
		got := b.awaitTrial(follow, "the next leader has the trial", func(api.Trial) bool { return true })
		if got.Rounds < 4 || got.Rounds > 5 || got.State != api.TrialRunning || !b.view(follow).Trial {
			t.Fatalf("%+v", got)
		}
		load(16 * time.Second)
		got = b.awaitTrial(follow, "the winner is adopted", func(t api.Trial) bool { return t.Adopted })
		if z := b.view(follow); got.Winner != "fixed-delay=100ms" || got.Rounds < 9 || z.Policy != "fixed-delay" || z.Trial {
			t.Errorf("%+v, in a zone with %+v", got, z.PolicyView)
		}
		polltest.Until(t, "only the policy is stored", func() bool {
			return fmt.Sprint(follow.committedSettings(b)) ==
				fmt.Sprintf("map[%s:policy z fixed-delay,100ms]", catalog.SettingKey([]string{"policy", "z"}))
		})
		follow.Kill()
		b.awaitTrial(b.scheduler("c", nil), "the results outlive all schedulers", func(t api.Trial) bool {
			return t.Adopted && t.Rounds == got.Rounds
		})
	})
}

func TestWhatEndsATrial(t *testing.T) {
	query := func(kind, arg string) func(*bed, *instance) {
		return func(b *bed, s *instance) {
			_, err := b.query(s, kind, arg)
			b.must(err)
		}
	}
	for _, c := range []struct {
		name    string
		do      func(*bed, *instance)
		summary string
		policy  string
	}{
		{"stop", query("stop-trial", ""), "an operator stopped it", "rubato"},
		{"the same policy", query("policy", "default"), "an operator stopped it", "rubato"},
		{"another policy", query("policy", "hiku"), "policy was changed", "hiku"},
		{"the mode", query("mode", "shadow"), "mode was set to shadow", "rubato"},
		{"an older leader", func(b *bed, s *instance) { b.commit(s, []string{"policy", "z"}, "hiku") }, "changed", "hiku"},
		{"its end, and not a function's mode", query("mode", "off t/f"), "Not enough traffic", "rubato"},
		{"a policy of a later release", func(b *bed, s *instance) {
			b.commit(s, []string{"trial", "z"}, fmt.Sprintf("new+new,%d,1m,1s,1ms,1:1:1", time.Now().UnixMilli()))
		}, "has no policy new", "rubato"},
	} {
		runInBubble(t, c.name, func(t *testing.T) {
			b := newBed(t)
			s := b.scheduler("a", nil)
			b.startTrial(s)
			b.awaitTrial(s, "the other policy acts", func(t api.Trial) bool { return t.Policy == "fixed-delay=100ms" })
			c.do(b, s)
			got := b.awaitTrial(s, "it ends", func(t api.Trial) bool { return t.State != api.TrialRunning })
			if !strings.Contains(got.Summary, c.summary) || got.Policy != c.policy || got.Adopting || got.Adopted {
				t.Errorf("%+v", got)
			}
			polltest.Until(t, "its setting is removed", func() bool { return s.committedSettings(b)[trialKey("z")] == "" })
		})
	}
}

func TestATrialStopsWithoutTheCoordinator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		s := b.scheduler("a", nil)
		b.startTrial(s)
		b.quiet()
		if _, err := s.Admin.StopTrial(b.ctx, "z"); !errors.Is(err, api.ErrUnavailable) {
			t.Errorf("%v, want to be told that nothing was saved", err)
		}
		if z := b.view(s); z.Trial || z.Policy != "rubato" {
			t.Errorf("%+v", z.PolicyView)
		}
	})
}

func TestAnUnreadableTrialDoesNotBlockTheNext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		_, err := b.store.Put(context.Background(), objectstore.ZoneTrialKey("z"), strings.NewReader(`{"periods":[{}]}`))
		b.must(err)
		s := b.scheduler("a", nil)
		b.startTrial(s)
		if _, err := s.Admin.StartTrial(b.ctx, "z", shortTrial); !errors.Is(err, api.ErrExists) {
			t.Errorf("a second trial: %v", err)
		}
	})
}
