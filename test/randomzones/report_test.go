package randomzones

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"

	"github.com/rubato-faas/rubato/internal/base/stats"
)

// Rubato loses a run if its score is over lossRatio times the other's. From severeRatio on, a loss is severe.
const lossRatio, severeRatio = 1.1, 1.5

// duel compares Rubato with one other contender in one zone.
type duel struct {
	zone  *zone
	rival contender
	// In a fleet, both sides have Rubato's policy, and the rival is another placement. Both are nil for a zone.
	ours, theirs *fleet
	own, other   outcome // on the first seed
	// confirmed is the ratio on further seeds, if Rubato loses there too; otherwise 0.
	confirmed float64
}

func (d duel) ratio() float64 { return d.ratioOf(d.own, d.other) }

func (d duel) ratioOf(own, other outcome) float64 {
	if d.theirs != nil {
		other.MeanMs += d.theirs.addedMs
	}
	return d.zone.score(own) / d.zone.score(other)
}

// rerun simulates both sides with another seed.
func (d *duel) rerun(ctx context.Context, own, other build, seed uint64) (ours, theirs outcome, _ error) {
	ownLoad, otherLoad, rival := workload(d.zone), workload(d.zone), d.rival
	if d.theirs != nil {
		ownLoad, otherLoad, rival = d.ours, d.theirs, rubato
	}
	ours, ownErr := own(ctx, ownLoad, rubato, seed)
	theirs, otherErr := other(ctx, otherLoad, rival, seed)
	if err := errors.Join(ownErr, otherErr); err != nil {
		return ours, theirs, fmt.Errorf("against %s, seed %d: %w", d.rival.name(), seed, err)
	}
	return ours, theirs, nil
}

// confirm repeats a loss on the seeds 2 and 3, since noise favors a rival that was chosen in hindsight. Rubato must
// lose on the first of them, and in the geometric mean of both.
func (d *duel) confirm(ctx context.Context, own, other build) error {
	ratio, product := d.ratio(), 1.0
	for runs := uint64(1); runs <= 2 && ratio > lossRatio; runs++ {
		ours, theirs, err := d.rerun(ctx, own, other, 1+runs)
		if err != nil {
			return err
		}
		product *= d.ratioOf(ours, theirs)
		ratio = math.Pow(product, 1/float64(runs))
	}
	if ratio > lossRatio {
		d.confirmed = ratio
	}
	return nil
}

// verdict has a zone's duel with each contender, and with the best of them.
type verdict struct {
	each []duel
	best duel
	// harms are those against another build's rule.
	harms []harm
}

// judge compares this build's rule with the contenders of a build.
func judge(ctx context.Context, z *zone, other build, contenders []contender) (*verdict, error) {
	own, err := thisBuild(ctx, z, rubato, 1)
	if err != nil {
		return nil, fmt.Errorf("rubato: %w", err)
	}
	v := &verdict{}
	for _, c := range contenders {
		theirs, err := other(ctx, z, c, 1)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", c.name(), err)
		}
		v.each = append(v.each, duel{zone: z, rival: c, own: own, other: theirs})
	}
	return v, v.conclude(ctx, other)
}

// conclude finds the best rival, and confirms a loss against it.
func (v *verdict) conclude(ctx context.Context, other build) (err error) {
	v.best = slices.MaxFunc(v.each, func(a, b duel) int { return cmp.Compare(a.ratio(), b.ratio()) })
	if v.best.rival == rubato {
		v.harms, err = v.best.findHarms(ctx, thisBuild, other)
	}
	return errors.Join(err, v.best.confirm(ctx, thisBuild, other))
}

// report prints a table and the confirmed losses, and returns those, the worst first.
func report(w io.Writer, verdicts []*verdict) (losses []duel) {
	rows := map[string][]duel{}
	for _, v := range verdicts {
		for _, d := range v.each {
			rows[d.rival.name()] = append(rows[d.rival.name()], d)
		}
		rows["the best"] = append(rows["the best"], v.best)
		for _, trait := range v.best.zone.traitNames() {
			rows["the best, with "+trait] = append(rows["the best, with "+trait], v.best)
		}
		if v.best.confirmed > 0 {
			losses = append(losses, v.best)
		}
	}
	fmt.Fprintf(w, "%-27s zones  score  ±95%%  <%.2f  >%g  >%g  worst  lost calls, own and theirs\n",
		"Rubato over", 1/lossRatio, lossRatio, severeRatio)
	for _, name := range slices.Sorted(maps.Keys(rows)) {
		writeRow(w, name, rows[name])
	}
	slices.SortFunc(losses, func(a, b duel) int { return cmp.Compare(b.confirmed, a.confirmed) })
	fmt.Fprintf(w, "%d of %d zones are confirmed losses\n", len(losses), len(verdicts))
	for _, d := range losses {
		fmt.Fprintf(w, "zone %d: %.2f times %s; %s\n", d.zone.seed, d.confirmed, d.rival.name(), d.zone)
	}
	return losses
}

func writeRow(w io.Writer, name string, duels []duel) {
	var logs []float64
	for _, d := range duels {
		logs = append(logs, math.Log(d.ratio()))
	}
	slices.Sort(logs)
	below := func(ratio float64) int {
		i, _ := slices.BinarySearch(logs, math.Log(ratio))
		return i
	}
	n := len(duels)
	mean, half := stats.MeanCI(logs)
	fmt.Fprintf(w, "%-27s %5d %6.3f %4.1f%% %6d %5d %5d %6.2f %6.2f%% %5.2f%%\n", name, n, math.Exp(mean), 100*half,
		below(1/lossRatio), n-below(lossRatio), n-below(severeRatio), math.Exp(logs[n-1]),
		sum(duels, func(d *duel) float64 { return 100 * d.own.Lost / float64(n) }),
		sum(duels, func(d *duel) float64 { return 100 * d.other.Lost / float64(n) }))
}
