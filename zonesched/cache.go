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
	filter  filter           // of objects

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

// remove removes an object and reports whether it was cached.
func (ca *cache) remove(key uint64) bool {
	bytes, had := ca.objects[key]
	if !had {
		return false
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
	return true
}

// hold adds an object to n's cache and to the fleet's index.
func (n *node) hold(key uint64, bytes int64) {
	if n.cache.add(key, bytes) {
		n.fleet.objects[key] = append(n.fleet.objects[key], n)
	}
}

// unhold removes an object from both.
func (n *node) unhold(key uint64) {
	had := n.cache.remove(key)
	if !had {
		return
	}
	if at := removeUnordered(n.fleet.objects[key], n); len(at) == 0 {
		delete(n.fleet.objects, key)
	} else {
		n.fleet.objects[key] = at
	}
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
