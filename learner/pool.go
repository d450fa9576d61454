package learner

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"math"
	"math/bits"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/assert"
)

// Limits of the shared model, which this package calls the pool. They keep an encoded manifest below
// MaxManifestBytes.
const (
	MaxManifestBytes = 96 << 10
	// MaxPool is the largest number of trees in the pool.
	MaxPool = maxPool
	// maxBallots is how many zones' votes are kept. If there are more, the oldest votes are dropped.
	maxBallots = 1024
	// votesPerZone is how many trees a zone votes for: those with the lowest errors in its scorecard.
	votesPerZone = 32
	// halfLife is the number of versions after which a tree's utility is halved.
	halfLife = 16
	// Below the age graceAge, a tree counts as if it had at least graceVotes votes, since no zone has evaluated it yet.
	graceAge, graceVotes = 2, 2
	manifestVersion      = 2
	// maxPoolAverages is how many zones' averages the pool keeps: of those that offered last. averagesAge is the
	// number of versions after which they leave it, unless their zone has replaced them.
	maxPoolAverages, averagesAge = 7, 256
	// averagesMark is PoolEntry.Grown of averages.
	averagesMark = math.MaxUint64
)

// Update is what one zone sends for a merge. Card.Seq gives the order of a zone's updates.
type Update struct {
	Zone  string
	Trees []TreeInfo
	Card  Scorecard
	// Averages is the digest of the zone's Averages, or empty.
	Averages string
}

// PoolEntry is one tree of the pool, or the averages of one zone.
type PoolEntry struct {
	Digest string
	Zone   string
	// Grown is TreeInfo.Born: the number of rows of its zone when it was grown.
	Grown uint64
	// Since is the manifest version that added the tree.
	Since uint64
	// Votes is how many zones have the tree among their best 32.
	Votes uint32
}

// IsAverages reports whether the entry has Averages, and not a tree.
func (p *PoolEntry) IsAverages() bool { return p.Grown == averagesMark }

// Ballot is the last vote of one zone: the trees that it ranks among its best 32.
type Ballot struct {
	Zone   uint64 // hash of the zone's name
	Seq    uint64 // of the scorecard with this vote
	CastAt uint64 // manifest version when the vote was merged
	Best   [MaxPool / 64]uint64
}

// Manifest lists the trees of the pool at one version. Raft stores it. Entries are ordered by utility,
// so that a new zone can use the first ones. Averages come last.
type Manifest struct {
	Version uint64
	// Parent is the digest of the manifest that this one was merged from.
	Parent  string
	Entries []PoolEntry
	Ballots []Ballot // ordered by zone hash
	// Grid is the grid that zones use with this manifest; nil is the first grid. It was added with version GridSince.
	Grid      *Grid
	GridSince uint64
	// Sketch tells how many of the zones' rows fall into each bin.
	Sketch Sketch
}

// MergePool makes the next manifest from updates. The result does not depend on their order.
// It leaves out updates that were merged before, by the last Seq of their zone. So merging them again returns prev.
//
// At most limit trees stay:
//   - first the best tree of each zone, so that the only tree for a rare kind of hardware is not voted out;
//   - then young trees, in a quarter of the entries;
//   - then the others, by votes, which are halved every 16 versions.
//
// Averages are kept in addition, as far as MaxPool allows. A zone's new ones replace its earlier ones.
//
// All arithmetic is in integers, so that replicas on different CPUs agree.
func MergePool(prev Manifest, updates []Update, limit int) Manifest {
	fresh := latestUpdates(prev, updates)
	if len(fresh) == 0 {
		return prev
	}
	next := Manifest{Version: prev.Version + 1, Parent: prev.Digest()}
	all := candidates(prev, fresh, next.Version)
	averages := newestAverages(prev, fresh, next.Version, all)
	limit = min(max(limit, 1), MaxPool-len(averages))
	votes := ballots(prev, fresh, next.Version)
	for i := range all {
		all[i].Votes = votes.count(all[i].Digest)
	}
	slices.SortFunc(all, func(a, b PoolEntry) int {
		return cmp.Or(cmp.Compare(b.utility(next.Version), a.utility(next.Version)),
			strings.Compare(a.Digest, b.Digest))
	})
	next.Entries = append(keep(all, limit, next.Version), averages...)
	next.Ballots = votes.bind(next.Entries)
	next.schema(prev, fresh)
	return next
}

// newestAverages returns the entries of averages for the next version, newest first. If more zones offer than there are
// entries, a hash decides, so that they take turns. No digest is repeated, or is that of one of the trees.
func newestAverages(prev Manifest, fresh []Update, version uint64, trees []PoolEntry) []PoolEntry {
	var all, out []PoolEntry
	for _, u := range fresh {
		if isDigest(u.Averages) {
			all = append(all, PoolEntry{Digest: u.Averages, Zone: u.Zone, Grown: averagesMark, Since: version})
		}
	}
	slices.SortStableFunc(all, func(a, b PoolEntry) int {
		return cmp.Compare(hash(version, a.Zone), hash(version, b.Zone))
	})
	for _, e := range append(all, prev.Entries...) {
		repeats := func(o PoolEntry) bool { return o.Digest == e.Digest || o.IsAverages() && o.Zone == e.Zone }
		if e.IsAverages() && version-e.Since < averagesAge && len(out) < maxPoolAverages &&
			!slices.ContainsFunc(out, repeats) && !slices.ContainsFunc(trees, repeats) {
			out = append(out, e)
		}
	}
	return out
}

// schema copies the grid, and adds up how many rows fall into its bins. If a bin is too full, it makes a new grid.
func (m *Manifest) schema(prev Manifest, fresh []Update) {
	m.Grid, m.GridSince = prev.Grid, prev.GridSince
	m.Sketch = Sketch{Epoch: prev.Sketch.Epoch, Counts: slices.Clone(prev.Sketch.Counts)}
	for i := range fresh {
		m.Sketch.add(&fresh[i].Card.Sketch)
	}
	if m.Version < m.GridSince+gridAge {
		return
	}
	if next := nextGrid(m.grid(), &m.Sketch); next != nil {
		m.Grid, m.GridSince, m.Sketch = next, m.Version, Sketch{Epoch: next.epoch}
	}
}

// utility returns the votes, reduced by age, in 1/1024 of a vote.
func (p *PoolEntry) utility(version uint64) uint64 {
	age, votes := version-p.Since, uint64(p.Votes)
	if age < graceAge {
		votes = max(votes, graceVotes)
	}
	return (1 + votes) << 10 >> min(age/halfLife, 63)
}

// latestUpdates combines the updates of each zone, in name order: the card and averages with the highest Seq, and all
// trees. It leaves out invalid names, and zones whose highest Seq was merged before. A zone that lost its state starts
// from a lower Seq, and is accepted.
func latestUpdates(prev Manifest, updates []Update) []Update {
	sorted := slices.Clone(updates)
	slices.SortFunc(sorted, func(a, b Update) int {
		return cmp.Or(strings.Compare(a.Zone, b.Zone), cmp.Compare(b.Card.Seq, a.Card.Seq),
			compareCards(a.Card, b.Card), strings.Compare(b.Averages, a.Averages))
	})
	var out []Update
	for _, u := range sorted {
		if api.CheckName("zone", u.Zone) != nil {
			continue
		}
		if n := len(out); n > 0 && out[n-1].Zone == u.Zone {
			out[n-1].Trees = slices.Concat(out[n-1].Trees, u.Trees)
			continue
		}
		out = append(out, u)
	}
	return slices.DeleteFunc(out, func(u Update) bool {
		i, found := prev.ballot(hash(0, u.Zone))
		return found && prev.Ballots[i].Seq == u.Card.Seq
	})
}

func compareCards(a, b Scorecard) int {
	return cmp.Or(slices.CompareFunc(a.Scores, b.Scores, compareScores),
		cmp.Compare(a.Sketch.Epoch, b.Sketch.Epoch), slices.Compare(a.Sketch.Counts, b.Sketch.Counts))
}

func compareScores(x, y Score) int {
	return cmp.Or(cmp.Compare(x.Error, y.Error), strings.Compare(x.Digest, y.Digest))
}

func (m *Manifest) ballot(zone uint64) (int, bool) {
	return slices.BinarySearchFunc(m.Ballots, zone, func(b Ballot, z uint64) int { return cmp.Compare(b.Zone, z) })
}

// candidates returns the trees of prev, and at most maxExport new trees of each zone, newest first. Their origin is the
// zone that sent them, regardless of what the trees claim.
func candidates(prev Manifest, fresh []Update, version uint64) []PoolEntry {
	all := slices.DeleteFunc(slices.Clone(prev.Entries), func(e PoolEntry) bool { return e.IsAverages() })
	known := make(map[string]bool, len(all))
	for i := range all {
		known[all[i].Digest] = true
	}
	for _, u := range fresh {
		trees := slices.Clone(u.Trees)
		slices.SortFunc(trees, func(a, b TreeInfo) int {
			return cmp.Or(cmp.Compare(b.Born, a.Born), strings.Compare(a.Digest, b.Digest))
		})
		taken := 0
		for _, t := range trees {
			if taken == maxExport || !isDigest(t.Digest) || known[t.Digest] || t.Born == averagesMark {
				continue
			}
			known[t.Digest] = true
			all = append(all, PoolEntry{Digest: t.Digest, Zone: u.Zone, Grown: t.Born, Since: version})
			taken++
		}
	}
	return all
}

// vote is a zone's ballot, with the digests of its best trees.
type vote struct {
	Ballot
	best []string
}

type votes struct {
	all    []vote
	counts map[string]uint32
}

func (v votes) count(digest string) uint32 { return v.counts[digest] }

// ballots returns the votes of the new scorecards, and the last votes of all other zones.
func ballots(prev Manifest, fresh []Update, version uint64) votes {
	v := votes{counts: make(map[string]uint32)}
	voted := make(map[uint64]bool, len(fresh))
	for _, u := range fresh {
		z := hash(0, u.Zone)
		voted[z] = true
		v.all = append(v.all, vote{Ballot{Zone: z, Seq: u.Card.Seq, CastAt: version}, bestScores(u.Card)})
	}
	for _, b := range prev.Ballots {
		if voted[b.Zone] {
			continue
		}
		old := vote{Ballot: b}
		for i := range prev.Entries {
			if b.Best[i/64]>>(i%64)&1 == 1 {
				old.best = append(old.best, prev.Entries[i].Digest)
			}
		}
		v.all = append(v.all, old)
	}
	slices.SortFunc(v.all, func(a, b vote) int {
		return cmp.Or(cmp.Compare(b.CastAt, a.CastAt), cmp.Compare(a.Zone, b.Zone))
	})
	v.all = v.all[:min(len(v.all), maxBallots)]
	for _, b := range v.all {
		for _, d := range b.best {
			v.counts[d]++
		}
	}
	return v
}

// bestScores returns the digests with the lowest errors. Equal errors are ordered by digest, and each digest counts
// once. Errors are bytes. So counting finds the largest error that still belongs to the best, without sorting 1,000
// cards.
func bestScores(c Scorecard) []string {
	s := c.Scores
	byDigest := func(a, b Score) int {
		return cmp.Or(strings.Compare(a.Digest, b.Digest), cmp.Compare(a.Error, b.Error))
	}
	if !slices.IsSortedFunc(s, byDigest) {
		s = slices.SortedFunc(slices.Values(s), byDigest)
	}
	for i := 1; i < len(s); i++ {
		if s[i].Digest == s[i-1].Digest {
			s = slices.CompactFunc(slices.Clone(s), func(a, b Score) bool { return a.Digest == b.Digest })
			break
		}
	}
	var count [256]int
	for _, x := range s {
		count[x.Error]++
	}
	last, ties := 0, votesPerZone // the largest error taken, and how many trees with it
	for ; last < 255 && ties > count[last]; last++ {
		ties -= count[last]
	}
	best := make([]string, 0, votesPerZone)
	for _, x := range s {
		switch {
		case int(x.Error) < last:
			best = append(best, x.Digest)
		case int(x.Error) == last && ties > 0:
			best, ties = append(best, x.Digest), ties-1
		}
	}
	return best
}

// bind stores the votes as bits, one for each entry that stayed.
func (v votes) bind(entries []PoolEntry) []Ballot {
	at := make(map[string]int, len(entries))
	for i := range entries {
		at[entries[i].Digest] = i
	}
	out := make([]Ballot, len(v.all))
	for k, b := range v.all {
		b.Best = [MaxPool / 64]uint64{}
		for _, d := range b.best {
			if i, ok := at[d]; ok {
				b.Best[i/64] |= 1 << (i % 64)
			}
		}
		out[k] = b.Ballot
	}
	slices.SortFunc(out, func(a, b Ballot) int { return cmp.Compare(a.Zone, b.Zone) })
	return out
}

// keep takes limit of the ranked entries. First come the best ones of each zone, in at most half of the entries. Then
// come young trees, in a quarter of them: otherwise new trees could never collect votes. Then come the others by rank.
// The result has the order of the ranking.
func keep(ranked []PoolEntry, limit int, version uint64) []PoolEntry {
	if len(ranked) <= limit {
		return ranked
	}
	stay := make([]bool, len(ranked))
	left := limit
	take := func(most int, want func(p *PoolEntry) bool) {
		for i := range ranked {
			if most > 0 && left > 0 && !stay[i] && want(&ranked[i]) {
				stay[i] = true
				most, left = most-1, left-1
			}
		}
	}
	seen := make(map[string]bool)
	take(max(limit/2, 1), func(p *PoolEntry) bool {
		first := !seen[p.Zone]
		seen[p.Zone] = true
		return first
	})
	take(limit/4, func(p *PoolEntry) bool { return version-p.Since < graceAge })
	take(limit, func(*PoolEntry) bool { return true })
	var out []PoolEntry
	for i := range ranked {
		if stay[i] {
			out = append(out, ranked[i])
		}
	}
	assert.That(len(out) <= limit, "pool of %d trees, limit %d", len(out), limit)
	return out
}

func (m *Manifest) grid() *Grid {
	if m.Grid == nil {
		return zoneGrid
	}
	return m.Grid
}

// Digest returns the SHA-256 of the encoded manifest, in hex.
func (m *Manifest) Digest() string { return api.SHA256(m.write().buf.Bytes()) }

func (m *Manifest) write() *writer {
	w := newWriter(manifestVersion)
	w.u64(m.Version)
	w.str(m.Parent)
	w.u64(uint64(len(m.Entries)))
	for _, e := range m.Entries {
		raw, err := hex.DecodeString(e.Digest)
		w.keep(err)
		w.bytes(raw)
		w.str(e.Zone)
		w.u64(e.Grown)
		w.u64(e.Since)
		w.u64(uint64(e.Votes))
	}
	w.pack(m.Ballots)
	m.grid().write(w)
	w.u64(m.GridSince)
	m.Sketch.write(w)
	return w
}

// EncodeManifest encodes m for raft.
func EncodeManifest(m Manifest) ([]byte, error) {
	return m.write().finish("encode manifest", MaxManifestBytes)
}

// DecodeManifest decodes and checks a manifest.
func DecodeManifest(b []byte) (Manifest, error) {
	if err := checkSize("decode manifest", b, MaxManifestBytes); err != nil {
		return Manifest{}, err
	}
	r := newReader(b, manifestVersion)
	m := Manifest{Version: r.u64(), Parent: r.str(digestLen)}
	r.check(m.Parent == "" || isDigest(m.Parent), "parent")
	known := make(map[string]bool)
	for range r.count(MaxPool) {
		e := PoolEntry{
			Digest: hex.EncodeToString(r.bytes(digestLen / 2)), Zone: r.str(api.MaxNameLen),
			Grown: r.u64(), Since: r.u64(), Votes: uint32(r.count(maxBallots)),
		}
		if r.err != nil {
			break
		}
		r.check(isDigest(e.Digest) && !known[e.Digest] && e.Since <= m.Version &&
			api.CheckName("zone", e.Zone) == nil, "entry")
		known[e.Digest] = true
		m.Entries = append(m.Entries, e)
	}
	m.Ballots = readBallots(r, len(m.Entries))
	if g := readGrid(r); g.epoch > 0 {
		m.Grid = g
	}
	m.GridSince, m.Sketch = r.u64(), readSketch(r)
	r.check(m.GridSince <= m.Version && m.Sketch.Epoch == m.grid().epoch, "epoch of the grid")
	if err := r.end(); err != nil {
		return Manifest{}, fmt.Errorf("learner decode manifest: %w", err)
	}
	return m, nil
}

// readBallots checks that zones are in order, and that votes are for existing entries.
func readBallots(r *reader, entries int) []Ballot {
	all := unpack[Ballot](r, maxBallots)
	for i := range all {
		r.check(i == 0 || all[i].Zone > all[i-1].Zone, "order of ballots")
		highest := -1
		for w, x := range all[i].Best {
			if x != 0 {
				highest = w*64 + bits.Len64(x) - 1
			}
		}
		r.check(highest < entries, "vote")
	}
	return all
}
