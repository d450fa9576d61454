package randomzones

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sim"
)

var troubleKinds = []string{"fail", "stuck", "spike", "jobs", "fade", "loss"}

// trouble is an incident in one zone of a fleet, from the end of the warm-up on.
type trouble struct {
	kind            string
	zone            int
	disturbed, calm *fleet
	// harms has the classes of callers in other zones that are worse off than without the incident, and than without
	// links. Each is described by those three results.
	harms []string
	// stranding is that of the disturbed fleet on the first seed.
	stranding stranding
}

func drawTrouble(f *fleet) *trouble {
	d := dice{rand.New(rand.NewPCG(f.seed, 2))}
	tr := &trouble{kind: troubleKinds[f.seed%uint64(len(troubleKinds))], zone: d.IntN(len(f.members)), calm: f.clone()}
	if f.isEdge() { // the hub's functions and the sites' callers are what can reach other zones
		tr.zone = 0
		if slices.Contains([]string{"fail", "stuck", "loss"}, tr.kind) && d.chance(0.7) {
			tr.zone = len(f.members) - 1
		}
	}
	for i := range f.groups {
		g := &tr.calm.groups[i]
		g.attempts = 1
		for _, m := range f.members {
			g.hangUp = max(g.hangUp, 3, 4*(g.runIn(&m)+(g.start+g.load)/m.speed))
		}
	}
	c := tr.calm.clone()
	m, at, length := &c.members[tr.zone], ms(f.warmup), 0.8*(f.end-f.warmup)
	until := ms(f.warmup + length)
	multiply := func(target string, by float64) string {
		return fmt.Sprintf("{at: %[1]s, %[3]s, rate: %[4]g}, {at: %[2]s, %[3]s, rate: %[5]g}", at, until, target, by, 1/by)
	}
	switch tr.kind {
	case "fail", "stuck":
		c.more = fmt.Sprintf("incidents: [{kind: %s, at: %s, for: %s, zone: %s, function: a}]",
			tr.kind, at, ms(length), m.zone)
	case "spike":
		c.changes = multiply("zone: "+m.zone, math.Ceil(min(d.linear(2, 7)*f.capacity(m), 6*f.rate)/m.share))
	case "jobs": // another tenant's, which would fill the fleet twice
		const rare = 10_000
		run, slots := length/d.linear(2, 6), sum(f.members, func(m *member) float64 { return m.count * m.slots })
		c.moreFunctions = fmt.Sprintf("  - {name: jobs, tenant: batch, run: %s, timeout: 15m, memory_mb: 128,\n"+
			"     artifact: 1MB, calls: {per_s: %g, async: 1}}\n", ms(run), 2*slots/run*f.rate/m.share/rare)
		c.changes = multiply("function: jobs, zone: "+m.zone, rare)
	case "fade":
		m.linkChanges = fmt.Sprintf("{at: %s, mbps: %.2f, down_mbps: %.2[2]f}, {at: %s}", at, d.log(0.2, 2), until)
	case "loss":
		c.more = fmt.Sprintf("outages: [{at: %s, zone: %s, lost: true}]", at, m.zone)
	}
	tr.disturbed = c
	return tr
}

// serveZones simulates a fleet, and returns the results of the selected zones' callers by "zone/function". Those zones
// together are "all", and so are all functions.
func serveZones(
	ctx context.Context, f *fleet, seed uint64, selects func(zone int) bool,
) (map[string]served, stranding, error) {
	cfg, err := configOf(f, rubato, seed)
	if err != nil {
		return nil, stranding{}, err
	}
	w, err := sim.New(cfg)
	if err != nil {
		return nil, stranding{}, err
	}
	check := checkStranding(w, &cfg)
	stats := make([][]sim.Stats, len(f.members))
	for zone := range stats {
		stats[zone] = make([]sim.Stats, len(cfg.Functions))
		w.OnVisit(zone, func(v *sim.Visit, code api.Code) {
			check.add(zone, v, code)
			if v.Began < cfg.Warmup || !selects(zone) {
				return
			}
			s, tookMs := &stats[zone][v.Function], 1000*(w.ZoneNow(zone)-v.Began).Seconds()
			s.Calls++
			if code == api.CodeOK {
				s.Succeeded++
				s.TotalMs += tookMs
				s.Latency.Add(tookMs)
			}
		})
	}
	check.run(cfg.Streams[0].Until)
	check.drain(ctx, w.Now()+cfg.Functions[0].HangUp+cfg.Warmup)
	if v := w.Violation(); v != "" {
		return nil, stranding{}, errors.New("broken invariant: " + v)
	}
	classes := map[string]served{}
	for zone, m := range f.members {
		for fn := range f.groups {
			function := "/" + cfg.Functions[fn].Spec.Name
			for _, name := range []string{m.zone + function, "all" + function, "all/all"} {
				classes[name] = classes[name].plus(servedOf(&stats[zone][fn]))
			}
		}
	}
	return classes, check.stranding, ctx.Err()
}

// judge finds the harms on the first seed, and confirms them in the pooled calls of the next ones.
func (tr *trouble) judge(ctx context.Context) error {
	unlinked := tr.disturbed.unlinked()
	unlinked.moreFunctions = strings.Replace(unlinked.moreFunctions, "async: 1", "async: 1, local: true", 1)
	var suspects []string
	results := map[string]*[3]served{}
	isHarmless := func(name string) bool {
		r := results[name]
		return !r[0].isHarmedAgainst(r[1]) || !r[0].isHarmedAgainst(r[2])
	}
	for seed := uint64(1); seed <= lastHarmSeed; seed++ {
		for side, f := range []*fleet{tr.disturbed, tr.calm, unlinked} {
			classes, stranded, err := serveZones(ctx, f, seed, func(zone int) bool { return zone != tr.zone })
			if err != nil {
				return err
			}
			if seed == 1 && f == tr.disturbed {
				tr.stranding = stranded
			}
			for name, s := range classes {
				results[name] = cmp.Or(results[name], &[3]served{})
				results[name][side] = results[name][side].plus(s)
			}
		}
		if seed == 1 {
			suspects = slices.DeleteFunc(slices.Sorted(maps.Keys(results)), isHarmless)
			clear(results)
		}
		if len(suspects) == 0 {
			return nil
		}
	}
	for _, name := range slices.DeleteFunc(suspects, isHarmless) {
		r := results[name]
		tr.harms = append(tr.harms, fmt.Sprintf("%s: %v\n    no incident: %v\n    no links: %v", name, r[0], r[1], r[2]))
	}
	return nil
}

// allowedSpreading is the share of fleets with a harmed class that passes.
const allowedSpreading = 0.15

// troubleFleets is a regression test with a spike, long jobs and a failure. Some other seeds do spread.
var troubleFleets = map[string]string{edge: "9,12,14", regions: "9,12,14", siblings: "9,12,14", quietEdge: "9,12,14"}

func TestIncidentsStayInTheirZone(t *testing.T) {
	all := eachFamily(t, troubleFleets, func(f *fleet) (*trouble, error) {
		tr := drawTrouble(f)
		return tr, tr.judge(t.Context())
	})
	spread, byKind := 0, map[string]int{}
	var checked []strandedFleet
	for _, tr := range all {
		checked = append(checked, strandedFleet{tr.calm, tr.stranding})
		if f := tr.calm; len(tr.harms) > 0 {
			spread++
			byKind[tr.kind]++
			fmt.Printf("%s %d, %s in %s, harms %d classes; %s\n  %s\n", f.family, f.seed, tr.kind, f.members[tr.zone].zone,
				len(tr.harms), &f.zone, tr.harms[0])
		}
	}
	fmt.Printf("in %d of %d fleets, the incident harms no class in another zone; the others by kind: %v\n",
		len(all)-spread, len(all), byKind)
	if exceedsShare(spread, len(all), allowedSpreading) {
		t.Error("too many incidents spread")
	}
	reportStranded(t, os.Stdout, checked)
}
