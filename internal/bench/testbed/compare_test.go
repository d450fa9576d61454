package testbed

import (
	"math"
	"reflect"
	"strings"
	"testing"
	"time"
)

func TestFailedJobsCountAsTheirTimeout(t *testing.T) {
	j := job{AtMs: 1500, Measured: true, Steps: []function{{DeadlineMs: 100}, {DeadlineMs: 100}}}
	trial := Trial{WarmupMs: 1000, DurationMs: 1000, TimeoutMs: 7350}
	got := summarize(trial, []outcome{
		{Ms: 9999, Calls: []call{{Start: "cold"}}}, // in the warm-up
		{job: j, Ms: 150, Calls: []call{{Start: "warm"}, {Start: "prepared"}}},
		{job: j, Ms: 1500},
		{job: j, Ms: 1, Error: "rejected", Calls: []call{{}}},
	})
	want := Run{
		Trial: trial, Jobs: 3, Failed: 1, Late: 2, MeanMs: 3000, P50Ms: 1500, P99Ms: 7350, SucceededMeanMs: 825,
		Throughput: 1, ColdStarts: 1, FirstError: "rejected",
	}
	want.GeoMeanMs, got.GeoMeanMs = math.Round(math.Cbrt(150*1500*7350)), math.Round(got.GeoMeanMs)
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}

// Seeds differ far more than policies here, and the delay that wins on the tuning seed loses on the others.
func TestDelayIsTunedSeparatelyAndComparedInPairs(t *testing.T) {
	o, r, trials := DefaultOptions(), &Result{}, 0
	o.Seeds = 5
	measure := func(trial Trial) (Run, error) {
		trials++
		run := Run{Trial: trial, Jobs: 1, MeanMs: 100 * float64(trial.Seed), Throughput: 10}
		switch {
		case trial.Policy == "fixed-delay=2s" && trial.Seed == o.TuneSeed:
			run.MeanMs /= 2
		case trial.Policy == "fixed-delay=2s":
			run.MeanMs *= 2
		case trial.Policy == "fixed-delay=4s":
			run.Throughput = 40
		case trial.Policy == "random":
			run.MeanMs, run.Throughput, run.ForeignCPU = 10_000, 0, 0.5
		}
		return run, nil
	}
	for _, name := range []string{"mix", "burst"} {
		s, err := o.compareScene(sceneNamed(name), measure)
		if err != nil {
			t.Fatal(err)
		}
		r.addScene(s)
	}
	if want := 2*o.trialsPerScene() - 3*4; trials != want { // random stops in both scenes, the delay in one
		t.Errorf("%d trials, want %d", trials, want)
	}
	var out strings.Builder
	if r.WriteText(&out) != nil || r.WriteSVG(&out) != nil {
		t.Fatal("cannot write")
	}
	for _, want := range []string{
		"rubato against fixed-delay=2s: mean -50 % (one seed)",
		"rubato against fixed-delay=4s: mean +0 % (+0 to +0), throughput -75 %",
		"rubato against random: mean -99 % (one seed), throughput undefined",
		"mix: not valid", "300 ±196 ms, rubato", "10000 ms, random (bar truncated)",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("no %q in:\n%.3000s", want, &out)
		}
	}
}

func TestJobsDependOnTheSeedButNotOnThePolicy(t *testing.T) {
	o := DefaultOptions()
	for _, s := range scenes {
		a, b, c := o.trial(&s, ours, 1), o.trial(&s, immediate, 1), o.trial(&s, ours, 2)
		// The scenes about the store are one burst of equal calls.
		if !reflect.DeepEqual(a.plan(), b.plan()) || s.storeMbps == 0 && reflect.DeepEqual(a.plan(), c.plan()) {
			t.Errorf("%s: want the same jobs for the same seed only", s.name)
		}
		arrivals, expected := -s.burst, a.Rate*a.DurationMs/1000
		for _, j := range a.plan() {
			if j.Measured {
				arrivals++
			}
		}
		if math.Abs(float64(arrivals)-expected) > 3*math.Sqrt(expected) || a.plan()[0].Measured != s.cold {
			t.Errorf("%s: %d measured arrivals, want about %v; the first job is %+v", s.name, arrivals, expected, a.plan()[0])
		}
	}
}

func TestResultsAreKeyedByBinaryAndParameters(t *testing.T) {
	seen := map[string]bool{}
	for i, change := range []func(*runner){
		func(*runner) {},
		func(r *runner) { r.hash = "other" },
		func(r *runner) { r.setup.Data = "other" },
		func(r *runner) { r.Rate = 1 },
		func(r *runner) { r.Links = []float64{20} },
		func(r *runner) { r.Quotas[3] = 1 },
		func(r *runner) { r.Slots++ },
		func(r *runner) { r.CacheMiB++ },
		func(r *runner) { r.MemoryMB = 500 },
		func(r *runner) { r.Timeout = time.Second },
		func(r *runner) { r.Warmup = 0 },
		func(r *runner) { r.Duration = time.Second },
	} {
		r := &runner{Options: DefaultOptions()}
		change(r)
		name := r.nameOf(new(r.trial(&scenes[0], ours, 1)))
		if seen[name] {
			t.Errorf("change %d would reuse the result %s", i, name)
		}
		seen[name] = true
	}
}

func TestWhichSavedRunsAreReused(t *testing.T) {
	quiet, busy := &Run{}, &Run{ForeignCPU: 0.5}
	for i, c := range []struct {
		options Options
		saved   *Run
		want    bool
	}{
		{Options{}, busy, true},
		{Options{Fresh: true}, quiet, false},
		{Options{RedoInvalid: true}, quiet, true},
		{Options{RedoInvalid: true}, busy, false},
		{Options{Keep: t.TempDir()}, quiet, false},
	} {
		if r := (runner{Options: c.options}); r.reusable(c.saved, r.Keep) != c.want {
			t.Errorf("%d: want %v", i, c.want)
		}
	}
}

func TestInvalidOptions(t *testing.T) {
	if err := new(DefaultOptions()).Validate(); err != nil {
		t.Fatal(err)
	}
	for want, change := range map[string]func(*Options){
		`scene "x"`:        func(o *Options) { o.Scenes = []string{"x"} },
		`policy "x"`:       func(o *Options) { o.Policies = []string{"x"} },
		`"random=1s"`:      func(o *Options) { o.Policies = []string{"random=1s"} },
		`"fixed-delay=50"`: func(o *Options) { o.Policies = []string{"fixed-delay=50"} },
		"tuning seed 5":    func(o *Options) { o.TuneSeed = 5 },
		"2 links":          func(o *Options) { o.Links = []float64{1, 2} },
		"quota 0.01":       func(o *Options) { o.Quotas[0] = 0.01 },
		"rate NaN":         func(o *Options) { o.Rate = math.NaN() },
	} {
		o := DefaultOptions()
		change(&o)
		if err := o.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestChartComparesWithTheBestRival(t *testing.T) {
	o := DefaultOptions()
	o.Policies = []string{ours, averages, "fixed-delay=1s", hashing}
	means := map[string]float64{ours: 110, averages: 90, "fixed-delay=1s": 220, hashing: 100}
	s, err := o.compareScene(sceneNamed("deploy"), func(t Trial) (Run, error) {
		run := Run{Trial: t}
		run.MeanMs = means[t.Policy]
		return run, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if title := s.bars().Title; s.BestRival != hashing || !strings.Contains(title, "+10 % (+10 to +10)") {
		t.Errorf("rival %q, title %q", s.BestRival, title)
	}
}

func TestAnEasySeedDoesNotMakeTheBestRival(t *testing.T) {
	row := func(policy string, meansMs ...float64) Row {
		runs := make([]Run, len(meansMs))
		for i := range runs {
			runs[i].Policy = policy
			runs[i].MeanMs = meansMs[i]
		}
		return newRow(runs...)
	}
	for meanMs, want := range map[float64]string{150: hashing, 90: "random"} {
		if got := bestRival([]Row{row(hashing, 100, 500), row("random", meanMs)}); got != want {
			t.Errorf("random takes %v ms: the best rival is %s, want %s", meanMs, got, want)
		}
	}
}

func TestFloorHasOnlyDownloadsThatNoCacheCouldSave(t *testing.T) {
	var outcomes []outcome
	for i, key := range []string{"a", "b", "a", "c", "b"} { // the two caches hold two of them
		c := call{stored: stored{key, 1e6}, Status: 200, Ms: []float64{900, 900, 10, 900, 900}[i]}
		outcomes = append(outcomes, outcome{Measured: i > 1, Calls: []call{c}})
	}
	trial := Trial{Quotas: []float64{1, 1}, CacheMiB: 1, LinksMbps: []float64{8, 80}}
	if got := floorMs(&trial, outcomes); math.Abs(got-(10+100+100)/3.) > 1e-6 {
		t.Errorf("floor %v ms", got)
	}
}
