package randomzones

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"maps"
	"math"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

var (
	familyFlag  = flag.String("family", "", "of the fleets: "+strings.Join(families, ", ")+" (default: all)")
	lengthFlag  = flag.Float64("length", 1, "multiplies the duration and the warm-up of fleets")
	againstFlag = flag.String("against", "", "the only rival of fleets, such as never, or alone for no sharing")
)

// shownFleet returns the fleet that the flags ask for.
func shownFleet() *fleet {
	f := drawFleet(*familyFlag, *showFlag).lengthened()
	if *incidentsFlag && troubleFleets[f.family] != "" {
		f = drawTrouble(f).disturbed
	}
	return cmp.Or(f.placements()[*againstFlag], f)
}

func (f *fleet) lengthened() *fleet {
	f.warmup *= *lengthFlag
	f.end *= *lengthFlag
	for i := range f.members {
		f.members[i].opens *= *lengthFlag
	}
	return f
}

// placed returns the fleet with some functions pinned to the hub. The calls of the others never leave their zone.
func (f *fleet) placed(isAtHub func(function int) bool) *fleet {
	c := f.clone()
	for i := range c.groups {
		c.groups[i].placement = onlyLocal
		if isAtHub(i) {
			c.groups[i].placement = onlyAtHub
		}
	}
	return c
}

func (f *fleet) unlinked() *fleet { return f.placed(func(int) bool { return false }) }

func (f *fleet) with(scheduler, learn string) *fleet {
	c := f.clone()
	c.scheduler, c.learn = scheduler, learn
	return c
}

// placements returns what an operator could do instead. Each has Rubato's rule inside its zones.
func (f *fleet) placements() map[string]*fleet {
	all := map[string]*fleet{"never": f.unlinked()}
	switch {
	case *againstFlag == "alone":
		all["alone"] = f.with("forward_by_proofs: false", "exchange: 0s")
	case f.family == smallSites:
		all["hub"] = f.placed(func(int) bool { return true })
		all["by-hand"] = f.byHand()
	case f.family == speeds:
		all["overflow"] = f.with("forward_for_speed: false", "")
		all["hub"] = f.placed(func(int) bool { return true })
	case f.isEdge():
		all["overflow"] = f.with("forward_for_speed: false", "")
		all["hub"] = f.placed(func(int) bool { return true })
		all["planned"] = f.planned()
	case f.family == siblings:
		all["no-homes"] = f.with("home_zones: false", "")
		fallthrough
	default:
		all["weighted"] = f.weighted()
	}
	maps.DeleteFunc(all, func(name string, _ *fleet) bool { return *againstFlag != "" && name != *againstFlag })
	return all
}

// weighted lets a load balancer divide the callers by capacity.
func (f *fleet) weighted() *fleet {
	c := f.unlinked()
	capacity := sum(f.members, f.capacity)
	for i := range c.members {
		m := &c.members[i]
		fair := f.rate * f.capacity(m) / capacity
		if f.family == regions { // only the first one has too many
			c.addedMs += 1000 * (fair - m.share) / f.rate * (m.rtt - f.members[0].rtt)
		}
		m.share = fair
	}
	return c
}

// planned pins functions as an operator would who knows all means: it moves one at a time while the estimate improves.
func (f *fleet) planned() *fleet {
	byEstimate := func(a, b *fleet) int { return cmp.Compare(a.estimate(), b.estimate()) }
	best := slices.MinFunc([]*fleet{f.unlinked(), f.placed(func(int) bool { return true })}, byEstimate)
	for {
		steps := []*fleet{best}
		for moved := range f.groups {
			steps = append(steps, f.placed(func(i int) bool { return (best.groups[i].placement == onlyAtHub) != (i == moved) }))
		}
		next := slices.MinFunc(steps, byEstimate)
		if next == best {
			return best
		}
		best = next
	}
}

// stretch is latency over service time in a queue with so many servers, by Sakasegawa's approximation.
func stretch(load, servers float64) float64 {
	const saturated = 0.95
	busy := min(load, saturated)
	return 1 + math.Pow(busy, math.Sqrt(2*servers+2)-1)/(servers*(1-busy)) + 1000*(load-busy)
}

// estimate returns the mean number of calls in progress in an edge fleet with a static placement.
func (f *fleet) estimate() (calls float64) {
	hub := len(f.members) - 1
	loads, running := make([]float64, hub+1), make([]float64, hub+1)
	for from, m := range f.members {
		var up, down float64
		for i := range f.groups {
			g, to := &f.groups[i], from
			rate := m.share * g.share
			if g.placement == onlyAtHub && from != hub {
				to = hub
				inputMB := g.objectMB * missShare(g.objects, g.objectZipf, g.objects, rate*f.end)
				up += rate * meanSize * (g.payloadMB + inputMB) * 8 / m.upMbps
				down += rate * g.responseMB * 8 / m.downMbps
				calls += rate * m.rtt * (1 + storeRounds(g.payloadMB) + storeRounds(g.responseMB))
			}
			loads[to] += rate * f.loadOf(g, &f.members[to])
			running[to] += rate * g.runIn(&f.members[to])
		}
		calls += up*stretch(up, 1) + down*stretch(down, 1)
	}
	for i, m := range f.members {
		calls += running[i] * stretch(loads[i], m.count*m.slots)
	}
	return calls
}

func storeRounds(bodyMB float64) float64 {
	if bodyMB*1e6 > api.InlineBytes {
		return 3
	}
	return 0
}

// judgeFleet compares this build with the other placements, or with the other build's own.
func judgeFleet(ctx context.Context, f *fleet, other build) (*verdict, error) {
	own, err := thisBuild(ctx, f, rubato, 1)
	v, outcomes := &verdict{}, map[string]outcome{}
	add := func(rival contender, theirs *fleet) {
		if err == nil {
			outcomes[rival.policy], err = other(ctx, theirs, rubato, 1)
		}
		v.each = append(v.each, duel{
			zone: &f.zone, ours: f, theirs: theirs, rival: rival, own: own, other: outcomes[rival.policy],
		})
	}
	all := f.placements()
	if comparesRules() {
		add(rubato, f)
		clear(all)
	}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		add(contender{policy: name}, all[name])
	}
	if len(all) > 1 && f.isEdge() { // each function goes where it was faster when all were there
		score := func(name string, function int) float64 {
			s := cmp.Or(outcomes[name].Classes[fmt.Sprintf("%c-0", 'a'+function)], outcomes[name].Classes["all"])
			return f.score(outcome{MeanMs: s.MeanMs, Lost: s.lost()})
		}
		add(contender{policy: "measured"}, f.placed(func(i int) bool { return score("hub", i) < score("never", i) }))
	}
	if len(v.each) == 0 {
		err = fmt.Errorf("%s fleets have no rival %q", f.family, *againstFlag)
	}
	if err != nil {
		return nil, err
	}
	return v, v.conclude(ctx, other)
}

// quickFleets has the seeds that run by default, by family.
var quickFleets = map[string]string{
	edge: "1-2", regions: "1-2", siblings: "1-2", quietEdge: "1-2", smallSites: "11", speeds: "1",
}

// selectFleets returns the fleets that the flags select. usual has the families that fit, with their default seeds.
func selectFleets(t *testing.T, usual map[string]string) (all []*fleet) {
	for _, family := range families {
		isSelected := *familyFlag == "" || *familyFlag == family
		if !isSelected || usual[family] == "" {
			continue
		}
		seeds, err := parseSeeds(cmp.Or(*zonesFlag, usual[family]))
		if err != nil {
			t.Fatal(err)
		}
		for _, seed := range seeds {
			all = append(all, drawFleet(family, seed).lengthened())
		}
	}
	if len(all) == 0 {
		t.Fatalf("family %q: want one of %v", *familyFlag, slices.Sorted(maps.Keys(usual)))
	}
	return all
}

// eachFamily calls judge with the selected fleets.
func eachFamily[T any](t *testing.T, usual map[string]string, judge func(*fleet) (*T, error)) []*T {
	all := judgeEach(t, selectFleets(t, usual), (*fleet).name, judge)
	if len(all) == 0 {
		t.Fatal("no fleet has run")
	}
	return all
}

// allowedFleetLosses is the share of confirmed losses that passes. The rivals know the true load, and need not learn.
const allowedFleetLosses = 0.4

func TestRandomFleets(t *testing.T) {
	other := baseBuild(t)
	verdicts := eachFamily(t, quickFleets, func(f *fleet) (*verdict, error) { return judgeFleet(t.Context(), f, other) })
	losses := report(os.Stdout, verdicts)
	if exceedsShare(len(losses), len(verdicts), allowedFleetLosses) {
		t.Errorf("%d losses in %d fleets", len(losses), len(verdicts))
	}
	var checked []strandedFleet
	for _, v := range verdicts {
		checked = append(checked, strandedFleet{v.best.ours, v.best.own.stranding})
	}
	reportStranded(t, os.Stdout, checked)
	if *familyFlag == quietEdge && *againstFlag == "alone" {
		reportQuietSites(t)
	}
	if comparesRules() && reportHarms(os.Stdout, verdicts) > 0 {
		t.Error("fix each harmed class, or state the trade")
	}
}

// reportQuietSites prints what sharing gains for the callers of new and rarely called sites, whom a fleet's mean hides.
func reportQuietSites(t *testing.T) {
	lnRatios := eachFamily(t, quickFleets, func(f *fleet) (*float64, error) {
		isQuiet := func(zone int) bool { return strings.HasPrefix(f.members[zone].zone, "quiet") }
		var scores [2]float64
		for i, side := range []*fleet{f, f.placements()["alone"]} {
			classes, _, err := serveZones(t.Context(), side, 1, isQuiet)
			if err != nil {
				return nil, err
			}
			all := classes["all/all"]
			scores[i] = f.score(outcome{MeanMs: all.MeanMs, Lost: all.lost()})
		}
		return new(math.Log(scores[0] / scores[1])), nil
	})
	mean := sum(lnRatios, func(r **float64) float64 { return **r }) / float64(len(lnRatios))
	fmt.Printf("the quiet sites' score is %.3f times that without sharing\n", math.Exp(mean))
}

func TestFleetsAreValidAndRepeat(t *testing.T) {
	for _, family := range []string{smallSites, speeds} {
		for seed := range uint64(len(sceneKinds)) {
			f := drawFleet(family, seed+1)
			if _, err := configOf(f, rubato, 1); err != nil || f.yaml(false) != drawFleet(family, seed+1).yaml(false) {
				t.Fatalf("%s: %v\n%s", f.name(), err, f.yaml(false))
			}
		}
	}
}
