package proof

import (
	"math"
	"math/bits"
	"slices"
	"sort"

	"github.com/rubato-faas/rubato/api/wire"
)

const (
	// maxRoutes limits a Book. One more route evicts the one that has been unchanged for the longest time.
	maxRoutes = 1024
	// maxChanges limits the proofs in one response. The rest follow in later ones.
	maxChanges = 64
	// probation is how many successes in a row a withdrawn proof needs to return.
	probation = 10
	// leastLnRatio is the smallest difference between two run times that counts.
	leastLnRatio = 0.1
	// Results count as at least leastBytes, and as small up to smallBytes.
	leastBytes, smallBytes = 2 << 10, 16 << 10
)

// Book has the proofs that a zone gives for one tenant.
type Book struct {
	routes []*route // in order of Seq
	byID   map[uint64]*route
	seq    uint64
	// doubted has a mark for each route that was evicted without a proof. It begins on probation if it returns.
	doubted [4 * maxRoutes]bool
}

type route struct {
	sent      wire.Proof
	runs      mean   // of its successes
	bytes     uint32 // the largest recent result
	owed      int    // successes until it is proven
	failedFor string // the zone whose call failed first
	confirmed bool   // another zone's call has failed too
}

// Succeeded notes a success, and the size of its result. Only small results give the proof a run time, since a site
// that goes by that alone cannot price others.
func (b *Book) Succeeded(id uint64, runMs float64, bytes uint32) {
	r := b.route(id)
	r.runs.add(runMs)
	r.owed = max(r.owed-1, 0)
	if bytes > smallBytes {
		r.owed = probation
	}
	r.bytes = max(bytes, r.bytes-r.bytes/4, leastBytes)
	b.publish(r)
}

// Failed notes the failure of a call that a zone has forwarded.
func (b *Book) Failed(id uint64, zone string) {
	r := b.route(id)
	r.owed = probation
	if r.failedFor == "" {
		r.failedFor = zone
	}
	r.confirmed = r.confirmed || zone != r.failedFor
	b.publish(r)
}

func (b *Book) route(id uint64) *route {
	if r := b.byID[id]; r != nil {
		return r
	}
	if b.byID == nil {
		b.byID = map[uint64]*route{}
	}
	if len(b.routes) == maxRoutes {
		oldest := b.routes[0]
		if oldest.owed > 0 {
			*b.doubt(oldest.sent.ID) = true
		}
		delete(b.byID, oldest.sent.ID)
		b.routes = slices.Delete(b.routes, 0, 1)
	}
	r := &route{sent: wire.Proof{ID: id}}
	if *b.doubt(id) {
		r.owed = probation
	}
	b.byID[id] = r
	return r
}

func (b *Book) doubt(id uint64) *bool { return &b.doubted[id%uint64(len(b.doubted))] }

// publish gives a route the next sequence number if its state has changed, or its run time clearly has.
func (b *Book) publish(r *route) {
	next := wire.Proof{ID: r.sent.ID, Bytes: r.bytes, Fails: r.confirmed && r.runs.samples == 0}
	if r.owed == 0 {
		next.RunMs = float32(math.Exp(r.runs.ln))
	}
	sameTime := math.Abs(float64(next.RunMs-r.sent.RunMs)) <= 2*leastLnRatio*float64(r.sent.RunMs)
	sameSize := bits.Len32(next.Bytes) == bits.Len32(r.sent.Bytes)
	if r.sent.Seq != 0 && next.Fails == r.sent.Fails && sameTime && sameSize {
		return
	}
	b.seq++
	next.Seq = b.seq
	r.sent = next
	b.routes = slices.DeleteFunc(b.routes, func(other *route) bool { return other == r })
	b.routes = append(b.routes, r)
}

// Since returns the changes from a sequence number on, the oldest first.
func (b *Book) Since(seq uint64) (changes []wire.Proof) {
	from := sort.Search(len(b.routes), func(i int) bool { return b.routes[i].sent.Seq >= seq })
	for _, r := range b.routes[from:min(from+maxChanges, len(b.routes))] {
		changes = append(changes, r.sent)
	}
	return changes
}
