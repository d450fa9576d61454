package zonesched

import (
	"fmt"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/zonesched/internal/link"
)

// siblingPair is a zone and the home of f. The home ticks lag after the zone.
type siblingPair struct {
	from, home    *bed
	lag, rtt      time.Duration
	lost          bool // the home neither sends nor receives
	callsPerTick  int  // that use up the home's grant
	grants, pings int
}

const pairStep = 10 * time.Millisecond

func newSiblingPair(t *testing.T, class string, lag time.Duration) *siblingPair {
	settings := func(c *Config) { c.HomeZones, c.Records = true, 16 }
	p := &siblingPair{from: newBed(t, settings), home: newBed(t, settings), lag: lag, callsPerTick: 1}
	p.home.step(&Event{Kind: EvShares, Shares: []api.Share{{Class: class, From: "y", To: "z", Permille: 1}}})
	p.run(2 * time.Second)
	p.grants, p.pings = 0, 0
	return p
}

func (p *siblingPair) run(d time.Duration) {
	for range d / pairStep {
		p.from.after(pairStep)
		p.home.after(pairStep)
		phase := p.from.now.Sub(t0) % TickInterval
		if phase == p.lag && !p.lost {
			p.tickHome()
		}
		if phase == 0 {
			p.tickSender()
		}
	}
}

func (p *siblingPair) tickHome() {
	p.home.node("a", 8, 1)
	if a := find(p.home.step(&Event{Kind: EvTick}), ActGrant, ""); a != nil {
		p.grants++
		a.Grant.From, a.Grant.To = homeOfF, "z"
		p.from.step(&Event{Kind: EvGrant, Grant: a.Grant})
	}
	for range p.callsPerTick {
		p.home.z.grantor.useGrant(p.home.now, "y", p.home.z.grantor.seq, p.home.z.Epoch())
	}
}

func (p *siblingPair) tickSender() {
	p.from.node("a", 8, 1)
	if g := p.from.z.peers.grants[homeOfF]; g != nil {
		g.link.TakesMs(p.from.now, link.Traffic{}) // the link is in use
	}
	if a := find(p.from.step(&Event{Kind: EvTick}), ActPing, ""); a != nil && !p.lost {
		p.pings++
		p.from.z.receipt(p.from.now.Add(p.rtt), &wire.Receipt{From: homeOfF, ID: a.ID}, nil)
	}
}

func TestOnlySiblingsWithoutNewsAreQuiet(t *testing.T) {
	for name, c := range map[string]struct {
		class         string
		change        func(*siblingPair)
		grants, pings int // in 20 s
	}{
		"few calls":  {api.SiblingsClass, func(*siblingPair) {}, 40, 1},
		"no sibling": {api.AllClasses, func(*siblingPair) {}, 80, 20},
		"many calls": {api.SiblingsClass, func(p *siblingPair) { p.callsPerTick = 10 }, 80, 1},
		"slow link":  {api.SiblingsClass, func(p *siblingPair) { p.rtt = 50 * time.Millisecond }, 40, 20},
		"busy home": {api.SiblingsClass, func(p *siblingPair) {
			p.home.limit(noLimit, func(f *api.Function) { f.Timeout = api.MaxTimeout })
			for i := range 6 {
				p.home.invoke(fmt.Sprint(i), "f")
			}
		}, 80, 1},
	} {
		p := newSiblingPair(t, c.class, 0)
		c.change(p)
		p.run(20 * time.Second)
		p.grants, p.pings = 0, 0
		p.run(20 * time.Second)
		if p.grants != c.grants || p.pings != c.pings {
			t.Errorf("%s: %d grants and %d pings, want %d and %d", name, p.grants, p.pings, c.grants, c.pings)
		}
		var d api.Digest // "rubato zones -o json" prints it
		p.from.view().DescribeLinks(p.from.now, &d)
		if len(d.Links) != 1 || d.Links[0].Zone != homeOfF || d.Links[0].RTTMs <= 0 {
			t.Errorf("%s: the digest has the links %+v", name, d.Links)
		}
	}
}

// Calls avoid a silent zone once its grant has expired or a receipt is overdue. The baseline is a zone that is no
// sibling, and so gets all grants and pings.
func TestALostHomeIsNoticedAsFastAsAnyZone(t *testing.T) {
	noticedAfter := func(class string) (mean, worst time.Duration) {
		var sum, trials time.Duration
		for lag := time.Duration(0); lag < TickInterval; lag += 6 * pairStep {
			for at := time.Duration(0); at < time.Second; at += 5 * pairStep {
				p := newSiblingPair(t, class, lag)
				p.run(at)
				p.lost = true
				g, lostAt := p.from.z.peers.grants[homeOfF], p.from.now
				for g.grantedAt(p.from.now) && g.link.TakesMs(p.from.now, link.Traffic{}) < maxTripShare*assumedStartCPUMs {
					p.run(pairStep)
				}
				sum += p.from.now.Sub(lostAt)
				worst = max(worst, p.from.now.Sub(lostAt))
				trials++
			}
		}
		return sum / trials, worst
	}
	mean, worst := noticedAfter(api.SiblingsClass)
	baseMean, baseWorst := noticedAfter(api.AllClasses)
	t.Logf("a sibling: mean %v, worst %v; another zone: %v, %v", mean, worst, baseMean, baseWorst)
	if mean == 0 || mean > baseMean || worst > baseWorst {
		t.Error("the sibling's loss is noticed later")
	}
}
