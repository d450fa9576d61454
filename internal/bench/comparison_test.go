package bench

import (
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// latencies returns n successful calls.
func latencies(n int, ms func(i int) float64) []Call {
	calls := make([]Call, n)
	for i := range calls {
		calls[i] = Call{Arrival: &Arrival{Load: &Load{}}, OK: true, E2EMs: ms(i)}
	}
	return calls
}

func steady(ms float64) []Call { return latencies(200, func(int) float64 { return ms }) }

func TestVerdicts(t *testing.T) {
	failing := steady(1)
	for i := range 10 {
		failing[i].OK = false
	}
	oneBurst := latencies(200, func(i int) float64 { return map[bool]float64{true: 1000, false: 100}[i < 20] })
	for name, c := range map[string]struct {
		own, a, b      []Call
		verdict, rival string
	}{
		"the best rival counts":       {steady(100), steady(300), steady(80), "slower", "b"},
		"faster than both":            {steady(50), steady(80), steady(300), "faster", "a"},
		"2 % are level":               {steady(98), steady(100), steady(300), "level", "a"},
		"half a millisecond is level": {steady(2), steady(2.5), steady(300), "level", "a"},
		"one burst proves nothing":    {steady(100), oneBurst, steady(300), "unclear", "a"},
		"fast errors do not win":      {steady(50), failing, steady(80), "faster", "b"},
		"nor do ours":                 {failing, steady(80), steady(90), "failed", "a"},
	} {
		got := compare("", "", []string{"a", ours, "b"}, [][]Call{c.a, c.own, c.b})
		if got.Verdict != c.verdict || got.Rival != c.rival {
			t.Errorf("%s: %s against %s, want %s against %s", name, got.Verdict, got.Rival, c.verdict, c.rival)
		}
	}
}

func TestIntervalCoversTheTrueDifference(t *testing.T) {
	const runs = 400
	rng, covered := rand.New(rand.NewPCG(1, 1)), 0
	for range runs {
		rival := latencies(500, func(int) float64 { return 100 * rng.ExpFloat64() })
		own := latencies(500, func(i int) float64 { return .4*rival[i].E2EMs + 30*rng.ExpFloat64() })
		if c := compare("", "", []string{ours, "a"}, [][]Call{own, rival}); c.Low < -.3 && -.3 < c.High {
			covered++
		}
	}
	if covered < runs*91/100 || covered > runs*99/100 {
		t.Errorf("%d of %d intervals cover it, want about 95 %%", covered, runs)
	}
}

func TestEveryPolicyOfTheDemoGetsTheSameCalls(t *testing.T) {
	d := newDemo(DefaultDemoOptions())
	type request struct {
		at                       time.Duration
		function, path, customer string
		workMs                   float64
	}
	got := make([][]request, len(d.runs))
	for _, a := range d.arrivals {
		if a.Load.Tenant != d.runs[a.zone].zone() {
			t.Fatalf("zone %s gets a call of %s", d.runs[a.zone].zone(), a.Load.Tenant)
		}
		got[a.zone] = append(got[a.zone], request{a.At, a.Load.Function, a.Path, a.customer, a.workMs})
	}
	for zone := range got {
		want := got[0]
		if d.runs[zone].slotFactor > 0 {
			want = slices.DeleteFunc(slices.Clone(want), func(r request) bool { return r.function != "routes" })
		}
		if len(got[zone]) == 0 || !slices.Equal(got[zone], want) {
			t.Errorf("zone %s gets other calls", d.runs[zone].zone())
		}
	}
}

// demoResult returns the result of a demo in which each call takes overheadMs longer than its work.
func demoResult(overheadMs float64, cpu HostCPU) *DemoResult {
	d, res := newDemo(DefaultDemoOptions()), &DemoResult{}
	for i := range d.arrivals {
		a := &d.arrivals[i]
		d.runs[a.zone].calls = append(d.runs[a.zone].calls, Call{Arrival: a, OK: true, E2EMs: a.workMs + overheadMs})
	}
	d.summarise(res, cpu)
	return res
}

func TestDemoDetailsHaveChartsAndConditions(t *testing.T) {
	var out strings.Builder
	if err := demoResult(2, HostCPU{1, 2}).WriteDetails(&out); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		`(?m)^routes: .*\n(  .*\n)*  least-loaded +█+ +[\d.]+ ms`, "expensive steps wait", "emulated cores",
		`(?m)^routes /health: .*\n(  .*\n)*  least-loaded 4x +█+ +5\.0 ms`, `(?m)^routes /report: `,
	} {
		if !regexp.MustCompile(want).MatchString(out.String()) {
			t.Errorf("want %s:\n%s", want, &out)
		}
	}
}

func TestDemoIsShortAndLabelsUnreliableFigures(t *testing.T) {
	for want, res := range map[string]*DemoResult{
		"=> level":             demoResult(2, HostCPU{1, 2}),
		"took 50 ms longer":    demoResult(50, HostCPU{1, 2}),
		"cores were 95 % busy": demoResult(2, HostCPU{95, 100}),
	} {
		var out strings.Builder
		if err := res.WriteText(&out); err != nil {
			t.Fatal(err)
		}
		text := out.String()
		if !strings.Contains(text, want) || !strings.Contains(text, "█") ||
			strings.Contains(text, "UNRELIABLE") == (want == "=> level") || strings.Count(text, "\n") > 34 {
			t.Errorf("want %q:\n%s", want, text)
		}
	}
}

func TestDemoStartsOverOnABusyMachine(t *testing.T) {
	for busyFor, want := range map[int]int{0: 1, 1: 2, 9: 3} {
		attempts := 0
		res, err := retryIfBusy(DemoOptions{Retries: 2, Progress: NoProgress}, func(o DemoOptions) (*DemoResult, error) {
			attempts++
			if attempts <= busyFor && o.Retries > 0 {
				return nil, errBusy
			}
			return &DemoResult{}, nil
		})
		if res == nil || err != nil || attempts != want {
			t.Errorf("busy for %d attempts: %d were made, want %d; %v", busyFor, attempts, want, err)
		}
	}
}

func TestDemoBlamesOnlyProgramsThatWereBusy(t *testing.T) {
	for othersCPU, want := range map[float64]string{.02: "own load", .6: "on an idle machine"} {
		d := newDemo(DefaultDemoOptions())
		d.othersCPU = othersCPU
		var slow []Call
		for i := range d.arrivals {
			slow = append(slow, Call{Arrival: &d.arrivals[i], E2EMs: d.arrivals[i].workMs + 50})
		}
		if got := d.startsOver(slow); got != (othersCPU > .5) {
			t.Errorf("with others at %v, starts over: %t", othersCPU, got)
		}
		res := demoResult(50, HostCPU{1, 2})
		res.Fairness.OthersCPU = othersCPU
		var out strings.Builder
		if err := res.WriteText(&out); err != nil || !strings.Contains(out.String(), want) {
			t.Errorf("with others at %v, want %q: %v\n%s", othersCPU, want, err, &out)
		}
	}
}

func TestDemoSuggestsALowerRateOnlyIfThatHelps(t *testing.T) {
	slow := Fairness{Rate: .5, Breaches: []string{"slow", controlDiffers}}
	if got := slow.advice(); !strings.Contains(got, "--rate 0.25") {
		t.Errorf("got %q", got)
	}
	unlucky := Fairness{Rate: 1, Breaches: []string{controlDiffers}}
	if got := unlucky.advice(); strings.Contains(got, "--rate") {
		t.Errorf("got %q", got)
	}
}

func TestDemoWarmUpHasEnoughCallsToJudgeTheHost(t *testing.T) {
	o := DefaultDemoOptions()
	for o.Seed = 1; o.Seed <= 20; o.Seed++ {
		d := newDemo(o)
		calls := 0
		for _, a := range d.arrivals {
			if a.Load.scene.name == control && a.At >= d.warmUp/2 && a.At < d.warmUp {
				calls++
			}
		}
		if calls < minControlCalls {
			t.Errorf("seed %d: got %d calls of the control scene, want %d", o.Seed, calls, minControlCalls)
		}
	}
}
