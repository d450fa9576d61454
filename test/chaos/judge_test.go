package chaos

import (
	"errors"
	"strings"
	"testing"
	"time"
)

// Each broken promise is found, and what is allowed is not reported.
func TestJudge(t *testing.T) {
	at := func(ms int) time.Time { return time.Unix(1000, 0).Add(time.Duration(ms) * time.Millisecond) }
	ran := func(node string, began, ended int) run {
		r := run{key: "k", node: node, began: at(began)}
		if ended > 0 {
			r.ended = at(ended)
		}
		return r
	}
	once := []run{ran("n1", 0, 10)}
	killed := []event{{what: "SIGKILL", zone: "edge", node: "n1", at: at(5000)}}
	cut := []event{{what: "cut", zone: "edge", cut: true, at: at(5000)}}
	silenced := []event{{what: "cut n1", node: "n1", at: at(5000), silence: 10 * time.Second}}
	failed := errors.New("unavailable")
	two := func(again ...run) []run { return append(once[:1:1], again...) }
	succeeded := func(k kind) call { return call{kind: k, accepted: true, result: "k"} }
	recorded := func(v variant, message string) call {
		return call{kind: async, variant: v, accepted: true, recorded: true, err: errors.New(message)}
	}
	for name, c := range map[string]struct {
		call   call
		runs   []run
		events []event
		want   string // part of what is reported; "" if nothing is
	}{
		"succeeded":                  {succeeded(keyed), once, nil, ""},
		"failed":                     {call{kind: keyed, err: failed}, once, nil, ""},
		"succeeded without a run":    {succeeded(keyed), nil, nil, "never ran"},
		"another call's result":      {call{kind: plain, result: "j"}, once, nil, `got the result "j"`},
		"ran twice":                  {succeeded(keyed), two(ran("n2", 50, 60)), nil, "ran 2 times"},
		"ran twice, one interrupted": {succeeded(keyed), two(ran("n2", 50, 0)), nil, "ran 2 times"},
		"plain, ran twice":           {call{kind: plain, err: failed}, two(ran("n2", 50, 60)), nil, "ran 2 times"},
		"again after its node died": {
			succeeded(keyed), []run{ran("n1", 4000, 0), ran("n2", 5500, 5600)}, killed, "",
		},
		"again after an end that was not reported": {
			succeeded(async), []run{ran("n1", 4900, 4990), ran("n2", 5500, 5600)}, killed, "",
		},
		"again long after its end": {
			succeeded(keyed), []run{ran("n1", 100, 200), ran("n2", 5500, 5600)}, killed, "ran 2 times",
		},
		"again after a start on a silent node": {
			succeeded(keyed), []run{ran("n1", 5200, 5300), ran("n2", 8500, 8600)}, silenced, "",
		},
		"again after a start on a node that had returned": {
			succeeded(keyed), []run{ran("n1", 15200, 15300), ran("n2", 18500, 18600)}, silenced, "ran 2 times",
		},
		"again after a start on a restarted node": {
			succeeded(keyed), []run{ran("n1", 5200, 5300), ran("n2", 8500, 8600)}, killed, "ran 2 times",
		},
		"again though its node lives": {
			succeeded(keyed), []run{ran("n2", 4000, 0), ran("n2", 5500, 5600)}, killed, "ran 2 times",
		},
		"plain, again after its node died": {
			succeeded(plain), []run{ran("n1", 4000, 0), ran("n2", 5500, 5600)}, killed, "ran 2 times",
		},
		"again after its link was cut": {
			succeeded(async), []run{ran("core-1", 4900, 5400), ran("edge-1", 11000, 11500)}, cut, "",
		},
		"again after the receiver's link was cut": {
			succeeded(async), []run{ran("core-1", 4900, 5400), ran("edge-1", 11000, 11500)},
			[]event{{what: "cut", zone: "core", cut: true, at: at(5000)}}, "",
		},
		"plain, again after its link was cut": {
			succeeded(plain), []run{ran("core-1", 4900, 5400), ran("edge-1", 11000, 11500)}, cut, "ran 2 times",
		},
		"again though it needed no link": {
			succeeded(async), []run{ran("edge-1", 4900, 5400), ran("edge-1", 11000, 11500)}, cut, "ran 2 times",
		},
		"again though it ended long before the cut": {
			succeeded(async), []run{ran("core-1", 100, 600), ran("edge-1", 11000, 11500)}, cut, "ran 2 times",
		},
		"again though it began long after the cut": {
			succeeded(async), []run{ran("core-1", 30000, 30500), ran("edge-1", 31000, 31500)}, cut, "ran 2 times",
		},
		"again after its caller had left": {
			call{kind: keyed, err: failed, began: at(0), took: 2 * time.Second},
			[]run{ran("n1", 1900, 2100), ran("n2", 14000, 14100)}, nil, "ran 2 times",
		},
		"accepted, no record":        {call{kind: async, accepted: true, err: failed}, once, nil, "lost"},
		"accepted, then failed":      {recorded(direct, "its node was lost"), nil, nil, "accepted and failed"},
		"its nested call failed":     {recorded(nested, "nested call: 503"), nil, killed, ""},
		"the same on healthy nodes":  {recorded(nested, "nested call: 503"), nil, cut, "accepted and failed"},
		"failed before nesting":      {recorded(nested, "its node was lost"), nil, killed, "accepted and failed"},
		"not accepted":               {call{kind: async, err: failed}, nil, nil, ""},
		"said not to have started":   {call{kind: plain, err: failed, notStarted: true}, nil, nil, ""},
		"started, but said not to":   {call{kind: plain, err: failed, notStarted: true}, once, nil, "told that it did not"},
		"an error that says nothing": {call{kind: plain, err: failed, uncoded: true}, nil, nil, "without a code"},
	} {
		c.call.key, c.call.zone = "k", "edge"
		got := strings.Join(judge([]call{c.call}, c.runs, c.events).broken, "; ")
		if c.want == "" && got != "" || !strings.Contains(got, c.want) {
			t.Errorf("%s: reported %q, want %q", name, got, c.want)
		}
	}
}

// Latencies count towards the pause, the other zone, or neither.
func TestLatenciesByTimeAndZone(t *testing.T) {
	at := time.Unix(1000, 0)
	var calls []call
	for i, c := range []struct {
		zone  string
		after time.Duration
	}{
		{"edge", -time.Second}, {"edge", soon / 2}, {"edge", 2 * soon}, {"core", soon / 2}, {"core", 2 * near},
	} {
		calls = append(calls, call{
			kind: keyed, zone: c.zone, began: at.Add(c.after), took: time.Duration(i + 1), err: errors.New("late"),
		})
	}
	v := judge(calls, nil, []event{{zone: "edge", at: at}})
	if len(v.pause) != 1 || v.pause[0] != 2 || len(v.near) != 1 || v.near[0] != 4 || len(v.quiet) != 2 ||
		v.late != 2 || v.harmed != 2 {
		t.Errorf("%+v", v)
	}
	if a, b := quantile([]time.Duration{3, 1, 2}, .5), quantile([]time.Duration{3, 1, 2}, .99); a != 2 || b != 3 {
		t.Errorf("quantiles %d and %d, want 2 and 3", a, b)
	}
}

func TestNestedCallRunsAgainOnlyWithItsCaller(t *testing.T) {
	at := time.Unix(100, 0)
	calls := []call{{kind: keyed, variant: nested, key: "k", result: "k"}}
	callee, caller := run{key: "k", node: "b"}, run{key: "k/caller", node: "a"}
	for name, c := range map[string]struct {
		runs  []run
		lost  string
		twice int
	}{
		"its caller was lost":        {[]run{caller, callee, caller, callee}, "a", 0},
		"another node was lost":      {[]run{caller, callee, caller, callee}, "c", 1},
		"its caller was not retried": {[]run{caller, callee, callee}, "a", 1},
	} {
		if v := judge(calls, c.runs, []event{{node: c.lost, at: at}}); v.twice != c.twice {
			t.Errorf("%s: %d ran twice, want %d", name, v.twice, c.twice)
		}
	}
}
