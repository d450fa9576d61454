package manifest

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/gateway/manage"
)

// withSource returns a tenant whose application "a" has the source "old".
func withSource(change func(*api.EventSource)) *State {
	s := emptyState()
	s.Functions["f"], s.Secrets = client.Function{}, []string{"LOGIN"}
	old := api.EventSource{
		Broker: "plant", Topics: []string{"b", "a"}, Function: "f", Zone: "edge", App: "a", ID: "abcd1234",
	}
	if change != nil {
		change(&old)
	}
	s.Sources["old"] = old
	return s
}

// planOf returns the plan or the errors for one source, whose keys begin at line 4.
func planOf(s *State, name, keys string) string {
	f := parse("app: a\nsources:\n  " + name + ":\n    " + strings.ReplaceAll(keys, "; ", "\n    "))
	f.Check()
	p, err := f.Plan(s, true)
	if err != nil {
		return err.Error()
	}
	return p.String()
}

func TestErrorsOfSourcesNameLineAndCause(t *testing.T) {
	const valid = "broker: plant; topic: t; function: f; "
	for keys, want := range map[string]string{
		"broker: plant; function: f":                "3: s: a source needs the keys broker, topics and function",
		"broker: plant; topic: #; function: f":      "3: s: a source needs the keys",
		"broker: plants; topic: t; function: f":     "4: s: no reachable zone has a broker plants (did you mean plant?)",
		"broker: 'h:1883'; topic: t; function: f":   `4: s: broker "h:1883": want`,
		"broker: plant; topics: [t,t]; function: f": `5: s: topic "t": listed twice`,
		"broker: plant; topic: t; function: g":      "6: s: function: no function g",
		valid + "topics: [u]":                       "5: s: want only one of topics and topic",
		valid + "zone: edge; all-zones: true":       "8: s: want only one of zone and all-zones",
		valid + "zone: core":                        "7: s: zone core is unreachable or has no broker plant",
		valid + "batch-size: 0":                     `7: s: batch-size "0": want 1-10000`,
		valid + "batch_size: 5":                     `7: s: unknown key "batch_size" (did you mean batch-size?)`,
		valid + "order: fifo":                       `7: s: order "fifo": want`,
		valid + "start: now":                        `7: s: start "now": want`,
		valid + "secret: LOGON":                     "7: s: no secret LOGON (did you mean LOGIN?)",
	} {
		got := planOf(withSource(nil), "s", keys)
		if !strings.Contains(got, "has 1 error; nothing was changed\napp.yaml:"+want) {
			t.Errorf("%s: got %s\nwant %s", keys, got, want)
		}
	}
}

func TestPlansOfSources(t *testing.T) {
	const same = "broker: plant; topics: [a, b]; function: f; "
	everywhere := func(s *api.EventSource) { s.Zone = api.AllZones }
	for _, c := range []struct {
		before           func(*api.EventSource)
		name, keys, want string
	}{
		{nil, "old", same + "order: key; start: latest; retry-for: 8s; zone: edge", "a is up to date"},
		{everywhere, "old", same, "a is up to date"},
		{nil, "old", same + "batch-size: 5", "~ update source old\n    + batch-size: 5\na: 1 change"},
		{nil, "old", "broker: plant; topic: a.>; function: f", `~ topics: "a", "b" -> "a.>"`},
		{nil, "new", same + "all-zones: true", "+ create source new\n    + all-zones: true\n"},
		{nil, "new", same, "- delete source old\nwarning: deleting source old discards its position"},
		{nil, "old", "broker: other; topic: t; function: f", ":4: old: a source's broker cannot change (it is plant)"},
		{nil, "old", same + "all-zones: true", ":7: old: a source's zone cannot change (it is edge)"},
		{everywhere, "old", same + "zone: edge", ":7: old: a source's zone cannot change (it is all zones)"},
		{everywhere, "old", same + "all-zones: false", ":7: old: a source's zone cannot change"},
		{func(s *api.EventSource) { s.Paused = true }, "old", same, "resume old resumes it)\na is up to date"},
		{func(s *api.EventSource) { s.App = "" }, "old", same, "~ adopt source old"},
		{func(s *api.EventSource) { s.App = "b" }, "old", same, ":3: old: belongs to the application b"},
	} {
		if got := planOf(withSource(c.before), c.name, c.keys); !strings.Contains(got, c.want) {
			t.Errorf("%s: %s: got %s\nwant %s", c.name, c.keys, got, c.want)
		}
	}
}

func TestSourcesNeedTheirCluster(t *testing.T) {
	const keys = "broker: plant; topic: t; function: f"
	full, bare := withSource(nil), withSource(nil)
	bare.Brokers = nil
	pinned := withSource(nil)
	pinned.Functions["f"] = client.Function{Sites: []string{"core"}}
	for i := range manage.MaxSources - 1 {
		full.Sources[fmt.Sprint(i)] = api.EventSource{}
	}
	if got := planOf(full, "s", keys); !strings.Contains(got, "a tenant can have at most") {
		t.Errorf("above the limit: %s", got)
	}
	if got := planOf(pinned, "old", keys); !strings.Contains(got, "old: zone: f runs only in core, not in edge") {
		t.Errorf("its function cannot run in its zone: %s", got)
	}
	f := parse("app: a\nvariables: {N: s}\nsources:\n  ${N}: {broker: plant, topic: t, function: f}")
	f.OptionalBrokers = true
	p, err := f.Plan(bare, false)
	if err != nil || len(p.Changes) > 0 || !strings.Contains(p.String(), "source s is left out") {
		t.Errorf("without an optional broker: %v%v", p, err)
	}
}

func TestRollbackOfSources(t *testing.T) {
	for want, change := range map[string]func(now *State){
		"source old has lost its position, and starts at the latest": func(s *State) { clear(s.Sources) },
		"source old: no reachable zone has a broker plant":           func(s *State) { clear(s.Sources); s.Brokers = nil },
		"source old: the secret LOGIN was deleted":                   func(s *State) { s.Secrets = nil },
		"source old: it calls f, which no longer exists":             func(s *State) { clear(s.Functions) },
		"source old: a source's broker cannot change": func(s *State) {
			s.Sources["old"] = api.EventSource{Broker: "other", App: "a"}
		},
		"deleting source new discards": func(s *State) { s.Sources["new"] = api.EventSource{App: "a"} },
	} {
		before, now := withSource(func(s *api.EventSource) { s.Secret = "LOGIN" }), withSource(nil)
		change(now)
		r := NewRecord(time.Unix(1, 0), &Plan{App: "a"}, before, nil)
		if p := r.Rollback(now, nil); !strings.Contains(p.String(), want) {
			t.Errorf("want %q:\n%v", want, p)
		}
	}
}

// A record of 0.5.0 says nothing of sources. That does not mean that there were none.
func TestRollbackOfAnOlderRecordKeepsSources(t *testing.T) {
	for text, changes := range map[string]int{
		`{"format":1,"app":"a","before":{"functions":{},"schedules":{}}}`:              0,
		`{"format":1,"app":"a","before":{"functions":{},"schedules":{},"sources":{}}}`: 1,
	} {
		var r Record
		if err := json.Unmarshal([]byte(text), &r); err != nil {
			t.Fatal(err)
		}
		s := withSource(nil)
		continued := NewRecord(time.Unix(1, 0), &Plan{App: "a"}, s, &r)
		for _, r := range []*Record{&r, continued} {
			if p := r.Rollback(s, nil); len(p.Changes) != changes {
				t.Errorf("%s:\n%v", text, p)
			}
		}
	}
}
