package bench

import (
	"math"
	"strings"
	"testing"
	"time"
)

// Fetched large objects must not be compared with cached small ones: that says nothing about the cost of fetching.
func TestRemoteRatiosArePairedByObject(t *testing.T) {
	l := &Load{Function: "gzip", Objects: []Object{{}, {}}}
	r := &run{policy: "rubato"}
	at := time.Duration(0)
	add := func(input string, fetched int64, execMs float64) {
		at += time.Minute // so that each call is alone on its node
		r.calls = append(r.calls, Call{Arrival: &Arrival{At: at, Load: l, Input: input}, OK: true, Start: "warm", node: "n",
			Fetched: fetched, RunMs: execMs, E2EMs: execMs})
	}
	add("small", 0, 10)
	add("small", 0, 12)
	add("small", 0, 11)
	add("small", 1, 22)
	for range 5 {
		add("large", 1, 300) // medians over all objects: 300 over 11
	}
	add("large", 0, 150)
	if got := remoteRatios([]*run{r}, []*Load{l})["gzip"]; math.Abs(got-2) > 1e-9 {
		t.Errorf("remote over local is %v, want 2", got)
	}
	if got, there := remoteRatios([]*run{{policy: "x", calls: r.calls[4:6]}}, []*Load{l})["gzip"]; there {
		t.Errorf("%v for objects that were never cached", got)
	}
}

func TestWhatMakesADemoUnfair(t *testing.T) {
	loads := []*Load{{Function: "gzip", Objects: []Object{{}}}, {Function: "score"}}
	for want, f := range map[string]Fairness{
		"":                {HostCPU: map[string]float64{"least-loaded": .6}, RemoteRatio: map[string]float64{"gzip": 3.4}},
		"host's CPU":      {HostCPU: map[string]float64{"least-loaded": .8}, RemoteRatio: map[string]float64{"gzip": 3.4}},
		"gzip: execution": {HostCPU: map[string]float64{"least-loaded": .6}, RemoteRatio: map[string]float64{"gzip": 3.6}},
		"too few calls":   {HostCPU: map[string]float64{"least-loaded": .6}},
	} {
		got := f.breaches(loads)
		if want == "" && len(got) > 0 || want != "" && (len(got) != 1 || !strings.Contains(got[0], want)) {
			t.Errorf("%+v: %q, want %q", f, got, want)
		}
	}
}
