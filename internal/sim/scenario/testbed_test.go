package scenario

import (
	"bytes"
	"os"
	"slices"
	"testing"
)

// The models of the testbed's scenes hide link speeds and sizes, and their starts compete for cores.
func TestScenesOfTheTestbed(t *testing.T) {
	// The highest share of least-loaded's mean latency.
	for scene, limit := range map[string]float64{
		"query": 0.35, "input": 0.35, "infer": 0.01, "mix": 0.6, "thumb": 1, "pipeline": 1, "burst": 1, "deploy": 1,
	} {
		text, err := os.ReadFile("../../../scenarios/real/" + scene + ".yaml")
		if err != nil {
			t.Fatal(err)
		}
		s, err := Read(bytes.NewReader(text))
		if err != nil {
			t.Fatal(err)
		}
		r, err := Compare(t.Context(), s, policies(t, "rubato", "least-loaded"), []uint64{1, 2, 3}, nil)
		if err != nil {
			t.Fatal(err)
		}
		all := slices.DeleteFunc(r.Rows, func(row Row) bool { return row.Function != "all" })
		if ours := all[0]; ours.Succeeded != ours.Calls || ours.MeanMs > limit*all[1].MeanMs {
			t.Errorf("%s: %v of %v calls in %.0f ms, against %.0f ms",
				scene, ours.Succeeded, ours.Calls, ours.MeanMs, all[1].MeanMs)
		}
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
