//go:build ablation

package randomzones

import (
	"flag"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/internal/base/rule"
	"github.com/rubato-faas/rubato/internal/sim/ablation"
)

var withoutFlag = flag.String("without", "forwarding", "rules to turn off in turn; a+b turns off both")

// reference is a fleet's run with all rules.
type reference struct {
	*fleet
	outcome
	consulted []rule.Rule
}

// TestFleetsWithoutRules prints what each rule gains in the fleets that consult it.
func TestFleetsWithoutRules(t *testing.T) {
	variants, err := parseVariants(*withoutFlag)
	if err != nil {
		t.Fatal(err)
	}
	var references []reference
	for _, f := range selectFleets(t, quickFleets) { // one at a time, since the process has one set of switches
		r := reference{fleet: f}
		r.consulted = rule.Without(nil, func() { r.outcome, err = thisBuild(t.Context(), f, rubato, 1) })
		if err != nil {
			t.Fatalf("%s: %v", f.name(), err)
		}
		references = append(references, r)
	}
	fmt.Printf("%-24s fleets  score   best  worst  in seed %17s %17s %19s\n", "without / with",
		"failed calls", "stranded calls", "MB on links")
	for _, name := range variants {
		off, _ := ablation.Variant(name).Rules()
		affected := slices.DeleteFunc(slices.Clone(references), func(r reference) bool {
			return !slices.ContainsFunc(off, func(o rule.Rule) bool { return slices.Contains(r.consulted, o) })
		})
		var duels []*duel
		rule.Without(off, func() {
			duels = judgeEach(t, affected, reference.name, func(r reference) (*duel, error) {
				without, err := thisBuild(t.Context(), r.fleet, rubato, 1)
				return &duel{zone: &r.zone, own: without, other: r.outcome}, err
			})
		})
		fmt.Printf("%-24s %6d%s\n", name, len(duels), effectOf(duels))
	}
}

func parseVariants(list string) (variants []string, _ error) {
	for name := range strings.SplitSeq(list, ",") {
		if name == "forwarding" {
			for _, r := range rule.Forwarding() {
				variants = append(variants, string(r))
			}
			continue
		}
		if _, err := ablation.Variant(name).Rules(); err != nil {
			return nil, err
		}
		variants = append(variants, name)
	}
	return variants, nil
}

// effectOf returns the columns of a row. The own side of each duel lacks the rule.
func effectOf(duels []*duel) string {
	if len(duels) == 0 {
		return ""
	}
	best, worst := duels[0], duels[0]
	for _, d := range duels {
		if d.ratio() < best.ratio() {
			best = d
		}
		if d.ratio() > worst.ratio() {
			worst = d
		}
	}
	lnRatios := sum(duels, func(d **duel) float64 { return math.Log((*d).ratio()) })
	totals := func(format string, of func(outcome) float64) string {
		without := sum(duels, func(d **duel) float64 { return of((*d).own) })
		with := sum(duels, func(d **duel) float64 { return of((*d).other) })
		return fmt.Sprintf(format+" / "+format, without, with)
	}
	return fmt.Sprintf(" %6.3f %6.2f %6.2f %8d %17s %17s %19s", math.Exp(lnRatios/float64(len(duels))),
		best.ratio(), worst.ratio(), worst.zone.seed,
		totals("%.0f", func(o outcome) float64 { return o.failed }),
		totals("%.0f", func(o outcome) float64 { return float64(o.stranded) }),
		totals("%.1f", func(o outcome) float64 { return float64(o.linkBytes) / 1e6 }))
}
