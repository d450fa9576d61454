// Package recent keeps the responses of completed calls for a while, for callers that ask again. A Cache is limited by
// age and by bytes, and is fair: when it is full, the tenant with the most bytes loses its oldest entry, so no tenant
// evicts those of others. It has no goroutine, clock or I/O, and is not safe for concurrent use. The zone's core, its
// callers and its nested calls each have one.
package recent

import (
	"container/heap"
	"time"
	"unsafe"
)

// Limits of a cache with the IDs of requests that were sent again, by which a leader recognizes their late copies.
const (
	// ResentTTL exceeds the 15 minutes for which Linux retransmits.
	ResentTTL = 20 * time.Minute
	// MaxResentBytes is enough for about 70,000 IDs. The late copy of an evicted one runs its call again.
	MaxResentBytes = 16 << 20
)

// Cache maps keys to values that expire. Make one with New.
type Cache[K comparable, V any] struct {
	ttl      time.Duration
	maxBytes int

	byKey          map[K]*entry[K, V]
	oldest, newest *entry[K, V]
	bytes          int
	owners         map[string]*owner[K, V] // by tenant
	most           owners[K, V]
	evicted        Eviction
}

type entry[K comparable, V any] struct {
	key          K
	value        V
	bytes        int
	at           time.Time
	owner        *owner[K, V]
	older, newer *entry[K, V]
}

// owner is a tenant with entries.
type owner[K comparable, V any] struct {
	tenant  string
	bytes   int
	entries []*entry[K, V] // oldest first, never empty
	pos     int            // in the heap
}

// Eviction describes an entry that was removed before it expired, since the cache was full.
type Eviction struct {
	At     time.Time // zero if there was none
	Age    time.Duration
	Tenant string
}

// New returns an empty cache. Its entries expire after ttl, and take at most about maxBytes of memory.
func New[K comparable, V any](ttl time.Duration, maxBytes int) *Cache[K, V] {
	return &Cache[K, V]{ttl: ttl, maxBytes: maxBytes, byKey: map[K]*entry[K, V]{}, owners: map[string]*owner[K, V]{}}
}

// Get returns the value of a key, unless it has expired.
func (c *Cache[K, V]) Get(now time.Time, key K) (value V, ok bool) {
	e := c.byKey[key]
	if e == nil || now.Sub(e.at) > c.ttl {
		return value, false
	}
	return e.value, true
}

// Put adds an entry of a tenant, unless the key has one. bytes is the memory that key and value point to. The cache
// adds its own.
func (c *Cache[K, V]) Put(now time.Time, tenant string, key K, value V, bytes int) {
	c.Expire(now) // this also removes an old entry with the same key
	if c.byKey[key] != nil {
		return
	}
	e := &entry[K, V]{key: key, value: value, at: now, older: c.newest}
	// The map and the owner's list grow by doubling, so each needs up to twice the size of its elements.
	e.bytes = bytes + int(unsafe.Sizeof(*e)+2*(unsafe.Sizeof(key)+2*unsafe.Sizeof(e)))
	if c.newest == nil {
		c.oldest = e
	} else {
		c.newest.newer = e
	}
	c.newest = e
	c.byKey[key] = e
	c.bytes += e.bytes
	c.charge(tenant, e)
	for c.bytes > c.maxBytes {
		largest := c.most[0]
		c.evicted = Eviction{At: now, Age: now.Sub(largest.entries[0].at), Tenant: largest.tenant}
		c.drop(largest)
	}
}

// charge adds a new entry to those of its tenant.
func (c *Cache[K, V]) charge(tenant string, e *entry[K, V]) {
	o := c.owners[tenant]
	if o == nil {
		e.owner = &owner[K, V]{tenant: tenant, entries: []*entry[K, V]{e}, bytes: e.bytes}
		c.owners[tenant] = e.owner
		heap.Push(&c.most, e.owner)
		return
	}
	e.owner = o
	o.entries = append(o.entries, e)
	o.bytes += e.bytes
	heap.Fix(&c.most, o.pos)
}

// Expire frees the memory of the entries that have expired.
func (c *Cache[K, V]) Expire(now time.Time) {
	for c.oldest != nil && now.Sub(c.oldest.at) > c.ttl {
		c.drop(c.oldest.owner) // the oldest entry of all is also the oldest of its owner
	}
}

// Purge removes the entries of a tenant.
func (c *Cache[K, V]) Purge(tenant string) {
	for c.owners[tenant] != nil {
		c.drop(c.owners[tenant])
	}
}

// Values yields all values, the oldest first.
func (c *Cache[K, V]) Values(yield func(V) bool) {
	for e := c.oldest; e != nil && yield(e.value); {
		e = e.newer
	}
}

// LastEviction returns the latest one.
func (c *Cache[K, V]) LastEviction() Eviction { return c.evicted }

// drop removes the oldest entry of an owner.
func (c *Cache[K, V]) drop(o *owner[K, V]) {
	e := o.entries[0]
	if e.older == nil {
		c.oldest = e.newer
	} else {
		e.older.newer = e.newer
	}
	if e.newer == nil {
		c.newest = e.older
	} else {
		e.newer.older = e.older
	}
	delete(c.byKey, e.key)
	c.bytes -= e.bytes
	o.entries[0] = nil
	o.entries = o.entries[1:]
	o.bytes -= e.bytes
	if len(o.entries) > 0 {
		heap.Fix(&c.most, o.pos)
		return
	}
	heap.Remove(&c.most, o.pos)
	delete(c.owners, o.tenant)
}

// owners is a heap. The owner with the most bytes is first, and among equal ones that with the oldest entry.
type owners[K comparable, V any] []*owner[K, V]

func (h owners[K, V]) Len() int { return len(h) }

func (h owners[K, V]) Less(i, j int) bool {
	if h[i].bytes != h[j].bytes {
		return h[i].bytes > h[j].bytes
	}
	return h[i].entries[0].at.Before(h[j].entries[0].at)
}

func (h owners[K, V]) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].pos, h[j].pos = i, j
}

// Push serves container/heap.
func (h *owners[K, V]) Push(x any) {
	o := x.(*owner[K, V])
	o.pos = len(*h)
	*h = append(*h, o)
}

// Pop serves container/heap.
func (h *owners[K, V]) Pop() any {
	o := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return o
}
