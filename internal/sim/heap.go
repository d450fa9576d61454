package sim

// kind tags an event. The numbers are part of the trace hash.
type kind uint8

const (
	evTick      kind = iota // the zone's tick
	evDo                    // a function passed to At. ref: payload
	evArrival               // the next call of a stream. ref: stream
	evTrace                 // the next recorded call of the zone
	evChange                // a change of the world. ref: index into Config.Changes
	evWake                  // a wake-up for the zone's core. ref: call, aux: its serial, gen
	evReport                // a node's heartbeat reaches the zone. ref: payload
	evComplete              // a completion reaches the zone. ref: payload
	evRun                   // a dispatch reaches its node. ref: payload
	evCancel                // a cancel reaches its node. ref: payload
	evAck                   // an acknowledgement reaches its node. ref: payload
	evHello                 // a leader's first message reaches a node. ref: payload
	evRelist                // its request for all sandboxes reaches a node. ref: payload
	evBeat                  // a node's tick
	evCPU                   // the first of a node's computations ends. gen
	evLink                  // the first of a node's transfers ends. gen
	evNode                  // a delayed event for a node's core. ref: payload
	evDeadline              // a deadline that a node's core asked for. aux: serial of the run, gen
	evCrash                 // a node crashes
	evRestart               // a crashed node starts again
	evForward               // a call comes from another zone. ref: payload
	evForwarded             // the response to a call that went to another zone. ref: payload
	evGrant                 // another zone's grant. ref: payload
	evShares                // the coordinator's shares. ref: payload
	evDigest                // a zone's digest reaches the coordinator. ref: payload
	evPlan                  // a wake-up for the coordinator's core. gen
	evOffer                 // a zone's trees reach the coordinator. ref: payload
	evPool                  // the pool reaches a zone. ref: payload
	evSearch                // continue the search for a stream's next call. ref: stream
	evCallers               // the number of a closed stream's callers changes. ref: stream
	evCall                  // a caller of a closed stream calls. ref: stream, node: caller, gen: its turn
	evPing                  // a ping, or the message of a forwarded call, comes from another zone. ref: payload
	evReceipt               // its receipt. ref: payload
	evDownload              // an order to download reaches its node. ref: payload
)

func (k kind) hasPayload() bool {
	switch k {
	case evDo, evReport, evComplete, evRun, evCancel, evAck, evHello, evNode, evForward, evForwarded, evGrant, evShares,
		evRelist,
		evDigest, evOffer, evPool, evPing, evReceipt, evDownload:
		return true
	}
	return false
}

// event is one entry of a heap. It has 40 bytes and no pointers, so the garbage collector does not scan heaps of a
// million events. Larger data is a payload, found by its index.
type event struct {
	at   int64 // ns of virtual time
	seq  uint64
	aux  uint64
	node int32
	ref  int32
	gen  uint32
	kind kind
}

func (e *event) before(o *event) bool { return e.at < o.at || e.at == o.at && e.seq < o.seq }

// heap is a 4-ary heap. It has half the levels of a binary heap, and four children lie in two or three cache lines.
type heap []event

func (h *heap) push(e event) {
	*h = append(*h, e)
	h.up(len(*h) - 1)
}

func (h heap) up(i int) {
	e := h[i]
	for i > 0 {
		p := (i - 1) / 4
		if !e.before(&h[p]) {
			break
		}
		h[i] = h[p]
		i = p
	}
	h[i] = e
}

func (h *heap) pop() event {
	old := *h
	top, n := old[0], len(old)-1
	old[0] = old[n]
	*h = old[:n]
	if n > 1 {
		h.down(0)
	}
	return top
}

func (h heap) down(i int) {
	e := h[i]
	for {
		first := 4*i + 1
		if first >= len(h) {
			break
		}
		least := first
		for c := first + 1; c < min(first+4, len(h)); c++ {
			if h[c].before(&h[least]) {
				least = c
			}
		}
		if !h[least].before(&e) {
			break
		}
		h[i] = h[least]
		i = least
	}
	h[i] = e
}

// sweep removes all stale events.
func (h *heap) sweep(stale func(*event) bool) {
	kept := (*h)[:0]
	for i := range *h {
		if !stale(&(*h)[i]) {
			kept = append(kept, (*h)[i])
		}
	}
	*h = kept
	for i := (len(kept) - 2) / 4; i >= 0 && len(kept) > 1; i-- {
		kept.down(i)
	}
}

// arena stores the payloads of future events.
type arena struct {
	items []any
	free  []int32
}

func (a *arena) put(x any) int32 {
	if n := len(a.free); n > 0 {
		i := a.free[n-1]
		a.free = a.free[:n-1]
		a.items[i] = x
		return i
	}
	a.items = append(a.items, x)
	return int32(len(a.items) - 1)
}

func (a *arena) take(i int32) any {
	x := a.items[i]
	a.items[i] = nil
	a.free = append(a.free, i)
	return x
}
