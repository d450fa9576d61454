package baseline

import (
	"testing"

	"github.com/rubato-faas/rubato/zonesched/policy"
)

// chblTakes returns the node that ch-bl chooses for a key, among nodes of four slots that run so many calls.
func chblTakes(key uint64, running ...int) (int32, policy.Choice) {
	c := unbound()
	c.Affinity, c.Nodes, c.Slots, c.Free, c.Waiting = key, len(running), 4*len(running), 4*len(running), 1
	var cands []policy.Candidate
	for node, n := range running {
		k := spot(int32(node), float64(n/4), n, warm)
		k.Slots, c.Free = 4, c.Free-n
		cands = append(cands, k)
	}
	ch := CHBL{}.Decide(&c, cands, rng())
	return cands[ch.Take].Node, ch
}

func TestCHBLSpreadsKeysAndKeepsThemWhenANodeJoins(t *testing.T) {
	var keys [5]int
	for key := uint64(1); key <= 1000; key++ {
		before, _ := chblTakes(key, 0, 0, 0, 0)
		after, _ := chblTakes(key, 0, 0, 0, 0, 0)
		if keys[after]++; after != before && after != 4 {
			t.Fatalf("key %d moved from node %d to node %d", key, before, after)
		}
	}
	for node, n := range keys {
		if n < 150 || n > 250 {
			t.Errorf("node %d has %d of 1000 keys", node, n)
		}
	}
}

func TestCHBLBoundsLoads(t *testing.T) {
	key := uint64(1)
	for jump(mix(key), 8) != 0 { // then node 0 is its home among fewer nodes, too
		key++
	}
	for _, c := range []struct {
		running []int
		node    int32
		clause  policy.Clause
	}{
		{[]int{2, 2, 2, 2}, 0, policy.ClauseHome},
		{[]int{2, 0, 0, 0, 0, 0, 0, 0}, 1, policy.ClauseOnRing},
		{[]int{4, 4, 4, 3}, 3, policy.ClauseOnRing},
		{[]int{4, 4, 4, 4}, 0, policy.ClauseNoSlot},
	} {
		if node, ch := chblTakes(key, c.running...); node != c.node || ch.Clause != c.clause {
			t.Errorf("loads %v: node %d by %v, want %d by %v", c.running, node, ch.Clause, c.node, c.clause)
		}
	}
}

func TestFixedDelayWaitsForTheSandboxWithTheKey(t *testing.T) {
	cands := []policy.Candidate{spot(0, 0, 0, warm), spot(1, 30, 1, warm)}
	cands[0].LacksKey = true
	for _, name := range []string{"fixed-delay", "fixed-delay-matched"} {
		p, c := mustNew(t, name), unbound()
		ch := p.Decide(&c, cands, rng())
		if ch.Verb != policy.Delay || ch.Take != 1 {
			t.Errorf("%s: %+v, want a wait for node 1", name, ch)
		}
		c.LevelMs = ch.LevelMs
		if ok, _ := p.Admit(&c, &cands[0], 0, 0); ok {
			t.Errorf("%s: the waiting call takes a freed sandbox without its key", name)
		}
	}
}
