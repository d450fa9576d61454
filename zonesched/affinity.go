package zonesched

import (
	"math"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// affinities remembers where calls with an affinity key last ran. With this key, callers say that their calls run
// faster where the same key ran before (Abdi et al., "Palette Load Balancing", EuroSys 2023). This index finds the
// nodes to look at; keys.go knows the sandboxes.
type affinities struct{ keyTable[affinity] }

// keyTable has a value for each of up to maxAffinities keys.
type keyTable[V any] struct {
	byKey map[uint64]V
	keys  []uint64 // a ring; a new key replaces the oldest one
	next  int
}

func (t *keyTable[V]) put(key uint64, v V) {
	if t.byKey == nil {
		t.byKey = map[uint64]V{}
	}
	switch _, known := t.byKey[key]; {
	case known:
	case len(t.keys) < maxAffinities:
		t.keys = append(t.keys, key)
	default:
		delete(t.byKey, t.keys[t.next])
		t.keys[t.next], t.next = key, (t.next+1)%maxAffinities
	}
	t.byKey[key] = v
}

// affinity is where one key ran.
type affinity struct {
	// nodes are the indices of the last nodes, the most recent first; -1 for none. A busy key is on several.
	nodes [4]int32
	tag   uint32 // of the sandbox on the first one; 0 if that node names none
	// delayMs is how long its recent calls have waited for it, in total, since its last miss.
	delayMs float32
	at      int64 // ns since 1970
}

// nowhere is the affinity of a key that has not run.
var nowhere = affinity{nodes: [...]int32{-1, -1, -1, -1}}

// maxAffinities is how many keys are remembered.
const maxAffinities = 1 << 16

// affinityOf is a hash of a caller's key and the function; 0 for no key.
func affinityOf(key string, f *function) uint64 {
	if key == "" {
		return 0
	}
	return api.Hash(key) ^ f.hash
}

// of returns where a key last ran.
func (a *affinities) of(key uint64) affinity {
	if key == 0 {
		return nowhere
	}
	if x, ok := a.byKey[key]; ok {
		return x
	}
	return nowhere
}

// forget removes a node from all keys, since its index will belong to another node.
func (a *affinities) forget(node int32) {
	for key, x := range a.byKey {
		if i := slices.Index(x.nodes[:], node); i >= 0 {
			x.nodes[i] = -1 // the key stays in the ring
			a.byKey[key] = x
		}
	}
}

// delayAt is delayMs at a later time. Waits count less the older they are.
func (x *affinity) delayAt(now time.Time) float64 {
	if x.delayMs == 0 {
		return 0
	}
	return float64(x.delayMs) * recency(now, x.at)
}

// recency falls from 1 to 0 with the time since atNs, in Unix ns. That is in the future if the clock has gone back.
func recency(now time.Time, atNs int64) float64 {
	return math.Exp(-float64(max(now.UnixNano()-atNs, 0)) / float64(evictHorizon))
}

// ran notes that a key runs in the tagged sandbox of a node, and sets its delayMs.
func (a *affinities) ran(now time.Time, key uint64, node int32, tag uint32, delayMs float64) {
	x := a.of(key)
	i := slices.Index(x.nodes[:], node)
	if i < 0 {
		i = len(x.nodes) - 1
	}
	copy(x.nodes[1:i+1], x.nodes[:i])
	x.nodes[0], x.tag, x.at, x.delayMs = node, tag, now.UnixNano(), float32(delayMs)
	a.put(key, x)
}
