package learner

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

// claim returns the averages of a zone in which a function takes ms[0], ms[1], ... on the classes 1, 2, ...
func claim(t testing.TB, zone, fn string, ms ...float64) *Averages {
	t.Helper()
	s := newSite(t, zone, hash(0, zone)) // every zone has another seed
	s.run(fn, 40, ms...)
	a := s.ExportAverages()
	if a == nil {
		t.Fatal("no averages")
	}
	return a
}

// largestAverages are those of a zone with the longest name and more functions than fit.
func largestAverages(t testing.TB) *Averages {
	s := newSite(t, strings.Repeat("z", api.MaxNameLen), 1)
	for i := range maxExportFunctions + 20 {
		for range exportSamples {
			echo := api.Echo{Function: fmt.Sprint("t/f", i), Bins: make([]byte, api.NumFeatures)}
			s.Learn(&api.Sample{RunMs: 5, Echo: echo})
		}
	}
	return s.ExportAverages()
}

func TestNewZoneStartsFromSharedAverages(t *testing.T) {
	old, s := newSite(t, "old", 1), newSite(t, "new", 2)
	for range 60 {
		old.run("t/f", 1, 100, 250)
		old.run("t/g", 1, 250, 100)
	}
	cold := old.sample("t/f", 1, 100)
	cold.Echo.Sandbox, cold.InitMs = api.SandboxNone, 2000
	old.Learn(cold)
	s.Borrow([]*Averages{old.ExportAverages()})
	s.expect(t, "t/f", 100, 250)
	s.expect(t, "t/g", 250, 100)
	if e := s.estimate("t/f", 1, api.SandboxNone); e.Source != api.SourceAverages || math.Abs(e.MedianMs()-2100) > 50 {
		t.Errorf("cold start: %.0f ms by %v, want 2100 by averages", e.MedianMs(), e.Source)
	}
	f, out := s.Snapshot(), make([]api.Estimate, 1)
	req, cands := &api.Request{Function: "t/f"}, make([]api.Candidate, 1)
	if n := testing.AllocsPerRun(10, func() { f.Estimate(req, cands, out) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
	s.run("t/f", 5, 100)
	s.expect(t, "t/f", 100, 250)
	if got := s.Stats(); got.SharedAverages != 2 || got.Borrowed != 1 || s.ExportAverages() != nil {
		t.Errorf("stats %+v, or the zone exports what it has only borrowed", got)
	}
}

func TestSpeedsOfClassesAreBorrowedForOtherFunctions(t *testing.T) {
	s := newSite(t, "new", 1)
	s.Borrow([]*Averages{claim(t, "a", "t/f", 10, 20), claim(t, "b", "t/g", 0, 300, 600)})
	s.run("t/own", 3, 50)
	s.expect(t, "t/own", 50, 100, 200)
}

func TestBorrowedAveragesCountAsThreeSamples(t *testing.T) {
	s := newSite(t, "new", 1)
	s.Borrow([]*Averages{claim(t, "a", "t/f", 100)})
	s.run("t/f", 3, 225)
	s.expect(t, "t/f", 150)
}

func TestOwnAveragesAreNotReplaced(t *testing.T) {
	s := newSite(t, "z", 1)
	s.run("t/f", 20, 100, 100)
	s.Borrow([]*Averages{claim(t, "a", "t/f", 60, 200)})
	s.run("t/f", 1, 100)
	s.expect(t, "t/f", 100, 100)
}

func TestWrongAveragesDoNotLast(t *testing.T) {
	t.Run("two zones outvote one", func(t *testing.T) {
		s := newSite(t, "new", 1)
		s.Borrow([]*Averages{claim(t, "a", "t/f", 9e4, 1), claim(t, "b", "t/f", 10, 30), claim(t, "c", "t/f", 10, 30)})
		s.expect(t, "t/f", 10, 30)
	})
	t.Run("the first call contradicts them", func(t *testing.T) {
		s := newSite(t, "new", 1)
		s.Borrow([]*Averages{claim(t, "a", "t/f", 9e4)})
		s.run("t/f", 2, 10)
		s.expect(t, "t/f", 10)
	})
	t.Run("a class that is never tried", func(t *testing.T) {
		s, wrong := newSite(t, "new", 1), []*Averages{claim(t, "a", "t/f", 10, 200)}
		for range 12 {
			s.Borrow(wrong)
			s.run("t/f", 100, 10)
		}
		s.expect(t, "t/f", 10, 10)
	})
}

// Zones of earlier releases decode every entry of the shared model as a tree. They skip it only on ErrSchema.
func TestEarlierReleasesSkipAverages(t *testing.T) {
	a := largestAverages(t)
	if _, err := DecodeTree(EncodeAverages(a)); !errors.Is(err, ErrSchema) {
		t.Errorf("%d bytes as a tree: %v", len(a.raw), err)
	}
	last := shared{fns: a.fns}
	if len(a.fns) != maxExportFunctions || last.find(sharedID("t/f0")) != nil || bytes.Contains(a.raw, []byte("t/f")) {
		t.Errorf("%d functions: want those that ran last, without names", len(a.fns))
	}
}

func TestInvalidAveragesAreRejected(t *testing.T) {
	good := claim(t, "a", "t/f", 10, 20).fns[0]
	for name, change := range map[string]func(*sharedFn){
		"run time":    func(f *sharedFn) { f.On[0].Run = maxSharedLnMs + 1 },
		"no run time": func(f *sharedFn) { f.On[0].Run = unknown },
		"class":       func(f *sharedFn) { f.On[1].Class = api.MaxBins },
		"same class":  func(f *sharedFn) { f.On[1].Class = f.On[0].Class },
		"init":        func(f *sharedFn) { f.Init[1] = -1 },
		"slope":       func(f *sharedFn) { f.Slope = unknown },
		"variance":    func(f *sharedFn) { f.SizeVariance = -1 },
		"same ID":     func(f *sharedFn) { f.ID = good.ID },
	} {
		bad := good
		bad.ID++
		change(&bad)
		if _, err := DecodeAverages(encodeAverages("a", []sharedFn{good, bad})); !errors.Is(err, api.ErrInvalid) {
			t.Errorf("%s: %v, want invalid", name, err)
		}
	}
}

func TestPoolKeepsTheNewestAveragesOfAFewZones(t *testing.T) {
	var m Manifest
	n := 0
	offer := func(zone string, averages bool) string {
		n += 3
		u := Update{Zone: zone, Card: Scorecard{Seq: m.Version + 1}}
		if u.Trees = []TreeInfo{{Digest: digestOf(n)}, {Digest: digestOf(n + 1)}}; averages {
			u.Averages = digestOf(n + 2)
		}
		raw, err := EncodeManifest(MergePool(m, []Update{u}, MaxPool))
		if err == nil {
			m, err = DecodeManifest(raw)
		}
		if err != nil {
			t.Fatal(err)
		}
		return u.Averages
	}
	expect := func(want ...string) {
		t.Helper()
		var got []string
		for _, e := range m.Entries {
			if e.IsAverages() {
				got = append(got, e.Digest)
			}
		}
		if !slices.Equal(got, want) {
			t.Fatalf("version %d has the averages %v, want %v", m.Version, got, want)
		}
	}
	offer("a", true)
	b, a := offer("b", true), offer("a", true)
	expect(a, b)
	var newest []string
	for i := range 70 { // fills the pool
		newest = slices.Insert(newest, 0, offer(fmt.Sprint("z", i), true))
	}
	expect(newest[:maxPoolAverages]...)
	for range averagesAge - 1 {
		offer("earlier-release", false)
	}
	expect(newest[0])
}

func FuzzDecodeAverages(f *testing.F) {
	b := EncodeAverages(claim(f, "a", "t/f", 10, 20))
	f.Add(b)
	for i := 0; i < len(b); i += 2 {
		c := bytes.Clone(b)
		c[i] ^= 0x15
		f.Add(c)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		a, err := DecodeAverages(b)
		if err != nil {
			return
		}
		s := newSite(t, "new", 1)
		s.Borrow([]*Averages{a})
		for range 3 {
			if e := s.estimate("t/f", 1, api.SandboxNone); !(e.Mu >= 0 && e.Mu <= maxMean && e.Sigma > 0) {
				t.Fatalf("estimate %+v", e)
			}
			s.run("t/f", 1, 10, 20)
		}
		restored(t, s.Learner)
	})
}
