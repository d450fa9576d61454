package scenario

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/internal/sim"
)

// scene returns the model of one of the testbed's scenes.
func scene(t *testing.T, name string) *Scenario {
	t.Helper()
	text, err := os.ReadFile("../../../scenarios/real/" + name + ".yaml")
	if err != nil {
		t.Fatal(err)
	}
	s, err := Read(bytes.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// totals returns one row for each policy.
func totals(t *testing.T, s *Scenario, seeds []uint64, names ...string) []Row {
	t.Helper()
	r, err := Compare(t.Context(), s, policies(t, names...), seeds, nil)
	if err != nil {
		t.Fatal(err)
	}
	return slices.DeleteFunc(r.Rows, func(row Row) bool { return row.Function != "all" })
}

// The models of the testbed's scenes hide link speeds and sizes, and their starts compete for cores.
func TestScenesOfTheTestbed(t *testing.T) {
	// The highest share of least-loaded's mean latency.
	for name, limit := range map[string]float64{
		"query": 0.35, "input": 0.35, "infer": 0.01, "mix": 0.6, "thumb": 1, "pipeline": 1, "burst": 1, "deploy": 1,
	} {
		all := totals(t, scene(t, name), []uint64{1, 2, 3}, "rubato", "least-loaded")
		if ours := all[0]; ours.Succeeded != ours.Calls || ours.MeanMs > limit*all[1].MeanMs {
			t.Errorf("%s: %v of %v calls in %.0f ms, against %.0f ms",
				name, ours.Succeeded, ours.Calls, ours.MeanMs, all[1].MeanMs)
		}
	}
}

// Calls that wait for a function's first start, and must download afterwards, get sandboxes on further nodes.
func TestANewFunctionSpreadsOverTheLinks(t *testing.T) {
	all := totals(t, scene(t, "deploy"), []uint64{1, 2, 3, 4, 5, 6, 7, 8}, "rubato", "fixed-delay=2s")
	if all[0].MeanMs > 0.75*all[1].MeanMs {
		t.Errorf("%.0f ms, against %.0f ms with a fixed delay", all[0].MeanMs, all[1].MeanMs)
	}
}

func TestUploadsDoNotSlowDownloadsOnADuplexLink(t *testing.T) {
	s := scene(t, "pipeline")
	duplex := totals(t, s, []uint64{1, 2}, "least-loaded")[0].MeanMs
	for i := range s.Zones[0].Nodes {
		s.Zones[0].Nodes[i].Duplex = false
	}
	if shared := totals(t, s, []uint64{1, 2}, "least-loaded")[0].MeanMs; duplex > 0.95*shared {
		t.Errorf("%.0f ms on duplex links, %.0f ms on shared ones", duplex, shared)
	}
}

// throttledRecording has two nodes with half a core. 40 calls read two objects of 1 MB; the first starts a sandbox.
func throttledRecording(t *testing.T) *Scenario {
	t.Helper()
	text := `{"rubato_record":{"version":1}}
{"zone":{"name":"z","tier":"core","policy":"rubato"}}
{"node":{"name":"a","zone":"z","slots":2,"memory_mb":512,"measured_mbps":8,"cores":0.5,"by_use":true}}
{"node":{"name":"b","zone":"z","slots":2,"memory_mb":512,"measured_mbps":8,"cores":0.5,"by_use":true}}
{"function":{"tenant":"t","name":"f","runtime":"process","artifact_bytes":1,"memory_mb":200,"timeout_ms":9000}}
`
	for i := range 40 {
		start := `"start":"warm"`
		if i == 0 {
			start = `"start":"prepared","init_ms":2000,"stalled_ms":1500`
		}
		text += fmt.Sprintf(`{"call":{"at_ms":%d,"zone":"z","fn":"t/f","node":"a",%s,"run_ms":20,`+
			`"hint":{"o":"o%d","b":1000000},"s3":{"hits":1,"saved_bytes":1000000}}}`+"\n", 5000*i, start, i%2)
	}
	text += `{"function":{"tenant":"t","name":"f","use":{"held_mb":50,"peak_mb":100,"core_permille":1000}}}`
	return replayText(t, text)
}

func TestAReplayKeepsCoresAndUsage(t *testing.T) {
	s := throttledRecording(t)
	if n := s.Zones[0].Nodes[0]; n.Cores != 0.5 || !n.ByUse {
		t.Errorf("nodes %+v, want half a core and by_use", n)
	}
	f := s.replay.functions[0]
	if f.Start.Round(time.Millisecond) != 500*time.Millisecond || f.Run.Round(time.Millisecond) != 10*time.Millisecond ||
		f.Uses != (sim.Uses{Held: 0.25, Peak: 0.5, Cores: 1}) {
		t.Errorf("start %v, run %v, uses %+v; want the times on a whole core", f.Start, f.Run, f.Uses)
	}
}

func TestAReplayShowsWhatPlacementDownloads(t *testing.T) {
	all := totals(t, throttledRecording(t), []uint64{1}, "rubato", "random")
	if ours, random := all[0].FetchedBytes/1e6, all[1].FetchedBytes/1e6; ours != 2 || random != 4 {
		t.Errorf("%d and %d MB downloaded; want each object once, and on both nodes with random placement", ours, random)
	}
}

func TestAReplayKeepsLinkSpeeds(t *testing.T) {
	r := Record{Nodes: []RecordNode{{Name: "measured", MeasuredMbps: 20}, {Name: "new"}}}
	for _, tookMs := range []float64{160, 320, 160, 480, 320} {
		r.Calls = append(r.Calls, RecordCall{Node: "new", FetchedBytes: 1e6, FetchMs: tookMs})
	}
	r.measureLinks()
	s := Scenario{Zones: []Zone{{}}}
	for i, want := range []float64{20, 50} {
		s.addNode(&r.Nodes[i], 1, 0)
		if g, err := s.Zones[0].Nodes[i].group(); err != nil || g.Core.LinkMbps != want || !g.HideLink {
			t.Errorf("%s: %+v, %v; want a hidden link of %v Mbit/s", r.Nodes[i].Name, g, err, want)
		}
	}
}
