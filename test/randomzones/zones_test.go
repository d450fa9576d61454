package randomzones

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rubato-faas/rubato/internal/sim/scenario"
	"github.com/rubato-faas/rubato/internal/testkit/progtest"
	"github.com/rubato-faas/rubato/internal/testkit/soaktest"
)

var (
	zonesFlag = flag.String("zones", "", "seeds of the zones, such as 1-200,305 (default: a few; new ones in make soak)")
	showFlag  = flag.Uint64("show", 0, "print this zone as a scenario file, and run nothing")
	baseFlag  = flag.String("base", "", "another build of the program rubato, whose rule replaces the rivals")
	rivalFlag = flag.Bool("rivals", false, "with -base: compare with that build's rivals instead of its rule")

	incidentsFlag = flag.Bool("incidents", false, "with -show: add impatient callers and the incident")
	measureFlag   = flag.Bool("measure", false, "accept any share of losses or spreading incidents; errors still fail")
)

func TestMain(m *testing.M) {
	flag.Parse()
	if *showFlag > 0 && *familyFlag != "" {
		fmt.Print(shownFleet().yaml(false))
		return
	}
	if *showFlag > 0 {
		z := draw(*showFlag)
		if *incidentsFlag {
			z.drawIncident()
		}
		fmt.Print(z.yaml(false))
		return
	}
	os.Exit(progtest.Main(m))
}

func parseSeeds(text string) (seeds []uint64, _ error) {
	const maxRange = 100_000
	for part := range strings.SplitSeq(text, ",") {
		from, to, _ := strings.Cut(part, "-")
		first, firstErr := strconv.ParseUint(from, 10, 32)
		last, lastErr := strconv.ParseUint(cmp.Or(to, from), 10, 32)
		if firstErr != nil || lastErr != nil || first == 0 || last < first || last-first >= maxRange {
			return nil, fmt.Errorf("zones %q: want seeds from 1, such as 1-200,305", text)
		}
		for seed := first; seed <= last; seed++ {
			seeds = append(seeds, seed)
		}
	}
	return seeds, nil
}

// comparesRules reports whether another build's rule replaces the rivals.
func comparesRules() bool { return *baseFlag != "" && !*rivalFlag }

// contendersOf returns what Rubato is compared with in a zone.
func contendersOf(seed uint64) []contender {
	switch {
	case comparesRules():
		return []contender{rubato}
	case isMixed(seed):
		return slices.Concat(rivals, moreSlots)
	}
	return rivals
}

// baseBuild returns the build that runs the rivals.
func baseBuild(t *testing.T) build {
	if *baseFlag == "" {
		return thisBuild
	}
	other, err := otherBuild(*baseFlag, filepath.Join(os.TempDir(), "rubato-random-zones"))
	if err != nil {
		t.Fatal(err)
	}
	return other
}

// judgeAll judges the seeds on all cores, and leaves out those with an error.
func judgeAll[T any](t *testing.T, seeds []uint64, judge func(seed uint64) (*T, error)) []*T {
	return judgeEach(t, seeds, func(seed uint64) string { return fmt.Sprint("seed ", seed) }, judge)
}

// judgeEach is judgeAll for any workloads.
func judgeEach[W, T any](t *testing.T, all []W, name func(W) string, judge func(W) (*T, error)) []*T {
	verdicts := make([]*T, len(all))
	var running errgroup.Group
	running.SetLimit(runtime.GOMAXPROCS(0))
	for i, w := range all {
		running.Go(func() error {
			v, err := judge(w)
			switch {
			case errors.Is(err, errOtherBuild):
				fmt.Printf("%s is left out: %v\n", name(w), err)
			case err != nil:
				t.Errorf("%s: %v", name(w), err)
			default:
				verdicts[i] = v
			}
			return nil
		})
		if (i+1)%20 == 0 {
			fmt.Fprintf(os.Stderr, "%d of %d\n", i+1, len(all))
		}
	}
	_ = running.Wait() // each seed has reported its own error
	return slices.DeleteFunc(verdicts, func(v *T) bool { return v == nil })
}

// exceedsShare reports whether too many of the total have a bad result. A measurement publishes any result.
func exceedsShare(bad, total int, allowed float64) bool {
	return !*measureFlag && float64(bad) > allowed*float64(total)
}

// allowedLosses is the share of confirmed losses that passes. About half of it is usual, and new seeds vary.
const allowedLosses = 0.1

func TestRandomZones(t *testing.T) {
	first := 1e6 + rand.IntN(1e9)
	zones := cmp.Or(*zonesFlag, soaktest.Pick("1-5,200001", fmt.Sprint(first, "-", first+199)))
	seeds, err := parseSeeds(zones)
	if err != nil {
		t.Fatal(err)
	}
	other := baseBuild(t)
	verdicts := judgeAll(t, seeds, func(seed uint64) (*verdict, error) {
		return judge(t.Context(), draw(seed), other, contendersOf(seed))
	})
	losses := report(os.Stdout, verdicts)
	if len(verdicts) == 0 || exceedsShare(len(losses), len(verdicts), allowedLosses) {
		t.Errorf("%d losses in %d zones; repeat with: make random-zones ZONES=%s", len(losses), len(verdicts), zones)
	}
	if comparesRules() && reportHarms(os.Stdout, verdicts) > 0 {
		t.Error("fix each harmed class, or state the trade")
	}
}

func TestZonesAreValidAndRepeat(t *testing.T) {
	for i := range uint64(200) {
		seed := i/2 + i%2*firstMixed
		text := draw(seed).yaml(false)
		if _, err := scenario.Read(strings.NewReader(text)); err != nil || text != draw(seed).yaml(false) {
			t.Fatalf("zone %d: %v\n%s", seed, err, text)
		}
	}
}

func TestRivalWithMoreSlotsHasTheSameHardware(t *testing.T) {
	z := draw(firstMixed)
	usual := contender{}.yaml(z)
	want := strings.Replace(usual, fmt.Sprintf("slots: %g,", z.classes[0].slots),
		fmt.Sprintf("slots: %g,", 4*z.classes[0].slots), 1)
	if got := (contender{slotFactor: 4}).yaml(z); got != want || got == usual {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}

func TestProgramGivesTheSameOutcome(t *testing.T) {
	program, err := otherBuild(progtest.Rubato(t), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	for range 2 { // the second outcome is cached
		v, err := judge(t.Context(), draw(firstMixed), program, []contender{rubato})
		if err != nil || math.Abs(v.best.ratio()-1) > 1e-9 {
			t.Fatalf("got %+v, %v", v, err)
		}
		for name, own := range v.best.own.Classes {
			if other := v.best.other.Classes[name]; own.String() != other.String() {
				t.Errorf("%s: %v, but the program reports %v", name, own, other)
			}
		}
	}
}

func TestWaitBeyondThePolicysLimitIsFound(t *testing.T) {
	z := draw(1)
	z.has["by-use"] = false
	z.groups = []group{{count: 1, share: 1, run: 10, artifactMB: 1, memoryMB: 128, held: 0.5, cores: 1, concurrency: 1}}
	z.rate, z.warmup = 1, 10
	for limit, want := range map[time.Duration]error{time.Second: errIdle, 20 * time.Second: nil} {
		_, err := thisBuild(t.Context(), z, contender{policy: "fixed-delay=10s", maxDelay: limit}, 1)
		if !errors.Is(err, want) {
			t.Errorf("with a limit of %v: %v", limit, err)
		}
	}
}

func TestOnlyALossThatRepeatsIsConfirmed(t *testing.T) {
	takes := func(bySeed [3]float64) build {
		return func(_ context.Context, _ workload, _ contender, seed uint64) (outcome, error) {
			return outcome{MeanMs: bySeed[seed-1]}, nil
		}
	}
	for own, want := range map[[3]float64]float64{{9, 2, 8}: 4, {1, 9, 9}: 0, {9, 1, 9}: 0, {9, 2, 0.5}: 0} {
		d := duel{zone: draw(1), own: outcome{MeanMs: own[0]}, other: outcome{MeanMs: 1}}
		if err := d.confirm(t.Context(), takes(own), takes([3]float64{1, 1, 1})); err != nil || d.confirmed != want {
			t.Errorf("%v: confirmed %v, %v", own, d.confirmed, err)
		}
	}
}
