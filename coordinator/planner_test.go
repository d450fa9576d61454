package coordinator

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/testkit/storytest"
)

var t0 = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func newPlanner(t interface{ Fatal(...any) }) *Planner {
	cfg := DefaultConfig()
	cfg.MergeInterval = 2 * time.Second
	p, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// player turns the lines of a story into events.
type player struct {
	t    *testing.T
	p    *Planner
	now  time.Time
	seq  uint64
	last []api.Share
	out  strings.Builder
}

func (pl *player) step(ev *Event) {
	fmt.Fprintf(&pl.out, "  %v\n", ev)
	for _, a := range pl.p.Step(pl.now, ev, nil) {
		fmt.Fprintf(&pl.out, "    -> %v\n", a)
		if a.Kind == ProposeShares {
			pl.last = a.Shares
		}
	}
}

func (pl *player) line(line string) {
	w := strings.Fields(line)
	var n [3]int
	for i := 2; i < len(w) && i < 5; i++ {
		fmt.Sscan(w[i], &n[i-2]) //nolint:errcheck // words that are no numbers stay 0
	}
	switch w[0] {
	case "#":
	case "at":
		d, err := time.ParseDuration(w[1])
		if err != nil {
			pl.t.Fatal(err)
		}
		pl.now = t0.Add(d)
	case "zones":
		pl.step(&Event{Kind: ZonesChanged, Zones: w[1:]})
	case "lead", "follow":
		pl.step(&Event{Kind: LeaderChanged, Leading: w[0] == "lead"})
	case "tick":
		pl.step(&Event{Kind: Tick})
	case "committed":
		pl.step(&Event{Kind: SharesChanged, Shares: pl.last})
	case "digest":
		pl.seq++
		pl.step(&Event{
			Kind: DigestArrived, Digest: api.Digest{Zone: w[1], Seq: pl.seq, Slots: n[0], Busy: n[1], Queued: n[2]},
		})
	case "offer":
		pl.step(&Event{Kind: ModelOffered, Update: ModelUpdate{Zone: w[1], Seq: uint64(n[0]), Trees: []string{"d1", "d2"}}})
	case "done":
		var id uint64
		fmt.Sscan(w[1], &id) //nolint:errcheck // see above
		pl.step(&Event{Kind: MergeDone, MergeID: id, OK: w[2] == "ok"})
	default:
		pl.t.Fatalf("unknown line %q", line)
	}
}

// TestStories plays testdata/*.txtar: the transcript of events and actions.
func TestStories(t *testing.T) {
	storytest.Play(t, func(t *testing.T, lines []string) string {
		pl := &player{t: t, p: newPlanner(t), now: t0}
		for _, line := range lines {
			if strings.HasPrefix(line, "at ") || strings.HasPrefix(line, "#") {
				fmt.Fprintln(&pl.out, line)
			}
			pl.line(line)
		}
		return pl.out.String()
	})
}

// TestPlanProperties: whatever comes, a planner that does not lead asks for nothing; proposed shares never point to
// the sender, are at most 1000 permille per sender, name fresh zones only, and fit into the receiver's room; merges
// never overlap and stay within their bounds.
func TestPlanProperties(t *testing.T) {
	names := []string{"a", "b", "c", "d", "e", "f"}
	rapid.Check(t, func(t *rapid.T) {
		p := newPlanner(t)
		now, seq, leading, merging := t0, uint64(0), false, uint64(0)
		heard := map[string]time.Time{}
		last := map[string]api.Digest{}
		p.Step(now, &Event{Kind: ZonesChanged, Zones: names}, nil)
		for range rapid.IntRange(1, 150).Draw(t, "steps") {
			now = now.Add(time.Duration(rapid.IntRange(0, 3000).Draw(t, "ms")) * time.Millisecond)
			ev := &Event{Kind: EventKind(rapid.IntRange(1, 7).Draw(t, "kind"))}
			seq++
			switch ev.Kind {
			case LeaderChanged:
				ev.Leading = rapid.IntRange(0, 4).Draw(t, "lead") > 0
				leading, merging = ev.Leading, 0
			case ZonesChanged:
				ev.Zones = names
			case SharesChanged:
				ev.Shares = p.shares
			case DigestArrived:
				z := rapid.SampledFrom(names).Draw(t, "zone")
				count := rapid.OneOf(rapid.IntRange(0, 20), rapid.Just(1<<30))
				ev.Digest = api.Digest{
					Zone: z, Seq: seq, Slots: count.Draw(t, "slots"), Busy: count.Draw(t, "busy"), Queued: count.Draw(t, "queued"),
				}
				for range rapid.IntRange(0, 2).Draw(t, "kinds") {
					k := api.NodeKind{MemoryMB: rapid.IntRange(1, 3).Draw(t, "memory")}
					k.Labels.Accelerator = rapid.SampledFrom([]string{"", "gpu", "gpu-a", "tpu"}).Draw(t, "accelerator")
					ev.Digest.Kinds = append(ev.Digest.Kinds, k)
				}
				ev.Digest.Pins = rapid.SliceOfN(rapid.SampledFrom(names), 0, 2).Draw(t, "pins")
				ev.Digest.Probing = rapid.Bool().Draw(t, "probing")
				for _, to := range rapid.SliceOfN(rapid.SampledFrom(names), 0, 4).Draw(t, "speeds") {
					gain := rapid.IntRange(0, api.MaxPermille).Draw(t, "gain")
					ev.Digest.Speeds = append(ev.Digest.Speeds, api.ZoneSpeed{Zone: to, GainPermille: gain})
				}
				heard[z], last[z] = now, ev.Digest
			case ModelOffered:
				ev.Update = ModelUpdate{
					Zone: rapid.SampledFrom(names).Draw(t, "zone"), Seq: rapid.Uint64Range(1, 300).Draw(t, "seq"),
					Trees: []string{"d"},
				}
			case MergeDone:
				ev.MergeID, ev.OK = p.merge.id, rapid.Bool().Draw(t, "ok")
				merging = 0
			}
			started := p.merge.until
			actions := p.Step(now, ev, nil)
			if !leading && len(actions) > 0 {
				t.Fatalf("does not lead and asks for %v", actions)
			}
			for _, a := range actions {
				switch a.Kind {
				case ProposeShares:
					checkShares(t, now, a.Shares, heard, last)
				case Merge:
					if merging != 0 && now.Before(started) {
						t.Fatalf("merge %d began while %d runs", a.MergeID, merging)
					}
					merging = a.MergeID
					if len(a.Updates) == 0 || len(a.Updates) > MaxPending*len(names) {
						t.Fatalf("merge of %d updates", len(a.Updates))
					}
				case Wake:
					if a.After < 0 {
						t.Fatalf("wake in the past: %v", a)
					}
				}
			}
			for _, z := range p.zones {
				if len(z.pending) > MaxPending {
					t.Fatalf("%d updates of %s wait", len(z.pending), z.name)
				}
			}
		}
	})
}

func checkShares(t *rapid.T, now time.Time, rows []api.Share, heard map[string]time.Time, last map[string]api.Digest) {
	sum, inflow := map[string]int{}, map[string]float64{}
	var fresh []*zone
	for name, d := range last {
		if now.Sub(heard[name]) <= DefaultConfig().StaleAfter {
			fresh = append(fresh, &zone{name: name, digest: d})
		}
	}
	// Whatever nodes a zone has, calls of every other zone have a way to some that do as well.
	for _, z := range fresh {
		if z.digest.Slots > 0 && len(z.digest.Kinds) == 0 {
			continue // an older one, which does not say what it has
		}
		for _, other := range fresh {
			for i := range other.digest.Kinds {
				k := &other.digest.Kinds[i]
				if !z.has(k) && !slices.ContainsFunc(rows, func(s api.Share) bool {
					return s.From == z.name && s.Class == api.AllClasses &&
						slices.ContainsFunc(fresh, func(to *zone) bool { return to.name == s.To && to.has(k) })
				}) {
					t.Fatalf("calls of %s that need nodes like %+v have nowhere to go: %v", z.name, *k, rows)
				}
			}
		}
	}
	// However full all are, every zone may send to another one that has slots.
	for _, z := range fresh {
		if slices.ContainsFunc(fresh, func(o *zone) bool { return o != z && o.digest.Slots > 0 }) &&
			!slices.ContainsFunc(rows, func(s api.Share) bool { return s.From == z.name }) {
			t.Fatalf("%s may send to nobody: %v", z.name, rows)
		}
	}
	most := limit(fresh)
	for i, s := range rows {
		if s.From == s.To || s.Permille < 1 {
			t.Fatalf("share %v", s)
		}
		if i > 0 && rows[i-1].Compare(s) >= 0 {
			t.Fatalf("rows out of order at %v", s)
		}
		if sum[s.Class+s.From] += s.Permille; sum[s.Class+s.From] > api.MaxPermille {
			t.Fatalf("%d permille from %s", sum[s.Class+s.From], s.From)
		}
		for _, z := range []string{s.From, s.To} {
			if now.Sub(heard[z]) > DefaultConfig().StaleAfter {
				t.Fatalf("share %v names %s, which is stale", s, z)
			}
		}
		from := last[s.From]
		forSpeed := slices.ContainsFunc(from.Speeds, func(o api.ZoneSpeed) bool { return o.Zone == s.To })
		if s.Permille > standingShare && (!forSpeed || s.Permille > fasterShare) { // which are not planned for
			inflow[s.To] += float64(min(load(&from), int64(from.Slots))) * float64(s.Permille) / 1000
		}
	}
	for z, in := range inflow {
		to := last[z]
		if have := float64(headroom(&to, most)) / pressureDen; in > have*(1+1e-9) {
			t.Fatalf("%s has room for %v and gets %v", z, have, in)
		}
	}
}

// Work moves between zones that are both above the least limit, and a zone that is far behind may send as much as
// one that is a little behind.
func TestSharesFollowTheCommonLoad(t *testing.T) {
	for name, c := range map[string]struct{ busy, queued, other, want int }{
		"calm": {10, 0, 50, standingShare}, "full": {20, 3, 60, 300}, "far behind": {20, 5000, 60, 800},
	} {
		table := plan([]*zone{
			{name: "a", digest: api.Digest{Slots: 20, Busy: c.busy, Queued: c.queued}},
			{name: "b", digest: api.Digest{Slots: 80, Busy: c.other}},
		})
		if len(table) == 0 || table[0].From != "a" || table[0].To != "b" || table[0].Permille != c.want {
			t.Errorf("%s: %v, want %d from a to b", name, table, c.want)
		}
	}
}

// Standing shares are divided among the zones of the best tier, by their size. So edge zones keep their way to a data
// centre, however many they are.
func TestStandingSharesAreDivided(t *testing.T) {
	zones := []*zone{
		{name: "a", digest: api.Digest{Tier: api.TierCore, Slots: 40}},
		{name: "b", digest: api.Digest{Tier: api.TierCore, Slots: 20}},
	}
	for i := range 28 {
		zones = append(zones, &zone{name: fmt.Sprintf("e%02d", i), digest: api.Digest{Tier: api.TierEdge, Slots: 16}})
	}
	got := map[string]int{}
	for _, s := range plan(zones) {
		got[s.To]++
	}
	if len(got) != 2 || got["a"] != 20 || got["b"] != 10 {
		t.Errorf("shares by receiver: %v, want 20 to a and 10 to b", got)
	}
}

// Edge sites have no link to each other. So they share work with the hub, although other sites have more room. The hub
// sends each site the calls for its inputs, at least.
func TestSitesShareWithTheHub(t *testing.T) {
	gpu := []api.NodeKind{{MemoryMB: 9000}}
	for _, busy := range []int{0, 100} {
		table := plan([]*zone{
			{name: "farm", digest: api.Digest{Site: "farm", Slots: 500, Kinds: gpu}},
			{name: "hub", digest: api.Digest{Slots: 10, Kinds: []api.NodeKind{{MemoryMB: 1}}}},
			{name: "shop", digest: api.Digest{Site: "shop", Slots: 100, Busy: busy, Kinds: []api.NodeKind{{MemoryMB: 1}}}},
			{name: "till", digest: api.Digest{Site: "shop", Slots: 1, Kinds: []api.NodeKind{{MemoryMB: 1}}}},
		})
		to := map[string][]string{}
		for _, s := range table {
			to[s.From] = append(to[s.From], strings.TrimPrefix(s.Class+" ", "* ")+s.To)
		}
		want := map[string][]string{
			"farm": {"hub"}, "hub": {"farm", "inputs shop"}, "shop": {"hub", "till"}, "till": {"hub", "shop"},
		}
		if fmt.Sprint(to) != fmt.Sprint(want) {
			t.Errorf("with %d busy slots: %v, want %v", busy, to, want)
		}
	}
}

// stepAndCommit commits the tables that the planner proposes for an event, and returns them.
func stepAndCommit(p *Planner, now time.Time, ev *Event) (tables [][]api.Share) {
	for _, a := range p.Step(now, ev, nil) {
		if a.Kind == ProposeShares {
			tables = append(tables, a.Shares)
			p.Step(now, &Event{Kind: SharesChanged, Shares: a.Shares}, nil)
		}
	}
	return tables
}

// The first node with a GPU anywhere opens a way to it, though next to no work is planned to go there, and only once.
func TestSharesTowardsNodesThatOthersLack(t *testing.T) {
	p := newPlanner(t)
	names := []string{"core", "edge", "gpu"}
	p.Step(t0, &Event{Kind: ZonesChanged, Zones: names}, nil)
	now, rounds := t0, [][]api.Share{}
	step := func(ev *Event) { rounds = append(rounds, stepAndCommit(p, now, ev)...) }
	step(&Event{Kind: LeaderChanged, Leading: true})
	for round := range 4 {
		now = now.Add(time.Second)
		for i, slots := range []int{100, 20, 4} {
			d := api.Digest{Zone: names[i], Seq: uint64(round + 1), Slots: slots, Kinds: []api.NodeKind{{MemoryMB: 1000}}}
			if i == 2 && round > 1 {
				d.Kinds = append(d.Kinds, api.NodeKind{Labels: api.Labels{Accelerator: "gpu-a100"}, MemoryMB: 500})
			}
			step(&Event{Kind: DigestArrived, Digest: d})
		}
		now = now.Add(time.Second)
		step(&Event{Kind: Tick})
	}
	if got, want := fmt.Sprint(rounds), "[[*:core->edge=10 *:edge->core=10 *:gpu->core=10] [*:core->edge=10 *:core->gpu=10 *:edge->core=10 *:edge->gpu=10 *:gpu->core=10]]"; got != want {
		t.Errorf("tables %s, want %s", got, want)
	}
}

func TestStatusAndWhatIsDropped(t *testing.T) {
	p := newPlanner(t)
	p.Step(t0, &Event{Kind: ZonesChanged, Zones: []string{"b", "a", "a"}}, nil)
	for _, d := range []api.Digest{
		{Zone: "a", Seq: 2, Slots: 4}, {Zone: "a", Seq: 1, Slots: 9}, {Zone: "x", Seq: 1}, {Zone: "a", Seq: 3, Slots: -1},
	} {
		p.Step(t0, &Event{Kind: DigestArrived, Digest: d}, nil)
	}
	p.Step(t0, &Event{Kind: ModelOffered, Update: ModelUpdate{Zone: "b", Seq: 1, Trees: []string{"d"}}}, nil)
	p.Step(t0, &Event{Kind: ModelOffered, Update: ModelUpdate{Zone: "b", Seq: 2}}, nil)
	s := p.Status(t0.Add(6 * time.Second))
	if len(s) != 2 || s[0].Name != "a" || s[0].Digest.Slots != 4 || !s[0].Stale || s[0].Age != 6*time.Second ||
		s[1].HasDigest || s[1].Pending != 1 {
		t.Fatalf("status %+v", s)
	}
	if p.Dropped() != 3 {
		t.Fatalf("dropped %d, want 3", p.Dropped())
	}
	// A new leader of the zone begins its sequence again, under a higher epoch.
	p.Step(t0, &Event{
		Kind: DigestArrived, Digest: api.Digest{Zone: "a", Epoch: api.Epoch{Revision: 1}, Seq: 1, Slots: 5},
	}, nil)
	if s := p.Status(t0); s[0].Digest.Slots != 5 || s[0].Stale {
		t.Fatalf("status %+v", s[0])
	}
}

// A zone that was taken down leaves the catalog by itself; while no zone reports, the silence is the
// coordinator's own.
func TestSilentZonesAreForgotten(t *testing.T) {
	p := newPlanner(t)
	p.Step(t0, &Event{Kind: ZonesChanged, Zones: []string{"gone", "lives", "never"}}, nil)
	p.Step(t0, &Event{Kind: LeaderChanged, Leading: true}, nil)
	p.Step(t0.Add(time.Hour), &Event{Kind: DigestArrived, Digest: api.Digest{Zone: "gone", Seq: 1}}, nil)
	forgotten := func(after time.Duration, heard bool) (names []string) {
		ev := Event{Kind: Tick}
		if heard {
			ev = Event{Kind: DigestArrived, Digest: api.Digest{Zone: "lives", Seq: uint64(after)}}
		}
		for _, a := range p.Step(t0.Add(after), &ev, nil) {
			if a.Kind == ForgetZone {
				names = append(names, a.Zone)
			}
		}
		return names
	}
	for _, c := range []struct {
		after time.Duration
		heard bool
		want  string
	}{
		{ForgetAfter, true, "[]"},
		{ForgetAfter + time.Minute, true, "[never]"},
		{ForgetAfter + 2*time.Hour, false, "[]"},
		{ForgetAfter + 3*time.Hour, true, "[gone never]"},
	} {
		if got := forgotten(c.after, c.heard); fmt.Sprint(got) != c.want {
			t.Errorf("after %v: %v, want %s", c.after, got, c.want)
		}
	}
	var states []string
	for _, s := range p.Status(t0.Add(ForgetAfter + 3*time.Hour)) {
		states = append(states, s.Name+" "+s.State)
	}
	if got := strings.Join(states, ", "); got != "gone silent, lives live, never unheard" {
		t.Error(got)
	}
}

func TestTableFitsTheLog(t *testing.T) {
	p := newPlanner(t)
	var names []string
	for i := range api.MaxZones {
		names = append(names, fmt.Sprintf("z%04d", i))
	}
	p.Step(t0, &Event{Kind: LeaderChanged, Leading: true}, nil)
	p.Step(t0, &Event{Kind: ZonesChanged, Zones: append(names, "zz")}, nil)
	if len(p.zones) != api.MaxZones {
		t.Fatalf("%d zones", len(p.zones))
	}
	for i, n := range names {
		p.Step(t0, &Event{Kind: DigestArrived, Digest: api.Digest{Zone: n, Seq: 1, Slots: 100, Busy: (i % 2) * 100}}, nil)
	}
	a := p.Step(t0.Add(2*time.Second), &Event{Kind: Tick}, nil)
	if len(a) == 0 || a[0].Kind != ProposeShares || len(a[0].Shares) == 0 || len(a[0].Shares) > api.MaxShares {
		t.Fatalf("%d actions", len(a))
	}
}

func TestConfigValidate(t *testing.T) {
	for name, spoil := range map[string]func(*Config){
		"plan": func(c *Config) { c.PlanInterval = 0 }, "stale": func(c *Config) { c.StaleAfter = time.Second },
		"merge": func(c *Config) { c.MergeInterval = 0 }, "timeout": func(c *Config) { c.MergeTimeout = 0 },
		"change": func(c *Config) { c.MinChange = 1001 },
	} {
		cfg := DefaultConfig()
		spoil(&cfg)
		if _, err := New(cfg); !errors.Is(err, api.ErrInvalid) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func BenchmarkPlan(b *testing.B) {
	for _, n := range []int{10, 100, 1000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			var zones []*zone
			for i := range n {
				zones = append(zones, &zone{name: fmt.Sprintf("z%04d", i), digest: api.Digest{Slots: 100, Busy: i * 37 % 101}})
			}
			b.ReportAllocs()
			for b.Loop() {
				if len(plan(zones)) == 0 {
					b.Fatal("no plan")
				}
			}
		})
	}
}

// When all zones fall silent at once it is the coordinator that is cut off: the table in force stays.
func TestSharesOutliveTheCoordinatorsOwnSilence(t *testing.T) {
	p := newPlanner(t)
	step := func(at time.Duration, ev Event) (proposed []Action) {
		for _, a := range p.Step(t0.Add(at), &ev, nil) {
			if a.Kind == ProposeShares {
				proposed = append(proposed, a)
			}
		}
		return proposed
	}
	step(0, Event{Kind: ZonesChanged, Zones: []string{"a", "b"}})
	step(0, Event{Kind: LeaderChanged, Leading: true})
	digest := func(z string, queued int) Event {
		return Event{
			Kind: DigestArrived,
			Digest: api.Digest{
				Zone: z, Epoch: api.Epoch{Generation: 1, Revision: 1}, Seq: 1, Slots: 10, Busy: min(queued, 10), Queued: queued,
			},
		}
	}
	step(time.Second, digest("a", 90))
	got := append(step(2900*time.Millisecond, digest("b", 0)), step(5*time.Second, Event{Kind: Tick})...)
	if len(got) != 1 || len(got[0].Shares) == 0 {
		t.Fatalf("proposed at first: %+v", got)
	}
	step(5*time.Second, Event{Kind: SharesChanged, Shares: got[0].Shares})
	for at := 6 * time.Second; at < 20*time.Second; at += time.Second { // one of them counts as silent sooner
		if got := step(at, Event{Kind: Tick}); len(got) != 0 {
			t.Errorf("proposed at %v, when nobody is heard: %+v", at, got)
		}
	}
}
