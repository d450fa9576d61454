package zoned

import (
	"sync"
	"time"
	"unsafe"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/zonesched/internal/recent"
)

const (
	// nestedTTL is how long the response to a nested request is kept. Its node gives up earlier.
	nestedTTL = 2 * wire.NestedTimeout
	// maxNestedBytes limits these responses. Beyond it, the tenant with the most bytes loses its oldest one.
	maxNestedBytes = 32 << 20
)

// nestedRequests are the nested requests that this scheduler serves or has served recently. With them, a node can ask
// again after a reconnect, and its call still runs once. It is safe for concurrent use.
type nestedRequests struct {
	mu sync.Mutex
	// active has the epoch under which each request arrived. A scheduler that leads again may get a request back that
	// it is still handing over.
	active    map[nestedKey]api.Epoch
	responses *recent.Cache[nestedKey, *wire.NestedResponse]
	// resent has the requests about which their node has asked again, and whether they have completed. A frozen server
	// can deliver a copy of them after their response has expired.
	resent *recent.Cache[nestedKey, *bool]
}

type nestedKey struct{ node, id string }

func newNestedRequests() *nestedRequests {
	return &nestedRequests{
		active:    map[nestedKey]api.Epoch{},
		responses: recent.New[nestedKey, *wire.NestedResponse](nestedTTL, maxNestedBytes),
		resent:    recent.New[nestedKey, *bool](recent.ResentTTL, recent.MaxResentBytes),
	}
}

// begin notes a request, and returns false if another copy of it has arrived before.
func (r *nestedRequests) begin(m *wire.NestedRequest, epoch api.Epoch) (isNew bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	key := nestedKey{m.Node, m.ID}
	since, active := r.active[key]
	_, completed := r.responses.Get(time.Now(), key)
	resentCompleted, wasResent := r.resent.Get(time.Now(), key)
	isLateCopy := wasResent && *resentCompleted
	if completed || isLateCopy || active && since == epoch {
		return false
	}
	r.active[key] = epoch
	return true
}

// end keeps the response to a request. a is nil if the next leader serves it.
func (r *nestedRequests) end(m *wire.NestedRequest, epoch api.Epoch, a *wire.NestedResponse) {
	r.mu.Lock()
	defer r.mu.Unlock()
	key := nestedKey{m.Node, m.ID}
	if r.active[key] == epoch {
		delete(r.active, key)
	}
	if a != nil {
		bytes := int(unsafe.Sizeof(*a)) + cap(a.Body.Data) + recent.HeaderBytes(a.Header) + recent.StringBytes(m.Node, m.ID)
		r.responses.Put(time.Now(), m.Tenant, key, a, bytes)
		if completed, wasResent := r.resent.Get(time.Now(), key); wasResent {
			*completed = true
		}
	}
}

// find returns the kept response to a request, or else whether the request has certainly not arrived within
// nestedTTL. It notes the request as resent.
func (r *nestedRequests) find(m *wire.NestedRequest) (kept *wire.NestedResponse, neverArrived bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	key, now := nestedKey{m.Node, m.ID}, time.Now()
	kept, completed := r.responses.Get(now, key)
	r.resent.Put(now, m.Tenant, key, new(completed), recent.StringBytes(m.Node, m.ID))
	_, active := r.active[key]
	mayBeEvicted := now.Sub(r.responses.LastEviction().At) < nestedTTL
	return kept, !completed && !active && !mayBeEvicted
}

// expire frees the memory of old responses.
func (r *nestedRequests) expire() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.responses.Expire(time.Now())
	r.resent.Expire(time.Now())
}
