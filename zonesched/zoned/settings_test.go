package zoned

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/zonesched"
	"github.com/rubato-faas/rubato/zonesched/admin"
	"github.com/rubato-faas/rubato/zonesched/policy"
)

func (b *bed) view(s *instance) admin.ZoneView {
	b.t.Helper()
	z, err := s.Admin.Zone(b.ctx, "z")
	if err != nil {
		b.t.Fatal(err)
	}
	return z
}

// What an operator switches off stays off: under the next leader, and after everything has restarted without the
// coordinator.
func TestSwitchesSurvive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		dir := t.TempDir()
		lead, follow := b.scheduler("a", nil), b.scheduler("b", func(c *Config, _ *Deps) { c.Dir = dir })
		if z := b.view(follow); z.Mode != "on" || z.Policy != "rubato" || len(z.Modes) != 0 {
			t.Fatalf("at first: %+v", z)
		}
		for _, q := range [][2]string{{"mode", "off"}, {"mode", "canary=0.25 t/f"}, {"policy", "cidre"}} {
			if _, err := b.query(follow, q[0], q[1]); err != nil {
				t.Fatal(err)
			}
		}
		is := func(z admin.ZoneView) bool {
			return z.Mode == "off" && z.Policy == "cidre" && len(z.Modes) == 1 && z.Modes["t/f"] == "canary=0.25" &&
				z.Fallback == "least-loaded"
		}
		if z := b.view(lead); !is(z) {
			t.Fatalf("at the leader at once: %+v", z)
		}
		applied := func(s *instance) bool {
			var rule string // the last of them
			b.must(s.sched.Wait(b.ctx, func() { rule = s.sched.view.PolicyName() }))
			return rule == "cidre"
		}
		polltest.Until(t, "the standby has heard", func() bool { return applied(follow) })
		lead.Kill()
		polltest.Until(t, "the standby leads", follow.leads)
		if z := b.view(follow); z.Leader != "b" || !is(z) {
			t.Fatalf("under the next leader: %+v", z)
		}
		follow.stop()
		follow.wait()
		b.quiet()
		again := b.scheduler("c", func(c *Config, _ *Deps) { c.Dir = dir })
		if z := b.view(again); !is(z) {
			t.Fatalf("after a restart: %+v", z)
		}
		// Without a coordinator a switch works at once, and says that it will not last.
		_, err := again.Admin.SetMode(b.ctx, "z", "default", "")
		if !errors.Is(err, api.ErrUnavailable) || !strings.Contains(err.Error(), "lost with this leader") {
			t.Errorf("an unrecorded switch: %v", err)
		}
		if z := b.view(again); z.Mode != "on" || z.Policy != "cidre" {
			t.Errorf("after it: %+v", z)
		}
		other := again.Catalog.Deployer().Delete(b.ctx, "t", "f", "")
		for _, err := range []error{err, other} {
			if !strings.Contains(fmt.Sprint(err), "the coordinator has no leader now") ||
				strings.Contains(fmt.Sprint(err), "rb.") {
				t.Errorf("without a coordinator: %v", err)
			}
		}
	})
}

func TestSwitchesTakenBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		s := b.scheduler("a", nil)
		for _, q := range [][2]string{
			{"mode", "shadow"}, {"mode", "off t/f"}, {"policy", "fixed-delay,20ms"}, {"mode", "default"},
			{"mode", "default t/f"}, {"policy", "default"},
		} {
			if _, err := b.query(s, q[0], q[1]); err != nil {
				t.Fatalf("%v: %v", q, err)
			}
		}
		if z := b.view(s); z.Mode != "on" || z.Policy != "rubato" || len(z.Modes) != 0 {
			t.Errorf("all taken back: %+v", z)
		}
		for arg, want := range map[string]error{
			"of": api.ErrInvalid, "canary=7": api.ErrInvalid, "off t/nobody": api.ErrNotFound,
		} {
			if _, err := b.query(s, "mode", arg); !errors.Is(err, want) {
				t.Errorf("mode %s: %v, want %v", arg, err, want)
			}
		}
	})
}

// Settings of other zones, or under a key that is not theirs, are not this zone's.
func TestSettingsOfAZone(t *testing.T) {
	mine := strings.Fields("mode z t/f")
	all := map[string]string{
		catalog.SettingKey(mine): "mode z t/f off", catalog.SettingKey([]string{"mode", "y"}): "mode y off",
		"mode-1": "mode z shadow",
		catalog.SettingKey([]string{"mode", "z"}): "mode z of-another-version", "x": "", "y": "policy",
	}
	own := settingsOf("z", all)
	cfg := zonesched.DefaultConfig()
	if ev := policyEvent(own, &cfg); len(own) != 2 || ev.Mode.Kind != "" || len(ev.Modes) != 1 ||
		ev.Modes["t/f"].Kind != zonesched.ModeOff || ev.PolicyName != "rubato" {
		t.Errorf("%v gives %v", own, ev.String())
	}
}

// What is in force ahead of the catalog is not undone by what the catalog had before, and not kept against what
// it says later.
func TestSettingsAheadOfTheCatalogue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		s := b.scheduler("a", nil)
		about := []string{"mode", s.cfg.Zone}
		key, text := catalog.SettingKey(about), strings.Join(about, " ")
		ahead := &pendingSetting{value: text + " off"}
		for _, x := range []struct {
			rev, settled uint64
			want         string
		}{{0, 1000, "off"}, {1007, 1006, "off"}, {1007, 1007, "shadow"}, {1007, 1008, "shadow"}} {
			var got zonesched.Mode
			if err := s.sched.Wait(b.ctx, func() {
				ahead.revision = x.rev
				s.sched.settings = settings{
					map[string]string{key: text + " shadow"}, x.settled, map[string]*pendingSetting{key: ahead},
				}
				s.sched.applySettings()
				got = s.sched.view.Mode()
			}); err != nil {
				t.Fatal(err)
			}
			if got.Kind != x.want {
				t.Errorf("committed at %d, the catalog at %d: %s, want %s", x.rev, x.settled, got.Kind, x.want)
			}
		}
	})
}

// What an operator sets is held to the same limits as what stands in a file.
func TestWaitsOfPoliciesAreBounded(t *testing.T) {
	for text, good := range map[string]bool{
		"fixed-delay,250ms": true, "fixed-delay,2h": false, "fixed-delay,-1s": false, "rubato": true, "nonsense": false,
	} {
		if _, _, err := parsePolicy(text, policy.DefaultConfig()); (err == nil) != good {
			t.Errorf("%s: %v", text, err)
		}
	}
}
