package randomzones

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/internal/sim"
)

// applications are the kinds of functions at small sites.
var applications = []group{
	{memoryMB: 256, held: 0.35, start: 1.6, concurrency: 1, artifactMB: 40},   // pandas
	{memoryMB: 256, held: 0.22, start: 0.8, concurrency: 50, artifactMB: 15},  // Django
	{memoryMB: 512, held: 0.13, start: 1.25, concurrency: 50, artifactMB: 30}, // Next.js
	{memoryMB: 512, held: 0.12, start: 2, concurrency: 50, artifactMB: 30},    // Java
	{memoryMB: 128, held: 0.04, start: 0.03, concurrency: 50, artifactMB: 8},  // Go
}

// ownRanks is how many of the most popular functions a site may choose itself. Each takes two of a scenario's changes.
const ownRanks = 32

// shops describes equal small sites with many rarely called functions, and a large hub without callers.
type shops struct {
	memoryMB, speed, rtt, mbps float64
	// shares has each function's part of a site's calls, by site.
	shares [][]float64
	// deploys are the functions that get a new version, one in each interval from the first minute on.
	deploys        []int
	deployInterval float64
}

func (f *fleet) drawShops(d dice) {
	s := &shops{
		memoryMB: d.oneOf(1024, 2048, 4096), speed: d.oneOf(1, 1, 0.5, 0.25), rtt: d.log(0.01, 0.12), mbps: d.log(5, 100),
		deployInterval: d.oneOf(0, 120, 600),
	}
	f.shops = s
	f.has["own-popular"] = f.seed%2 == 0
	f.has["large-responses"] = d.chance(0.5)
	f.has["deploys"] = s.deployInterval > 0
	f.has["slow-sites"] = s.speed < 1
	sites := d.oneOf(3, 6, 12)
	f.nodes = sites + 2
	f.functions = d.oneOf(20, 40, 80, 160)
	f.rate = sites * d.log(0.05, 1)
	f.end = math.Round(min(max(2500/f.rate, 900), 7200))
	f.warmup = math.Floor(0.4 * f.end)
	f.drawApplications(d)
	f.load = f.rate / sites * sum(f.groups, func(g *group) float64 { return g.share * g.run }) / s.speed / 4
	for range int(sites) {
		s.shares = append(s.shares, f.drawPopularity(d))
	}
	for at := 60.0; f.has["deploys"] && at < f.end; at += s.deployInterval {
		s.deploys = append(s.deploys, d.IntN(len(f.groups)))
	}
}

// drawApplications draws functions in order of popularity, which follows Zipf's law.
func (f *fleet) drawApplications(d dice) {
	run, total := d.log(0.01, 0.2), 0.0
	for rank := 1.0; rank <= f.functions; rank++ {
		total += 1 / rank
	}
	for rank := 1.0; rank <= f.functions; rank++ {
		g := applications[d.IntN(len(applications))]
		g.run = run * math.Exp(0.7*d.NormFloat64())
		g.share = 1 / rank / total
		if f.has["large-responses"] && d.chance(0.15) {
			g.responseMB = d.log(0.1, 3)
		}
		f.groups = append(f.groups, g)
	}
}

// drawPopularity returns each function's part of a site's calls.
func (f *fleet) drawPopularity(d dice) (shares []float64) {
	for _, g := range f.groups {
		shares = append(shares, g.share)
	}
	if !f.has["own-popular"] {
		return shares
	}
	for rank := range min(ownRanks, len(shares)) {
		other := rank + d.IntN(len(shares)-rank)
		shares[rank], shares[other] = shares[other], shares[rank]
	}
	return shares
}

// byHand returns the placement of an operator who knows all means. A pin holds for all sites, so the functions that
// save most in all of them together stay, while they fit into 60 % of a site's memory.
func (f *fleet) byHand() *fleet {
	const keepAlive = 3600
	s := f.shops
	saved, order := make([]float64, len(f.groups)), make([]int, len(f.groups))
	for i, g := range f.groups {
		order[i] = i
		atHub := g.run + s.rtt*(1+storeRounds(g.responseMB)) + 8*g.responseMB/s.mbps
		for _, shares := range s.shares {
			rate := shares[i] * f.rate / float64(len(s.shares))
			atSite := (g.run + g.start*math.Exp(-rate*keepAlive)) / s.speed
			saved[i] += rate * (atHub - atSite)
		}
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(saved[b], saved[a]) })
	stays, freeMB := make([]bool, len(f.groups)), 0.6*s.memoryMB
	for _, i := range order {
		if heldMB := f.groups[i].memoryMB * f.groups[i].held; saved[i] > 0 && heldMB < freeMB {
			stays[i] = true
			freeMB -= heldMB
		}
	}
	return f.placed(func(i int) bool { return !stays[i] })
}

// pins returns the keys of a function's placement: those of the function, and those of its calls.
func (g *group) pins() (function, calls string) {
	switch g.placement {
	case onlyAtHub:
		return "sites: [hub], ", ""
	case onlyLocal:
		return "", "local: true, "
	default:
		return "", ""
	}
}

func (f *fleet) shopsYAML() string {
	s, w := f.shops, &strings.Builder{}
	f.writeHeader(w)
	fmt.Fprintf(w, "scheduler: {node_timeout: 7s, %s}\n", f.scheduler)
	fmt.Fprintf(w, "learn: {every: 5, eager: 300, publish: 10s, trees: 2, window: 256, %s}\n",
		cmp.Or(f.learn, "exchange: 60s"))
	fmt.Fprintf(w, "network: {heartbeat: 2s, links: [{from: shop, to: hub, rtt: %s, mbps: %.0f}]}\n", ms(s.rtt), s.mbps)
	fmt.Fprint(w, "runtimes: {process: {prepare: 0s, start: 1s, spread: 0.2}}\nfunctions:\n")
	for i, g := range f.groups {
		pin, callsPin := g.pins()
		fmt.Fprintf(w, "  - {name: f%d, memory_mb: %g, artifact: %gMB, uses: {held: %g, peak: %.2f}, concurrency: %g,\n",
			i, g.memoryMB, g.artifactMB, g.held, 1.15*g.held, g.concurrency)
		fmt.Fprintf(w, "     start: %s, run: %.1fms, spread: 0.3, response: %.3fMB, %scalls: {%sper_s: %.5f}}\n",
			ms(g.start), 1000*g.run, g.responseMB, pin, callsPin, f.rate*g.share)
	}
	fmt.Fprintf(w, `zones:
  - {name: shop, site: true, count: %d,
     nodes: [{count: 1, class: small, slots: 4, cores: 4, memory_mb: %g, by_use: true, speed: {cpu: %g}}]}
  - {name: hub, share: 0, nodes: [{count: 2, class: large, slots: 16, cores: 16, memory_mb: 32768, by_use: true}]}
incidents:
`, len(s.shares), s.memoryMB, s.speed)
	for i, function := range s.deploys {
		fmt.Fprintf(w, "  - {kind: deploy, at: %gs, function: f%d}\n", 60+float64(i)*s.deployInterval, function)
	}
	fmt.Fprint(w, "changes:\n")
	for site, shares := range s.shares {
		for i, g := range f.groups {
			if shares[i] != g.share {
				fmt.Fprintf(w, "  - {at: 0s, zone: shop-%d, function: f%d, rate: %.4g}\n", site, i, shares[i]/g.share)
			}
		}
	}
	return w.String()
}

func TestPlacementByHandKeepsWhatSavesMostAtAllSites(t *testing.T) {
	usual := group{memoryMB: 500, held: 1, run: 0.01, start: 1}
	large := usual
	large.responseMB = 1
	for name, c := range map[string]struct {
		last   group
		shares [][]float64
		stays  int
	}{
		"most calls":     {usual, [][]float64{{0.5, 0.4, 0.1}, {0.1, 0.4, 0.5}}, 1},
		"large response": {large, [][]float64{{0.5, 0.4, 0.1}, {0.5, 0.4, 0.1}}, 2},
	} {
		f := &fleet{groups: []group{usual, usual, c.last}, rate: 1}
		f.shops = &shops{memoryMB: 1024, speed: 1, rtt: 0.05, mbps: 10, shares: c.shares}
		for i, g := range f.byHand().groups {
			if (g.placement == onlyLocal) != (i == c.stays) {
				t.Errorf("%s: function %d has the placement %d; only %d should stay", name, i, g.placement, c.stays)
			}
		}
	}
}

func TestSitesCallTheirOwnPopularFunctions(t *testing.T) {
	f := drawFleet(smallSites, 12)
	cfg, err := configOf(f.unlinked(), rubato, 1)
	if err != nil {
		t.Fatal(err)
	}
	cfg.Learn.Every = 0
	w, err := sim.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	calls := make([][]int, len(f.shops.shares))
	for site := range calls {
		calls[site] = make([]int, len(f.groups))
		w.OnCall(site, func(g *sim.Generated) { calls[site][g.Function]++ })
	}
	w.Run(cfg.Warmup)
	favorites := map[int]bool{}
	for _, byFunction := range calls {
		favorites[slices.Index(byFunction, slices.Max(byFunction))] = true
	}
	if len(favorites) < len(calls)/2 {
		t.Errorf("%d sites call these functions most: %v", len(calls), favorites)
	}
}
