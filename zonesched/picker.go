package zonesched

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/zonesched/policy"
	"github.com/rubato-faas/rubato/zonesched/record"
)

// picker chooses the nodes that one decision looks at. It only reads fleet and policies.
type picker struct {
	cfg      *Config
	rng      *rand.Rand
	fleet    *fleet
	policies *policies

	call     *call // of the current decision
	nodes    []picked
	excluded record.Exclusions
	wanted   []int32 // by a policy
	stamp    uint64  // marks the nodes of the current decision
	read     uint64  // written by readAhead, so that the compiler keeps its reads
}

// pick chooses the nodes to look at. If the function fits few nodes, it takes all of them. Otherwise the number does
// not depend on the size of the zone. It takes the nodes of the caller's affinity key, those that the policy wants,
// those that have the call's inputs or sandboxes of its function, and a few nodes with a free slot, one of each
// hardware class first. More nodes would not lead to better choices.
func (pk *picker) pick(now time.Time, c *call, o *options) []picked {
	pk.call, pk.nodes = c, pk.nodes[:0]
	size, f := pk.cfg.Candidates, c.fn
	pk.stamp++
	if n := f.home(); n != nil {
		pk.pickOne(now, n, nil)
		return pk.nodes
	}
	if f.fitting(size) <= size {
		for _, p := range f.on {
			for _, n := range p.nodes {
				pk.pickOne(now, n, nil)
			}
		}
		// If there may be too many candidates, begin at a random node, so that not always the same ones are left out.
		if n := len(pk.nodes); 2*n > size {
			at := pk.rng.IntN(n)
			slices.Reverse(pk.nodes[:at])
			slices.Reverse(pk.nodes[at:])
			slices.Reverse(pk.nodes)
		}
		return pk.nodes
	}
	// A quarter of size is for nodes that hold something of the call. An eighth to a quarter is for random free
	// nodes, depending on how many kinds of nodes there are.
	holders, draws := size/2-size/drawnPart, size/drawnPart
	open, kinds := f.openFor()
	draws = min(draws, max(kinds, draws/2))
	size = holders + draws
	for _, i := range o.lastRan.nodes {
		if i >= 0 {
			pk.pickOne(now, pk.fleet.nodes[i], nil)
		}
	}
	pk.pickWanted(now, c, &o.call, size)
	for i := range c.inputs {
		from := len(pk.nodes)
		pk.pickSome(now, pk.fleet.objects[c.inputs[i].key], nil, holders, false)
		for k := from; k < len(pk.nodes); k++ {
			pk.nodes[k].holds = i + 1
		}
	}
	pk.pickSome(now, f.h.nodes, f.h.boxes, holders-holders/4, true)
	pk.pickSome(now, f.h.nodes, f.h.boxes, holders, false)
	// A random node may be paused or picked already, so attempts are limited.
	for try, from := 0, 0; try < 4*draws && len(pk.nodes) < size && open > 0; try++ {
		switch {
		case kinds == 1 || try >= min(kinds, draws):
			pk.pickOne(now, pk.fleet.drawOpen(f, open), nil)
			continue
		case try == 0:
			from = pk.rng.IntN(kinds)
		}
		pk.pickOne(now, pk.fleet.drawKind(f, from+try, kinds), nil)
	}
	full := open == 0 || len(pk.nodes) == 0 // nodes with free slots may be paused, cleared for a large call, or too small
	for try := 0; try < draws && full && len(pk.nodes) < size; try++ {
		pk.pickOne(now, pk.fleet.drawAny(f), nil)
	}
	return pk.nodes
}

// picked is a node to look at. box is what it has of the call's function; nil if not known yet. holds is the number
// of the input by which the node was found, counted from 1; 0 for none.
type picked struct {
	n     *node
	box   *sandboxes
	holds int
}

func (pk *picker) pickOne(now time.Time, n *node, box *sandboxes) {
	if n.stamp == pk.stamp {
		return
	}
	n.stamp = pk.stamp
	why := pk.call.exclusion(now, n, ifPaused)
	pk.excluded.Add(n.name, why)
	if why == "" {
		pk.nodes = append(pk.nodes, picked{n: n, box: box})
	}
}

// pickSome picks nodes of a list, from a random place on, until limit nodes are picked in all. boxes are the
// sandboxes that these nodes have of the function; nil if not known. If idle is set, it takes only nodes with a warm
// sandbox and a free slot.
func (pk *picker) pickSome(now time.Time, from []*node, boxes []sandboxes, limit int, idle bool) {
	if len(from) == 0 || len(pk.nodes) >= limit {
		return
	}
	at := pk.rng.IntN(len(from))
	for k := range min(len(from), limit-len(pk.nodes)+2) { // see readAhead
		n := from[(at+k)%len(from)]
		pk.read += n.stamp + uint64(n.spec.memMB)
	}
	for range min(len(from), pickScan) {
		var box *sandboxes
		if boxes != nil {
			box = &boxes[at]
		}
		if n := from[at]; !idle || box.idle > 0 && n.free() > 0 {
			pk.pickOne(now, n, box)
			if len(pk.nodes) >= limit {
				return
			}
		}
		if at++; at == len(from) {
			at = 0
		}
	}
}

// pickScan is how many nodes of one list are looked at.
const pickScan = 64

// drawnPart: at most one node for every drawnPart candidates is a random free one.
const drawnPart = 4

// pickWanted picks the nodes that the acting policy wants. If that is the fallback, it adds nodes that the configured
// policy wants.
func (pk *picker) pickWanted(now time.Time, c *call, asked *policy.Call, size int) {
	by := pk.policies.acting(c)
	pk.pickBy(by, now, asked, size)
	if by != pk.policies.configured && pk.policies.modeOf(c.fn).Kind != ModeOff {
		// only a few: the fallback decides among them too
		pk.pickBy(pk.policies.configured, now, asked, min(size, len(pk.nodes)+size/4))
	}
}

func (pk *picker) pickBy(by policy.Policy, now time.Time, asked *policy.Call, size int) {
	p, ok := by.(policy.Picker)
	if !ok {
		return
	}
	pk.wanted = p.Pick(asked, size, pk.rng, pk.wanted[:0])
	for _, i := range pk.wanted {
		if int(i) < len(pk.fleet.nodes) && len(pk.nodes) < size {
			pk.pickOne(now, pk.fleet.nodes[i], nil)
		}
	}
}

// readAhead reads a word of each cache line that nodeCandidates will need. These reads do not depend on each other,
// so the processor fetches the lines at the same time. In a zone of a thousand nodes this saves 15 % of a decision's
// time.
func (pk *picker) readAhead(h *holding, picks []picked) {
	sum := uint64(0)
	for i := range picks {
		n := picks[i].n
		sum += uint64(n.spec.class) + uint64(n.reserved.slots[0]) + n.columns.data.Hash
		sum += uint64(n.cache.bytes) + uint64(n.cache.ghosts.limit) + n.cache.filter.bits[0]
	}
	for i := range picks {
		n := picks[i].n
		if last := len(n.holdings) - 1; last >= 0 {
			sum += uint64(n.holdings[0].at + n.holdings[last/2].at + n.holdings[last].at)
		}
		if n.free() <= 0 {
			for _, r := range n.running {
				sum += uint64(r.memMB)
			}
		}
	}
	for i := range picks {
		p := &picks[i]
		if p.box == nil {
			p.box = p.n.sandbox(h)
		}
		if p.box != nil {
			sum += uint64(p.box.busy)
		}
	}
	pk.read = sum
}
