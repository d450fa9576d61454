package experiments

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"runtime"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/stats"
	"github.com/rubato-faas/rubato/internal/sim"
	"github.com/rubato-faas/rubato/internal/sim/scenario"
	"github.com/rubato-faas/rubato/learner"
)

// What the zone that opens knows. These are the columns of the page on federation.
const (
	noExchange = iota
	treesOnly
	averagesOnly
	treesAndAverages
	trueTimes
	established
	variants
)

var variantNames = [variants]string{
	"no exchange", "trees only", "averages only", "**trees and averages**", "perfect predictions", "established zone",
}

// federationWindows are the periods after the zone opens over which calls are measured.
var federationWindows = [...]time.Duration{10 * time.Second, time.Minute}

// Federation is the result of one scenario in which a zone opens late.
type Federation struct {
	// File is the scenario, relative to the directory of scenarios.
	File, About string
	// MeanMs has the mean latency, by window, variant and seed.
	MeanMs [len(federationWindows)][variants][]float64
}

// RunFederation measures the zone of s that opens when the warm-up ends. It must be the last zone.
func RunFederation(ctx context.Context, file string, s *scenario.Scenario, seeds []uint64) (Federation, error) {
	f := Federation{File: file, About: s.About}
	if len(s.Zones) < 2 || s.Zones[len(s.Zones)-1].Opens != s.Warmup || s.Warmup == 0 {
		return f, fmt.Errorf("%w: %s: want several zones, the last of which opens when the warm-up ends",
			api.ErrInvalid, file)
	}
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(runtime.GOMAXPROCS(0))
	for w, window := range federationWindows {
		for v := range variants {
			f.MeanMs[w][v] = make([]float64, len(seeds))
			for i, seed := range seeds {
				all.Go(func() (err error) {
					if err = ctx.Err(); err == nil {
						f.MeanMs[w][v][i], err = openZone(ctx, *s, v, window, seed)
					}
					return err
				})
			}
		}
	}
	err := all.Wait()
	return f, err
}

// openZone returns the mean latency of the calls that arrive within window after the last zone opens.
func openZone(ctx context.Context, s scenario.Scenario, variant int, window time.Duration,
	seed uint64) (float64, error) {
	s.Duration = s.Warmup + scenario.Duration(window)
	if s.Zones = slices.Clone(s.Zones); variant == established {
		s.Zones[len(s.Zones)-1].Opens = 0
	}
	name := "rubato"
	if variant == trueTimes {
		name = oracle
	}
	policy, err := scenario.ParsePolicy(name)
	if err != nil {
		return 0, err
	}
	cfg, err := s.Config(policy, seed)
	if err != nil {
		return 0, err
	}
	switch variant {
	case noExchange:
		cfg.Learn.Exchange = 0
	case treesOnly:
		cfg.Learn.Config.Without = learner.PartSharedAverages
	case averagesOnly:
		cfg.Learn.Config.Without = learner.PartSharedTrees
	}
	w, err := sim.New(cfg)
	if err != nil {
		return 0, err
	}
	end := time.Duration(s.Duration)
	w.Run(end)
	if err := w.Drain(ctx, end+time.Minute); err != nil {
		return 0, err
	}
	sum := sim.Total(w.FunctionStats())
	if v := w.Violation(); v != "" || sum.Succeeded == 0 || unservedOf(&sum) > maxUnserved {
		return 0, fmt.Errorf("%s, %s, seed %d: %d of %d calls succeeded; broken invariant: %q",
			s.Name, variantNames[variant], seed, sum.Succeeded, sum.Calls, v)
	}
	return sum.TotalMs / float64(sum.Succeeded), nil
}

func unservedOf(s *sim.Stats) float64 { return 1 - float64(s.Succeeded)/float64(s.Calls) }

// WriteFederation writes the page on the benefit of the exchange between zones.
func WriteFederation(w io.Writer, p *Plan, all []Federation) error {
	var b strings.Builder
	fmt.Fprintf(&b, "# Federated learning\n\n%s\n\n%s\n",
		fill("Zones [exchange](../concepts/federation.md) trees and per-function averages, including the speed of each "+
			"hardware class. Does that reduce latency in a zone that has not run any calls yet?"),
		fill(fmt.Sprintf("**Setup.** One zone runs the functions and shares its model. Then its traffic stops and a "+
			"second zone receives its first calls; only these are measured. The new zone has cold sandboxes and empty "+
			"caches, so no model can match the established zone, which has had traffic from the start. \"Perfect "+
			"predictions\" is the `oracle` policy in the new zone. With swapped class names, one zone's slow class is the "+
			"other's fast class, so the shared speeds are wrong. `make experiments` generates this page, with %s.%s",
			p.seeds(), accountingLink(p.Uses))))
	for i, window := range federationWindows {
		fmt.Fprintf(&b, "\nMean latency in the first %g s, in ms:\n\n| workload | %s |\n|---|%s\n",
			window.Seconds(), strings.Join(variantNames[:], " | "), strings.Repeat("---|", variants))
		for _, f := range all {
			fmt.Fprintf(&b, "| [%s](../../scenarios/%s) |", f.About, f.File)
			for _, times := range f.MeanMs[i] {
				mean, _ := stats.MeanCI(times)
				fmt.Fprintf(&b, " %s |", ms(mean))
			}
			b.WriteString("\n")
		}
	}
	fmt.Fprintf(&b, "\n## Effect of averages and trees\n\n%s\n\n| workload | averages | trees | "+
		"trees on top of averages |\n|---|---|---|---|\n", fill(fmt.Sprintf("Change in mean latency in the first %g s, "+
		"paired by seed, with its 95 %% confidence interval. Negative is faster.", federationWindows[0].Seconds())))
	for _, f := range all {
		fmt.Fprintf(&b, "| %s | %s | %s | %s |\n", f.About, f.effect(averagesOnly, noExchange),
			f.effect(treesOnly, noExchange), f.effect(treesAndAverages, averagesOnly))
	}
	fmt.Fprintf(&b, "\n%s\n\n%s\n", fill("**Result.** Shared averages "+verdict(all, averagesOnly, noExchange)+
		". Shared trees alone "+verdict(all, treesOnly, noExchange)+". On top of averages, they "+
		verdict(all, treesAndAverages, averagesOnly)+"."),
		fill("Trees only correct a function's averages, and apply only after 20 of its calls in the zone. By then, its "+
			"first sandboxes have already been placed."))
	_, err := io.WriteString(w, b.String())
	return err
}

// paired is a relative change of latency, with the half-width of its 95 % confidence interval.
type paired struct{ mean, half float64 }

func (p paired) String() string { return fmt.Sprintf("%s ± %.0f", change(1+p.mean, 1), 100*p.half) }

// effect compares two variants in the first window.
func (f *Federation) effect(with, without int) (p paired) {
	var changes []float64
	for i, base := range f.MeanMs[0][without] {
		changes = append(changes, f.MeanMs[0][with][i]/base-1)
	}
	p.mean, p.half = stats.MeanCI(changes)
	return p
}

// minEffect is the smallest change of latency for which the verdict names a workload, if its interval excludes 0.
const minEffect = .05

// verdict names the workloads in which a variant is faster or slower than another.
func verdict(all []Federation, with, without int) string {
	var faster, slower, parts []string
	for i := range all {
		p := all[i].effect(with, without)
		name := fmt.Sprintf("%s (%s)", all[i].About, change(1+p.mean, 1))
		if least := max(minEffect, p.half); p.mean <= -least {
			faster = append(faster, name)
		} else if p.mean >= least {
			slower = append(slower, name)
		}
	}
	if len(faster) > 0 {
		parts = append(parts, "reduce latency with "+list(faster))
	}
	if len(slower) > 0 {
		parts = append(parts, "increase latency with "+list(slower))
	}
	return cmp.Or(strings.Join(parts, ", and "), "make no clear difference")
}
