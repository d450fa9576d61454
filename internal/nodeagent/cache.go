package nodeagent

import (
	"container/list"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// object is an input that is cached, or being fetched.
type object struct {
	key     string
	bytes   int64
	present bool
	pins    int // calls that use it; while there are any, it is not evicted
	waiting []*run
	tenant  string        // of the call that has caused its fetch
	fetchAt time.Time     // when its fetch began
	lruElem *list.Element // in Node.used
	// Of entries of the S3 proxy: when a use last counted for popularity, and until when it is evicted last.
	countedAt, keepUntil time.Time
}

// mark is what the object adds to Node.objectSum.
func (o *object) mark() uint64 {
	if o.bytes < api.LocalityBytes {
		return 0
	}
	return api.ObjectMark(api.Hash(o.key), o.bytes)
}

// maxObjects limits the number of cached objects, however small they are, since each is a file in the same directory.
const maxObjects = 1 << 17

// trim evicts objects while the cache exceeds its limits. Objects that running calls use stay, so the cache can
// exceed its limit while they run.
func (n *Node) trim(out []Action) []Action {
	for n.bytes > n.cfg.CacheBytes || len(n.objs) > maxObjects {
		o := n.leastUsed()
		if o == nil {
			return out
		}
		out = n.dropObject(o, out)
	}
	return out
}

// evictionSample is how many of the least recently used objects an eviction chooses from.
const evictionSample = 64

// leastUsed returns the object to evict next: the one that was used least often recently. It returns nil if all are in
// use.
func (n *Node) leastUsed() *object {
	var least *object
	var uses uint32
	for e, seen := n.used.Front(), 0; e != nil && seen < evictionSample; e = e.Next() {
		o := e.Value.(*object)
		if !o.present || o.pins > 0 {
			continue
		}
		seen++
		c := n.popular.counts[o.key]
		if n.now.Before(o.keepUntil) {
			c = math.MaxUint32
		}
		if least == nil || c < uses {
			least, uses = o, c
		}
	}
	return least
}

// newObject adds an object that will be fetched. forget removes it.
func (n *Node) newObject(in *api.Object) *object {
	o := &object{key: in.Key, bytes: in.Bytes}
	n.objs[o.key], o.lruElem = o, n.used.PushBack(o)
	n.bytes += o.bytes
	return o
}

func (n *Node) forget(o *object) {
	delete(n.objs, o.key)
	if o.present {
		n.objectSum -= o.mark()
	}
	n.used.Remove(o.lruElem)
	n.bytes -= o.bytes
	n.noteRemoved(o.key)
}

func (n *Node) dropObject(o *object, out []Action) []Action {
	n.forget(o)
	return append(out, Action{Kind: ActDropObject, Key: o.key})
}

// noteRemoved and noteAdded keep only the last change of each key: the zone handles added objects before removed ones.
func (n *Node) noteRemoved(key string) {
	n.newObjects = slices.DeleteFunc(n.newObjects, func(o api.Object) bool { return o.Key == key })
	n.evicted = append(n.evicted, key)
}

func (n *Node) noteAdded(o *object) {
	n.objectSum += o.mark()
	n.evicted = slices.DeleteFunc(n.evicted, func(k string) bool { return k == o.key })
	if o.bytes >= api.LocalityBytes {
		n.newObjects = slices.DeleteFunc(n.newObjects, func(x api.Object) bool { return x.Key == o.key })
		n.newObjects = append(n.newObjects, api.Object{Key: o.key, Bytes: o.bytes})
	}
}

// flush empties all caches, except what running calls use.
func (n *Node) flush(out []Action) []Action {
	for _, k := range slices.Sorted(maps.Keys(n.objs)) {
		if o := n.objs[k]; o.present && o.pins == 0 {
			out = n.dropObject(o, out)
		}
	}
	out = n.dropIdle(n.pool.all, out)
	for _, d := range slices.Sorted(maps.Keys(n.arts)) {
		a := n.arts[d]
		if a.inFlight == 0 && !n.artifactBusy(d) {
			out = n.dropArtifact(a, out)
		}
	}
	clear(n.failures)
	n.flushed++
	return n.report(out)
}

// Objects lists the cached objects that count for locality, for a scheduler whose list differs. The most recently used
// ones come first.
func (n *Node) Objects() (l wire.Objects) {
	for e := n.used.Back(); e != nil && len(l.Keys) < wire.MaxListed; e = e.Prev() {
		if o := e.Value.(*object); o.present && o.bytes >= api.LocalityBytes {
			l.Keys, l.Bytes = append(l.Keys, api.Hash(o.key)), append(l.Bytes, o.bytes)
		}
	}
	return l
}

// withDeltas adds what changed since the last completion, so that the zone need not wait for a report.
// Each change is the full state of a function. So the next report repairs what was lost, or did not fit into the
// message.
func (n *Node) withDeltas(now time.Time, c *wire.Completion) *wire.Completion {
	cp := *c
	keys := make([]string, 0, 8) // usually on the stack
	for k := range n.touched {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	for _, k := range keys {
		cp.Sandboxes = append(cp.Sandboxes, n.sandboxReport(now, k))
		n.listing.repeat(k)
	}
	n.takeObjectDeltas(&cp)
	clear(n.touched)
	return &cp
}

func (n *Node) takeObjectDeltas(to *wire.Completion) {
	to.Objects = n.newObjects[:min(len(n.newObjects), wire.MaxObjects)]
	to.Evicted = n.evicted[:min(len(n.evicted), wire.MaxObjects)]
	n.newObjects, n.evicted = nil, nil
}
