package zonesched

import (
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// cache is what the zone knows of the objects that a node has cached.
type cache struct {
	bytes    int64 // in objects
	maxBytes int64 // as reported; 0: not known
	unlisted int64 // bytes that are not reported by name: small objects

	objects map[uint64]int64 // size by hash of the object's key; changed by add and remove only
	ghosts  ghosts
	filter  filter // of objects

	// sum is the checksum of objects. The node reports its own: see compareObjects.
	sum        uint64
	mismatches int       // reports in a row with another checksum
	askedAt    time.Time // when the node was last asked for its list
}

// describe reads the cache's sizes from a report.
func (ca *cache) describe(hb *wire.Heartbeat) {
	ca.maxBytes, ca.unlisted = hb.CacheMax, hb.CacheBytes
	if hb.Summed {
		ca.unlisted = max(0, ca.unlisted-ca.bytes)
	}
	for i := range hb.Objects {
		ca.unlisted -= hb.Objects[i].Bytes
	}
}

// add adds an object or changes its size, and reports whether it is new.
func (ca *cache) add(key uint64, bytes int64) bool {
	old, had := ca.objects[key]
	ca.bytes += bytes - old
	if had {
		ca.sum -= api.ObjectMark(key, old)
	}
	ca.sum += api.ObjectMark(key, bytes)
	ca.objects[key] = bytes
	ca.filter.add(key)
	return !had
}

// remove removes an object and returns its size.
func (ca *cache) remove(key uint64) (bytes int64, had bool) {
	if bytes, had = ca.objects[key]; !had {
		return 0, false
	}
	ca.bytes -= bytes
	ca.sum -= api.ObjectMark(key, bytes)
	delete(ca.objects, key)
	if ca.filter.gone++; ca.filter.gone > filterGone && ca.filter.gone > len(ca.objects)/4 {
		ca.filter = filter{}
		for k := range ca.objects {
			ca.filter.add(k)
		}
	}
	return bytes, true
}

// hold adds an object to n's cache and to the fleet's index.
func (n *node) hold(key uint64, bytes int64) {
	if n.cache.add(key, bytes) {
		n.fleet.objects[key] = append(n.fleet.objects[key], n)
	}
}

// unhold removes an object from both, and returns its size.
func (n *node) unhold(key uint64) int64 {
	bytes, had := n.cache.remove(key)
	if !had {
		return 0
	}
	if at := removeUnordered(n.fleet.objects[key], n); len(at) == 0 {
		delete(n.fleet.objects, key)
	} else {
		n.fleet.objects[key] = at
	}
	return bytes
}

// holdOnly removes all objects but those in keys, which n must hold.
func (n *node) holdOnly(keys map[uint64]bool) {
	if len(keys) == len(n.cache.objects) {
		return
	}
	for key := range n.cache.objects {
		if !keys[key] {
			n.unhold(key)
		}
	}
}

// missing is how many bytes of the call's inputs n would have to fetch. holds is the number of an input that it is
// known to have, counted from 1; 0 for none.
func (n *node) missing(c *call, holds int) (bytes int64) {
	for i, o := range c.inputs {
		if i+1 != holds || o.hint {
			bytes += n.lacks(o)
		}
	}
	return bytes
}

// lacks is how many bytes of an object n neither has nor downloads.
func (n *node) lacks(o input) int64 {
	if n.link.download(o.key) != nil {
		return 0
	}
	if n.cache.filter.lacks(o.key) {
		return o.bytes
	}
	has, ok := n.cache.objects[o.key]
	if ok && (!o.hint || o.guessed) {
		return 0
	}
	return max(o.bytes-has, 0) // it may have only some ranges
}

// filter tells quickly that a node does not have an object, which is true of most nodes. It is a Bloom filter with
// one hash. It is built again after many objects were removed.
type filter struct {
	bits [8]uint64
	gone int // objects removed since it was built
}

// filterGone is the least number of removed objects after which the filter is built again.
const filterGone = 16

func (f *filter) add(key uint64) { f.bits[key>>6&7] |= 1 << (key & 63) }

func (f *filter) lacks(key uint64) bool { return f.bits[key>>6&7]&(1<<(key&63)) == 0 }

// ghosts remembers the objects that a node's cache has evicted, until it has evicted as many bytes again (as ARC
// does: Megiddo and Modha, FAST 2003). If an object is fetched again in that time, a cache of twice the size would
// still have had it. The share of such objects sets the cost of further evictions.
type ghosts struct {
	// limit is what the cache held when it last evicted an object, in bytes; 0 if it never did. It limits the bytes
	// that are remembered. It also stands for the size of the cache if the node does not report one.
	limit int64
	queue []ghost // oldest first
	bytes int64
}

type ghost struct {
	key   uint64 // hash of the object's key
	bytes int64
}

// maxGhosts is how many objects are remembered of one node.
const maxGhosts = 1024

// evicted remembers an object that was evicted. For each one that it forgets, refetchRate learns that the object did
// not come back.
func (g *ghosts) evicted(key uint64, bytes, held int64, refetchRate *ewma) {
	g.limit = max(held, 1)
	g.queue, g.bytes = append(g.queue, ghost{key, bytes}), g.bytes+bytes
	for g.bytes > g.limit || len(g.queue) > maxGhosts {
		g.bytes -= g.queue[0].bytes
		g.queue = g.queue[1:]
		refetchRate.add(0)
	}
}

// fetched tells refetchRate that an object was fetched again, if it was remembered.
func (g *ghosts) fetched(key uint64, refetchRate *ewma) {
	for i := range g.queue {
		if g.queue[i].key == key {
			g.bytes -= g.queue[i].bytes
			g.queue = append(g.queue[:i], g.queue[i+1:]...)
			refetchRate.add(1)
			return
		}
	}
}
