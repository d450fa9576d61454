package randomzones

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/stats"
	"github.com/rubato-faas/rubato/internal/sim"
	"github.com/rubato-faas/rubato/internal/testkit/soaktest"
)

const (
	// maxLoad is the load from which a zone need not recover.
	maxLoad = 0.8
	// allowedFailures is the share of zones without recovery that passes. It is about 6 %, and new seeds vary.
	allowedFailures = 0.1
	// A function has not recovered if it loses a further lostShare of its requests, and at least minLost of them, or if
	// their mean latency is slowRatio times as high. Both must hold beyond the noise.
	lostShare, minLost, slowRatio = 0.05, 3, 1.5
	// minLatencies is how many successes a comparison of latencies needs.
	minLatencies = 10
	// downShare is the share of lost requests from which a run without the incident proves no recovery.
	downShare = 0.2
	wholeZone = "zone"
)

// service is what callers got. A request's latency includes its retries.
type service struct {
	requests    float64
	latenciesMs []float64 // of those that have succeeded
}

func (s service) lost() float64 { return s.requests - float64(len(s.latenciesMs)) }

func (s service) String() string {
	mean, _ := stats.MeanCI(s.latenciesMs)
	return fmt.Sprintf("%d of %g in %.0f ms", len(s.latenciesMs), s.requests, mean)
}

func (s service) isWorseThan(control service) bool {
	expected := control.lost() * s.requests / max(control.requests, 1)
	if s.lost()-expected >= max(lostShare*s.requests, minLost)+3*math.Sqrt(expected) {
		return true
	}
	if min(len(s.latenciesMs), len(control.latenciesMs)) < minLatencies {
		return false
	}
	mean, noise := stats.MeanCI(s.latenciesMs)
	usual, usualNoise := stats.MeanCI(control.latenciesMs)
	return mean-noise > slowRatio*(usual+usualNoise)
}

// serve simulates a zone, and returns the service of the judged requests: by function, by group and of the whole zone.
func serve(ctx context.Context, z *zone, seed uint64) (map[string]service, error) {
	cfg, err := configOf(z, rubato, seed)
	if err != nil {
		return nil, err
	}
	// A change of the rate draws all later arrivals again. Separate streams leave them as they are in the control.
	if in := z.incident; in.kind == "spike" && in.yaml != "" {
		last := len(cfg.Changes) - 2
		begin, end := cfg.Changes[last], cfg.Changes[last+1]
		cfg.Changes = cfg.Changes[:last]
		for _, extra := range cfg.Streams {
			extra.PerS *= begin.Rate - 1
			extra.From, extra.Until = begin.At, end.At
			extra.Ramp = 0
			cfg.Streams = append(cfg.Streams, extra)
		}
	}
	w, err := sim.New(cfg)
	if err != nil {
		return nil, err
	}
	services := map[string]service{}
	count := func(fn int, began time.Duration, requests float64, latencyMs ...float64) {
		if began.Seconds() < z.incident.judgedFrom || began.Seconds() >= z.incident.judgedUntil {
			return
		}
		function := cfg.Functions[fn].Spec.Name
		for _, name := range []string{function, function[:1], wholeZone} {
			s := services[name]
			services[name] = service{s.requests + requests, append(s.latenciesMs, latencyMs...)}
		}
	}
	w.OnCall(0, func(g *sim.Generated) { count(g.Function, g.At, 1) })
	w.OnVisit(0, func(v *sim.Visit, code api.Code) {
		if code == api.CodeOK {
			count(v.Function, v.Began, 0, 1000*(w.ZoneNow(0)-v.Began).Seconds())
		}
	})
	w.Run(cfg.Streams[0].Until)
	err = w.Drain(ctx, w.Now()+api.MaxTimeout)
	if v := w.Violation(); v != "" {
		return nil, errors.New("broken invariant: " + v)
	}
	return services, err
}

// fate is how a zone does after its incident.
type fate int

const (
	recovered fate = iota
	notRecovered
	downAnyway // without the incident too
	fates
)

// compare returns the fate of one run. The figures are those of the zone, and of the busiest function that is worse.
func compare(after, control map[string]service) (_ fate, figures string) {
	describe := func(name string) string { return fmt.Sprintf("%s %v (control: %v)", name, after[name], control[name]) }
	worse := slices.DeleteFunc(slices.Sorted(maps.Keys(after)), func(name string) bool {
		return !after[name].isWorseThan(control[name])
	})
	figures = describe(wholeZone)
	if len(worse) == 0 {
		if all := after[wholeZone]; all.lost() > downShare*all.requests {
			return downAnyway, figures
		}
		return recovered, figures
	}
	functions := slices.DeleteFunc(slices.Clone(worse), func(name string) bool { return !strings.Contains(name, "-") })
	named := worse[0]
	if len(functions) > 0 {
		named = slices.MaxFunc(functions, func(a, b string) int { return cmp.Compare(after[a].requests, after[b].requests) })
	}
	return notRecovered, fmt.Sprintf("%s; %s; functions that are worse: %d", figures, describe(named), len(functions))
}

// recovery is the verdict on a zone.
type recovery struct {
	zone     *zone
	fate     fate
	failures []string // the figures of each seed without recovery
}

// judgeRecovery counts a failure on the first seed only if the second or third one fails too.
func judgeRecovery(ctx context.Context, z *zone) (recovery, error) {
	r, first := recovery{zone: z}, recovered
	for seed := uint64(1); seed <= 3; seed++ {
		after, err := serve(ctx, z, seed)
		control, controlErr := serve(ctx, z.control(), seed)
		if err := errors.Join(err, controlErr); err != nil {
			return r, fmt.Errorf("zone %d, seed %d: %w", z.seed, seed, err)
		}
		f, figures := compare(after, control)
		if f != recovered {
			r.failures = append(r.failures, fmt.Sprintf("seed %d: %s", seed, figures))
			first = cmp.Or(first, f)
		}
		if len(r.failures) == 2 {
			r.fate = min(first, f)
		}
		if len(r.failures) != 1 {
			break
		}
	}
	return r, nil
}

// reportRecoveries prints a table and the failures, and returns the number of zones by fate.
func reportRecoveries(w io.Writer, all []recovery) (count [fates]int) {
	fmt.Fprintln(w, "incident  recovered  not recovered  down without it too")
	for _, kind := range slices.Concat(incidentKinds, []string{"all"}) {
		clear(count[:])
		for _, r := range all {
			if kind == "all" || kind == r.zone.incident.kind {
				count[r.fate]++
			}
		}
		fmt.Fprintf(w, "%-8s %10d %14d %20d\n", kind, count[recovered], count[notRecovered], count[downAnyway])
	}
	percent := func(of int) float64 { return 100 * float64(count[recovered]) / float64(max(of, 1)) }
	fmt.Fprintf(w, "%.1f%% of %d zones below a load of %g recover; %.1f%% of those that work without the incident\n",
		percent(len(all)), len(all), maxLoad, percent(len(all)-count[downAnyway]))
	labels := [fates]string{"fails on one seed of three", "NOT RECOVERED", "DOWN without it too"}
	for _, r := range all {
		if in := r.zone.incident; len(r.failures) > 0 {
			fmt.Fprintf(w, "zone %d, %s at %g-%g s, judged at %.0f-%.0f s: %s; %s\n  %s\n", r.zone.seed, in.kind, in.at,
				in.end, in.judgedFrom, in.judgedUntil, labels[r.fate], r.zone, strings.Join(r.failures, "\n  "))
		}
	}
	return count
}

func TestRandomIncidents(t *testing.T) {
	first := 1e6 + rand.IntN(1e9)
	zones := cmp.Or(*zonesFlag, soaktest.Pick("2-4", fmt.Sprint(first, "-", first+199)))
	seeds, err := parseSeeds(zones)
	if err != nil {
		t.Fatal(err)
	}
	seeds = slices.DeleteFunc(seeds, func(seed uint64) bool { return draw(seed).load >= maxLoad })
	all := make([]recovery, len(seeds))
	var running errgroup.Group
	running.SetLimit(runtime.GOMAXPROCS(0))
	for i, seed := range seeds {
		running.Go(func() (err error) {
			z := draw(seed)
			z.drawIncident()
			all[i], err = judgeRecovery(t.Context(), z)
			return err
		})
		if (i+1)%20 == 0 {
			fmt.Fprintf(os.Stderr, "%d of %d zones\n", i+1, len(seeds))
		}
	}
	if err := running.Wait(); err != nil {
		t.Fatal(err)
	}
	count := reportRecoveries(os.Stdout, all)
	if count[recovered] == 0 || float64(count[notRecovered]) > allowedFailures*float64(len(all)) {
		t.Errorf("%d of %d zones recover; repeat with: make random-zones INCIDENTS=1 ZONES=%s",
			count[recovered], len(all), zones)
	}
}

func TestIncidentsAreValid(t *testing.T) {
	for seed := range uint64(100) {
		z := draw(seed)
		z.drawIncident()
		if _, err := configOf(z, rubato, 1); err != nil {
			t.Fatalf("zone %d: %v\n%s", seed, err, z.yaml(false))
		}
	}
}

func TestRecoveryIsJudgedByFunction(t *testing.T) {
	run := func(inZone, ofFunction int, ms float64) map[string]service {
		return map[string]service{
			wholeZone: {1000, slices.Repeat([]float64{100}, inZone)},
			"a-7":     {12, slices.Repeat([]float64{ms}, ofFunction)},
		}
	}
	healthy := run(1000, 12, 100)
	for name, c := range map[string]struct {
		after, control map[string]service
		want           fate
	}{
		"noise":   {run(990, 11, 130), healthy, recovered},
		"starved": {run(988, 0, 0), healthy, notRecovered},
		"slow":    {run(1000, 12, 200), healthy, notRecovered},
		"down":    {run(0, 0, 0), run(0, 0, 0), downAnyway},
	} {
		if got, figures := compare(c.after, c.control); got != c.want {
			t.Errorf("%s: fate %d, want %d: %s", name, got, c.want, figures)
		}
	}
}
