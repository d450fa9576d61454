package learner

import (
	"fmt"
	"math"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/testkit/soaktest"
)

// errorAmong trains a learner on calls that go to random nodes, and returns its mean absolute error in ln ms. Equal
// nodes differ in speed by about a fifth, which only their own statistics can tell.
func errorAmong(t *testing.T, nodes, calls int) (mean float64) {
	l, w := testLearner(t, "z"), newWorld(1, 8)
	pace := make([]float64, nodes)
	for i := range pace {
		pace[i] = math.Exp(.2 * w.rnd.NormFloat64())
	}
	var f *Forest
	for i := range calls {
		if i%64 == 0 {
			f = l.Snapshot()
		}
		c, node := w.call(), w.rnd.IntN(nodes)
		c.cand.Node, c.cand.Class, w.slow = fmt.Sprint("n", node), uint8(1+node%2), pace[node]
		var e [1]api.Estimate
		f.Estimate(&c.req, []api.Candidate{c.cand}, e[:])
		l.Learn(w.sample(&c, &e[0]))
		if fetch, init, run := w.mean(&c); i >= calls-calls/5 {
			mean += math.Abs(e[0].Mu-math.Log(fetch+init+run)) / float64(calls/5)
		}
	}
	return mean
}

// A zone with very many nodes knows which of them are slow, nearly as well as a small one. The test prints the figures
// of docs/evidence/measurements.md.
func TestManyNodesAreToldApart(t *testing.T) {
	nodes := soaktest.Pick(12_000, 20_000)
	few, many := errorAmong(t, 100, 10_000), errorAmong(t, nodes, 5*nodes)
	if t.Logf("error with 100 nodes: %.3f, with %d: %.3f", few, nodes, many); many > 1.3*few {
		t.Error("want at most 1.3 times the error")
	}
}

// A checkpoint keeps the format of the last release, whose table of nodes is smaller.
func TestCheckpointHasTheLatestNodes(t *testing.T) {
	all := newTable[nodeStat](maxNodes)
	for seq := uint64(1); seq <= 3*storedNodes; seq++ {
		s, _ := all.edit(mix(seq), seq)
		s.N = uint32(seq)
	}
	stored := all.resized(storedNodes)
	loaded := stored.resized(maxNodes)
	for age := range uint64(500) {
		if seq := 3*storedNodes - age; loaded.get(mix(seq)) == nil || loaded.get(mix(seq)).N != uint32(seq) {
			t.Fatalf("the entry that was written %d before the last is lost", age)
		}
	}
}
