package learner

import (
	"bytes"
	"errors"
	"math"
	"slices"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

// restored returns a learner from l's checkpoint and tables.
func restored(t testing.TB, l *Learner) *Learner {
	t.Helper()
	checkpoint, err := l.Checkpoint()
	if err != nil {
		t.Fatal(err)
	}
	r, err := Restore(l.cfg, checkpoint)
	if err != nil {
		t.Fatal(err)
	}
	if err := r.RestoreTables(tablesOf(t, l)); err != nil {
		t.Fatal(err)
	}
	return r
}

func tablesOf(t testing.TB, l *Learner) []byte {
	t.Helper()
	b, err := l.Tables()
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// runRouted is world.run for calls that have a route, a word, a number and a key.
func (w *world) runRouted(l *Learner, n int) {
	for i := range n {
		c := w.call()
		sketch := &api.Sketch{Route: 1}
		sketch.Words[0], sketch.Names[0], sketch.Sizes[0] = 1+w.rnd.Uint32N(3), 7, uint16(i%50)
		c.req.Sketch, c.req.Keyed, c.cand.KeyRank = sketch, true, 1
		e := w.estimate(l, &c)
		if math.IsNaN(e.Mu) {
			panic("an estimate is not a number")
		}
		s := w.sample(&c, &e)
		s.Sketch, s.KeyRank = sketch, 1
		l.Learn(s)
	}
}

func TestTablesCompleteTheCheckpoint(t *testing.T) {
	l := testLearner(t, "a")
	l.Borrow([]*Averages{claim(t, "b", "t0/f0", 2, 3)})
	newWorld(1, 3).runRouted(l, 60)
	r := restored(t, l)
	for _, x := range []*Learner{l, r} {
		newWorld(2, 3).runRouted(x, 30)
	}
	if l.Digest() != r.Digest() {
		t.Error("the restored learner diverged")
	}
}

func TestDamagedTablesChangeNothing(t *testing.T) {
	l := testLearner(t, "a")
	newWorld(1, 3).runRouted(l, 15)
	good, before := tablesOf(t, l), l.Digest()
	other := testLearner(t, "a")
	other.cfg.Seed++
	for name, b := range map[string][]byte{
		"empty": nil, "truncated": good[:len(good)-1], "trailing byte": append(bytes.Clone(good), 0),
		"newer": append([]byte{tablesVersion + 1}, good[1:]...), "another seed": tablesOf(t, other),
	} {
		if err := l.RestoreTables(b); !errors.Is(err, api.ErrInvalid) || l.Digest() != before {
			t.Errorf("%s: error %v, learner changed: %t", name, err, l.Digest() != before)
		}
	}
}

func TestFullTablesFit(t *testing.T) {
	l := testLearner(t, "a")
	for i := range uint64(8 * maxWords) {
		l.routes.stats.edit(mix(i), i+1)
		l.routes.words.edit(mix(i), i+1)
		l.speeds.edit(mix(i), i+1)
	}
	l.Borrow(slices.Repeat([]*Averages{largestAverages(t)}, maxPoolAverages+1))
	if err := l.RestoreTables(tablesOf(t, l)); err != nil {
		t.Error(err)
	}
}

func FuzzRestoreTables(f *testing.F) {
	l := testLearner(f, "a")
	l.Borrow([]*Averages{claim(f, "b", "t0/f0", 10, 20)})
	newWorld(1, 2).runRouted(l, 15)
	b := tablesOf(f, l)
	f.Add(b)
	for i := 0; i < len(b); i += len(b) / 20 {
		c := bytes.Clone(b)
		c[i] ^= 0x41
		f.Add(c)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		l := testLearner(t, "a")
		if l.RestoreTables(b) == nil {
			newWorld(1, 2).runRouted(l, 10)
			tablesOf(t, l)
		}
	})
}
