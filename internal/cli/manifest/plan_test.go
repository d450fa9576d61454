package manifest

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/gateway/manage"
)

func emptyState() *State {
	s := newState()
	s.Sources, s.Brokers = map[string]api.EventSource{}, []api.Broker{{Name: "plant", Zone: "edge"}}
	return s
}

// drawFile returns an application whose destinations can form any graph.
func drawFile(t *rapid.T) *File {
	names := rapid.SliceOfNDistinct(rapid.SampledFrom(strings.Fields("a b c d e")), 1, 5, rapid.ID).Draw(t, "names")
	target := rapid.SampledFrom(append([]string{""}, names...))
	f := &File{App: "app"}
	for _, name := range names {
		fn := &Function{Name: name}
		fn.Spec = client.Function{Name: name, MemoryMB: rapid.IntRange(1, 2).Draw(t, "memory")}
		fn.Controls.MaxRunning = rapid.Ptr(rapid.IntRange(0, 1), true).Draw(t, "limit")
		fn.Controls.Async = api.AsyncPolicy{OnSuccess: target.Draw(t, "success"), OnFailure: target.Draw(t, "failure")}
		f.Functions = append(f.Functions, fn)
		if to := target.Draw(t, "target"); to != "" {
			f.Schedules = append(f.Schedules, &Schedule{Entry{Name: name}, api.Schedule{Cron: "@daily", Function: to}})
		}
		if to := target.Draw(t, "consumer"); to != "" {
			spec := api.EventSource{Broker: "plant", Topics: []string{"t"}, Function: to}
			f.Sources = append(f.Sources, &Source{Entry{Name: name}, spec})
		}
	}
	return f
}

// carryOut changes s as a cluster would, which rejects references to missing functions. No source may lose its
// function.
func carryOut(t *rapid.T, s *State, c *Change) {
	var refers []string
	switch {
	case c.Schedule != nil:
		stored := c.Schedule.Spec
		stored.Zone, stored.SinceMs = "edge", 1
		s.Schedules[c.Name], refers = stored, []string{stored.Function}
	case c.Source != nil:
		stored := c.Source.Spec
		stored.Zone, stored.ID = "edge", "abcd1234"
		s.Sources[c.Name] = stored
	case c.Function != nil:
		stored := s.Functions[c.Name]
		controls := stored.Controls
		if c.Deploy {
			stored = c.Function.Spec
			stored.Version, stored.Isolated = s.Functions[c.Name].Version+1, true
		}
		if c.SetMaxRunning {
			controls.MaxRunning = c.Function.Controls.MaxRunning
		}
		if c.SetAsync {
			controls.Async, refers = c.Function.Controls.Async, destinations(c.Function.Controls)
		}
		stored.Controls = controls
		s.Functions[c.Name] = stored
	case c.Kind == KindSchedule:
		delete(s.Schedules, c.Name)
	case c.Kind == KindSource:
		delete(s.Sources, c.Name)
	default:
		delete(s.Functions, c.Name)
	}
	for _, source := range s.Sources {
		refers = append(refers, source.Function)
	}
	for _, name := range refers {
		if _, exists := s.Functions[name]; !exists {
			t.Fatalf("after %v, something refers to %s, which does not exist", c, name)
		}
	}
}

func TestASecondRunCompletesAnInterruptedPlan(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := emptyState()
		for range 2 {
			f := drawFile(t)
			for run, steps := range []int{rapid.IntRange(0, 10).Draw(t, "steps"), 100, 0} {
				p, err := f.Plan(s, true)
				if err != nil || run == 2 && len(p.Changes) > 0 {
					t.Fatalf("run %d: %v%v", run+1, p, err)
				}
				for _, c := range p.Changes[:min(steps, len(p.Changes))] {
					carryOut(t, s, &c)
				}
			}
			if len(s.Functions) != len(f.Functions) || len(s.Schedules) != len(f.Schedules) ||
				len(s.Sources) != len(f.Sources) {
				t.Fatalf("the tenant has %+v", s)
			}
		}
	})
}

func TestPruningConsidersCallers(t *testing.T) {
	s := emptyState()
	s.Functions["old"] = client.Function{App: "a"}
	s.Functions["manual"] = client.Function{Controls: api.Controls{Async: api.AsyncPolicy{OnFailure: "old:live"}}}
	s.Schedules["manual"] = api.Schedule{Function: "old"}
	s.Sources["manual"] = api.EventSource{Function: "old:live"}
	p, err := parse("app: a").Plan(s, true)
	want := []string{
		"old is a destination of the function manual", "old is called by the source manual",
		"old is called by the schedule manual",
	}
	if err != nil || len(p.Changes) != 1 || !slices.Equal(p.Warnings, want) {
		t.Errorf("got %v%v", p, err)
	}
	_, err = parse("app: a\nschedules: {s: {cron: '@daily', function: old}}").Plan(s, true)
	if err == nil || !strings.Contains(err.Error(), "app.yaml:2: s: function: old is no longer in the file") {
		t.Errorf("a schedule of the file calls a pruned function: %v", err)
	}
}

func TestSchedulesAreLimited(t *testing.T) {
	s := emptyState()
	s.Functions["f"] = client.Function{}
	for i := range manage.MaxSchedules - 1 {
		s.Schedules[fmt.Sprint("s", i)] = api.Schedule{}
	}
	const text = "app: a\nschedules:\n  s0: &s {cron: '0 0 * * SAT', function: f}\n  last: *s\n"
	if p, err := parse(text).Plan(s, false); err != nil || !strings.Contains(p.String(), "schedule last") {
		t.Errorf("at the limit: %v%v", p, err)
	}
	_, err := parse(text+"  more: *s").Plan(s, false)
	if err == nil || !strings.Contains(err.Error(), "app.yaml:5: more: a tenant can have at most 1000 schedules") {
		t.Errorf("above the limit: %v", err)
	}
}

func TestSchedulesFollowTheirTarget(t *testing.T) {
	s := emptyState()
	s.Functions["f"] = client.Function{Sites: []string{"core"}}
	s.Schedules["s"] = api.Schedule{Cron: "@daily", Function: "f", Zone: "edge", App: "a"}
	for settings, want := range map[string]string{
		"function: f":             "~ update schedule s\n    - zone: edge",
		"function: f, zone: edge": "s: zone: f runs only in core",
		"function: 'f:live'":      "s: function: f:live does not exist",
	} {
		p, err := parse("app: a\nschedules: {s: {cron: '@daily', "+settings+"}}").Plan(s, false)
		if got := fmt.Sprint(p, err); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", settings, got, want)
		}
	}
}

func TestWhatIsAppliedAlreadyIsNotRejected(t *testing.T) {
	for text, stored := range map[string]api.Schedule{
		"cron: '0 0 */2 * SAT'":         {Cron: "0 0 */2 * SAT"},
		"cron: '@daily', payload: $KEY": {Cron: "@daily", Payload: "$KEY"},
	} {
		s := emptyState()
		s.Functions["f"] = client.Function{}
		file := "app: a\nschedules:\n  s: {function: f, " + text + "}"
		if _, err := parse(file).Plan(s, false); err == nil {
			t.Errorf("%s is created", text)
		}
		stored.App = "a"
		stored.Function = "f"
		s.Schedules["s"] = stored
		if p, err := parse(file).Plan(s, false); err != nil || len(p.Changes) != 0 || len(p.Warnings) != 1 {
			t.Errorf("%s: %v%v", text, p, err)
		}
	}
}
