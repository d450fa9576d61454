package learner

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
)

const (
	// maxExport is the largest number of trees that leave the zone in one round.
	maxExport = 2
	// exportRows is how many rows the zone needs before a tree may leave it.
	exportRows = 3 * ExportMinLeaf
)

// Export grows trees for other zones: at most two, from rows drawn without replacement. Each leaf has at least
// ExportMinLeaf samples, of at least min(3, tenants seen) tenants. The first tree looks back over the whole window, and
// the second over an eighth of it. With fewer than 60 rows, nothing is exported. Export does not change the learner.
func (l *Learner) Export(max int) []*Tree {
	return l.ens.export(&l.win, max, l.tenantsSeen())
}

func (e *ensemble) export(w *window, max, minTenants int) []*Tree {
	var out []*Tree
	if w.total < exportRows {
		return nil
	}
	for i := range min(max, maxExport) {
		if t, err := e.exportTree(w, i, minTenants); err == nil {
			out = append(out, t)
		}
	}
	return out
}

func (e *ensemble) exportTree(w *window, i, minTenants int) (*Tree, error) {
	g := growInput{
		rows: w.rows, width: len(e.grid.edges), target: w.target, tenants: w.tenants,
		leaves: exportLeaves, minLeaf: ExportMinLeaf, minTenants: minTenants,
		draw: rng(mix(mix(e.cfg.Seed+uint64(i)+1e6) ^ w.total)),
	}
	span := w.len()
	if i == 1 {
		span = min(span, max(e.cfg.Window/8, exportRows))
	}
	g.idx = make([]int32, span)
	for k := range g.idx {
		g.idx[k] = int32(w.back(k))
	}
	n := max(span*4/5, min(span, exportRows))
	for k := range n {
		j := k + g.draw.below(span-k)
		g.idx[k], g.idx[j] = g.idx[j], g.idx[k]
	}
	g.idx = g.idx[:n]
	// The grower checks the tenants at each split. But a tree can have a single leaf, without a split.
	if minTenants > 1 && !severalTenants(&g) {
		return nil, fmt.Errorf("%w: the drawn rows are of fewer than %d tenants", api.ErrInvalid, minTenants)
	}
	shape, leaves := new(grower).grow(&g)
	return newTree(e.cfg.Zone, w.total, e.grid, shape, leaves)
}

// Scorecard is a zone's evaluation of the shared trees: the error of each tree on the zone's own recent rows.
type Scorecard struct {
	Zone string
	// Seq is the number of records that the learner had. Of two cards of one zone, the one with the higher Seq
	// counts.
	Seq uint64
	// Samples is the largest number of rows that a score is based on.
	Samples uint64
	// Scores are ordered by digest.
	Scores []Score
	// Sketch tells how many of the zone's rows fall into each bin.
	Sketch Sketch
}

// Score is the error of one tree. Error is on a logarithmic scale: it starts at 0.001, and 16 steps double it. Lower is
// better.
type Score struct {
	Digest string
	Error  uint8
}

// quantise converts a mean absolute error in ln ms to Score.Error.
func quantise(err float64) uint8 {
	return uint8(min(max(math.Round(16*math.Log2(max(err, 1e-9)/.001)), 0), 255))
}

// Scorecard evaluates each adopted shared tree on local rows that the tree has not seen. It leaves out trees with fewer
// than 50 such rows.
func (l *Learner) Scorecard() Scorecard {
	c := l.ens.scorecard(&l.win, l.seq)
	c.Sketch = l.ens.sketch(&l.win)
	return c
}

func (e *ensemble) scorecard(w *window, seq uint64) Scorecard {
	c := Scorecard{Zone: e.cfg.Zone, Seq: seq}
	m := min(w.len(), scoreRows)
	c.Samples = uint64(m)
	for i := range e.pool {
		t := &e.pool[i]
		if n := e.newer(t.Tree, w, m); n >= pickRows {
			c.Scores = append(c.Scores, Score{t.digest, quantise(poolError(t, w, n))})
		}
	}
	slices.SortFunc(c.Scores, func(a, b Score) int { return strings.Compare(a.Digest, b.Digest) })
	return c
}

const scorecardVersion = 2

// EncodeScorecard encodes c for the object store.
func EncodeScorecard(c Scorecard) ([]byte, error) {
	w := newWriter(scorecardVersion)
	w.str(c.Zone)
	w.u64(c.Seq)
	w.u64(c.Samples)
	w.u64(uint64(len(c.Scores)))
	for _, s := range c.Scores {
		w.str(s.Digest)
		w.u64(uint64(s.Error))
	}
	c.Sketch.write(w)
	return w.finish("encode scorecard", math.MaxInt)
}

// DecodeScorecard decodes and checks a scorecard from an untrusted source.
func DecodeScorecard(b []byte) (Scorecard, error) {
	r := newReader(b, scorecardVersion)
	c := Scorecard{Zone: r.str(api.MaxNameLen), Seq: r.u64(), Samples: r.u64()}
	for range r.count(maxPool) {
		s := Score{Digest: r.str(digestLen), Error: uint8(r.count(255))}
		if r.err != nil {
			break
		}
		r.check(isDigest(s.Digest), "digest")
		r.check(len(c.Scores) == 0 || c.Scores[len(c.Scores)-1].Digest < s.Digest, "order of digests")
		c.Scores = append(c.Scores, s)
	}
	c.Sketch = readSketch(r)
	err := r.end()
	if err == nil {
		err = api.CheckName("zone", c.Zone)
	}
	if err != nil {
		return Scorecard{}, fmt.Errorf("learner decode scorecard: %w", err)
	}
	return c, nil
}

const digestLen = 64

// isDigest reports whether s is a SHA-256 in lower-case hex.
func isDigest(s string) bool {
	return len(s) == digestLen && strings.Trim(s, "0123456789abcdef") == ""
}
