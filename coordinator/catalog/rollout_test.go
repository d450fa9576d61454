package catalog

import (
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"github.com/rubato-faas/rubato/api"
)

func TestRolloutGivesEachZoneItsVersion(t *testing.T) {
	s := newScript(t)
	deploy := Command{Kind: PutFunction, Function: function("acme", "f")}
	start := deploy
	start.Plan = &api.RolloutPlan{Waves: []api.Wave{{Zones: []string{"a"}}, {Zones: []string{"b"}}, {}}}
	step := func(action string, candidate uint64, wave int) Command {
		return Command{Kind: StepRollout, Tenant: "acme", Name: "f",
			Step: &api.RolloutStep{Action: action, Candidate: candidate, Wave: wave}}
	}
	expect := func(want string) { // of three zones and a backup
		t.Helper()
		rapid.Check(t, func(t *rapid.T) {
			f, got := roundTrip(t, s.c).Function("acme", "f"), ""
			for _, zone := range []string{"a", "b", "c", ""} {
				newest, _ := f.ForZone(zone)
				got += fmt.Sprint(newest.Version)
			}
			if got != want {
				t.Fatalf("versions %s, want %s", got, want)
			}
		})
	}
	s.refused(api.CodeInvalid, start)
	s.ok(deploy)
	usage, pinned := s.c.Usage("acme"), start
	pinned.Function = function("acme", "f")
	pinned.Function.Sites = []string{"a"}
	s.refused(api.CodeInvalid, pinned)

	s.ok(start)
	expect("2111")
	deploy.If = &api.Precondition{Version: 2}
	s.refused(api.CodeExists, deploy)
	s.refused(api.CodeExists, Command{Kind: PublishVersion, Tenant: "acme", Name: "f", Target: 2})
	s.refused(api.CodePrecondition, step(api.RolloutFinish, 2, 0))
	s.refused(api.CodePrecondition, step(api.RolloutWiden, 2, 3))
	for range 2 {
		s.ok(step(api.RolloutWiden, 2, 2))
		expect("2211")
	}
	during := s.c.Usage("acme")
	for range 2 {
		s.ok(step(api.RolloutAbort, 2, 0))
		expect("1111")
	}
	if during.Versions != 2 || s.c.Usage("acme") != usage {
		t.Errorf("usage %+v, then %+v, then %+v", usage, during, s.c.Usage("acme"))
	}

	s.ok(start)
	s.refused(api.CodePrecondition, step(api.RolloutWiden, 2, 2))
	s.ok(step(api.RolloutWiden, 3, 2))
	s.ok(step(api.RolloutWiden, 3, 3))
	expect("3331")
	for range 2 {
		s.ok(step(api.RolloutFinish, 3, 0))
		expect("3333")
	}
	s.refused(api.CodePrecondition, step(api.RolloutAbort, 3, 0))
}
