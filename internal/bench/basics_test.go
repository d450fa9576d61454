package bench

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/internal/testkit/soaktest"
)

// Where the best node is obvious, rubato is as good as the best of the simplest policies. If one zone is full, it uses
// both zones.
func TestRubatoIsNotBehindInBasics(t *testing.T) {
	o := DefaultBasicsOptions()
	o.Live, o.Simulated, o.Seeds, o.Policies = 0, []int{4, 64}, 1, []string{"rubato", "fixed-delay", "openwhisk"}
	r, err := Basics(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	want := 0
	for _, s := range situations() {
		sizes := len(o.Simulated)
		if s.cluster != nil { // its own, which has one size
			sizes = 1
		}
		want += sizes * len(s.policies(&o))
	}
	if len(r.Rows) != want {
		t.Errorf("%d rows, want %d", len(r.Rows), want)
	}
	for _, x := range r.Rows {
		if len(x.Behind) > 0 {
			t.Errorf("%s, %d nodes: behind in %s: %+v", x.Situation, x.Nodes, strings.Join(x.Behind, ", "), x)
		}
		if x.Calls == 0 || x.ColdStarts == 0 || !(x.MeanMs > 0) {
			t.Errorf("nothing was measured: %+v", x)
		}
	}
}

// Where functions use far less than they declare, nodes that count by use start no sandbox twice, and answer ten times
// as many waiting calls. Computing calls hardly notice those.
func TestCountingByUsePays(t *testing.T) {
	o := DefaultBasicsOptions()
	o.Live, o.Simulated, o.Seeds, o.Policies = 0, []int{4}, 1, []string{"rubato"}
	for _, s := range oversized() {
		o.Only = append(o.Only, s.name)
	}
	r, err := Basics(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	rows := map[string]BasicsRow{}
	for _, x := range r.Rows {
		rows[x.Situation+" "+x.Policy] = x
		if x.Failed > 0 {
			t.Errorf("failed calls: %+v", x)
		}
	}
	const rotating = "in-turn-60 rubato"
	if x, y := rows[rotating], rows[rotating+declaredSuffix]; x.ColdStarts != 60 || y.ColdStarts < 120 {
		t.Errorf("60 functions in turn: %d cold starts, %d as declared", x.ColdStarts, y.ColdStarts)
	}
	if x, y := rows["waiting-60 rubato"], rows["waiting-60 rubato"+declaredSuffix]; x.Calls < 10*y.Calls {
		t.Errorf("waiting calls: %d, %d as declared", x.Calls, y.Calls)
	}
	if x, y := rows["computing-beside rubato"], rows["computing rubato"]; x.MeanMs > 1.2*y.MeanMs {
		t.Errorf("computing calls take %v ms beside waiting ones, %v ms alone", x.MeanMs, y.MeanMs)
	}
}

// The same if there is a computing call for each slot.
func TestWaitingCallsLeaveSlotsToComputingOnes(t *testing.T) {
	means := map[string]float64{}
	for _, s := range oversized() {
		if !strings.HasPrefix(s.name, "computing") {
			continue
		}
		s.callers[0].count = s.cluster.slots
		x, err := s.simulated(t.Context(), 1, "rubato", 1)
		if err != nil {
			t.Fatal(err)
		}
		means[s.name] = x.MeanMs
	}
	if x, y := means["computing-beside"], means["computing"]; !(x < 1.2*y) {
		t.Errorf("computing calls take %v ms beside waiting ones, %v ms alone", x, y)
	}
}

// While sandboxes start, the calls that wait for them are no long backlog: no policy refuses new calls.
func TestSlowStartsRefuseNobody(t *testing.T) {
	slow := program("slow", "sleep", "", 20*ms, 0)
	slow.start = 2 * time.Second
	s := grow("more-than-slots", &basicCluster{nodes: 4, slots: 4, memoryMB: 2048}, slow, 24)
	for _, policy := range []string{"least-loaded", "rubato", "openwhisk"} {
		x, err := s.simulated(t.Context(), 1, policy, 4)
		if err != nil {
			t.Fatal(err)
		}
		if x.Failed > 0 || x.Calls < 1000 {
			t.Errorf("%s: %d of %d calls failed", policy, x.Failed, x.Calls)
		}
	}
}

// A policy that spreads calls over all nodes is found to be worse, where one caller calls one function.
func TestBasicsFindsWhatIsBehind(t *testing.T) {
	o := DefaultBasicsOptions()
	o.Live, o.Simulated, o.Seeds, o.Policies, o.Only = 0, []int{20}, 1, []string{"round-robin", "openwhisk"},
		[]string{"one-caller", "three-inputs"}
	r, err := Basics(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	for i, x := range r.Rows {
		if first := i%2 == 0; first != (len(x.Behind) == 3) || first != (x.Worse > 0) {
			t.Errorf("%s, %s: behind in %v, %d calls on worse nodes", x.Situation, x.Policy, x.Behind, x.Worse)
		}
	}
}

// The same on a live cluster, for results that do not depend on the host.
func TestBasicsOnALiveCluster(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "functions")
	if out, err := exec.Command("sh", "../../examples/functions/build.sh", dir).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	o := DefaultBasicsOptions()
	o.Live, o.Simulated, o.Functions, o.Policies = 4, nil, dir, []string{"rubato"}
	o.Only = soaktest.Pick([]string{"one-caller", "node-joins"},
		[]string{"one-caller", "three-inputs", "full-edge-20ms", "node-joins"})
	r, err := Basics(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	if want := len(o.Only) - 1; len(r.Rows) != want {
		t.Fatalf("%d rows, want %d: node events are only simulated", len(r.Rows), want)
	}
	for _, x := range r.Rows {
		if x.Situation == "full-edge-20ms" {
			if x.Failed > 0 || x.ColdStarts > 2*2*basicSlots*o.Live {
				t.Errorf("full edge zone: %+v", x)
			}
			continue
		}
		if x.Failed > 0 || x.ColdStarts != 1 || x.Worse > 0 || x.FetchedBytes > 4*basicInputBytes+(8<<20) {
			t.Errorf("one caller needs one sandbox, and each input once: %+v", x)
		}
	}
}
