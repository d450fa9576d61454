package manifest

import (
	"encoding/json"
	"maps"
	"reflect"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
)

func TestRollbackUndoesAnyPartOfAnApply(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := emptyState()
		apply := func(last *Record, steps int) *Record {
			p, err := drawFile(t).Plan(s, true)
			if err != nil {
				t.Fatal(err)
			}
			r := NewRecord(time.Unix(1, 0), p, s, last)
			for _, c := range p.Changes[:min(steps, len(p.Changes))] {
				carryOut(t, s, &c)
			}
			r.Finish(s, false)
			stored := &Record{}
			if b, err := json.Marshal(r); err != nil || json.Unmarshal(b, stored) != nil {
				t.Fatalf("%s: %v", b, err)
			}
			return stored
		}
		s.Functions["a"] = client.Function{Name: "a", MemoryMB: 3} // to adopt
		apply(nil, 100)
		s.Functions["manual"] = client.Function{Name: "manual"}
		want := s.settings()
		var r *Record
		for range rapid.IntRange(1, 2).Draw(t, "attempts") {
			r = apply(r, rapid.IntRange(0, 15).Draw(t, "steps"))
		}
		if p := r.Rollback(s, nil); strings.Contains(p.String(), "changed since") {
			t.Fatalf("nothing was changed by hand:\n%v", p)
		}
		for run, steps := range []int{rapid.IntRange(0, 10).Draw(t, "steps back"), 100, 0} {
			p := r.Rollback(s, nil)
			if run == 2 && len(p.Changes)+len(p.Skipped) > 0 {
				t.Fatalf("a further rollback plans:\n%v", p)
			}
			for _, c := range p.Changes[:min(steps, len(p.Changes))] {
				carryOut(t, s, &c)
			}
		}
		if got := s.settings(); !reflect.DeepEqual(got, want) {
			t.Fatalf("got  %v\nwant %v", got, want)
		}
	})
}

func TestRollbackSaysWhatItCannotRestore(t *testing.T) {
	type functions = map[string]client.Function
	of := func(app string) client.Function { return client.Function{App: app} }
	layered, aliased, caller, chained := of("a"), of("a"), of("a"), of("a")
	layered.Layers = []api.Layer{{Artifact: "collected"}}
	aliased.AliasURLs = map[string]string{"live": "url"}
	caller.Calls = []string{"new"}
	chained.Controls.Async.OnFailure = "f:live"
	for want, c := range map[string]struct{ before, now functions }{
		"function f: it now belongs to the application b": {functions{"f": of("a")}, functions{"f": of("b")}},
		"function f: a model": {
			functions{"f": of("a")}, functions{"f": {Runtime: api.RuntimeModel}},
		},
		"function f: its code or a layer": {functions{"f": layered}, nil},
		"function new: the function f still calls it": {
			functions{"f": layered}, functions{"f": caller, "new": of("a")},
		},
		"function g: it calls f:live, which no longer exists": {functions{"f": aliased, "g": chained}, nil},
		"(live) and published versions of f were deleted":     {functions{"f": aliased}, nil},
		"(live) and published versions of f will be deleted":  {nil, functions{"f": aliased}},
	} {
		r, s := &Record{App: "a", Before: &State{Functions: c.before}}, emptyState()
		maps.Copy(s.Functions, c.now)
		p := r.Rollback(s, []string{"collected"})
		if !strings.Contains(p.String(), want) {
			t.Errorf("want %q:\n%v", want, p)
		}
		for _, skip := range p.Skipped {
			if strings.Contains(p.Progress(), "function "+skip.Name) {
				t.Errorf("it changes %s, which it skips:\n%v", skip.Name, p)
			}
		}
	}
}

func TestRollbackNeitherPausesNorResumes(t *testing.T) {
	for _, paused := range []bool{false, true} {
		r, s := &Record{App: "a", Before: emptyState()}, emptyState()
		r.Before.Schedules["s"] = api.Schedule{App: "a", Paused: paused}
		s.Schedules["s"] = api.Schedule{App: "a", Paused: !paused}
		if p := r.Rollback(s, nil); len(p.Changes) > 0 || strings.Contains(p.String(), "stays paused") == paused {
			t.Errorf("paused before the apply: %v\n%v", paused, p)
		}
	}
}
