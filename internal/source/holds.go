package source

import (
	"slices"
	"time"
)

const (
	// HoldInterval is how often a new consumer asks its zone which calls of earlier ones still run.
	HoldInterval = 25 * time.Millisecond
	// reportTimeout limits its wait for the reports of nodes and zones. After it, a batch can run concurrently with its
	// repetition.
	reportTimeout = 5 * time.Second
	// ForwardedInterval is how often it asks another zone about a forwarded call.
	ForwardedInterval = 250 * time.Millisecond
	// ForwardedTimeout limits one such question.
	ForwardedTimeout = time.Second
	// After maxMisses questions in a row that do not find the call, it counts as completed. One is not enough: it may
	// be lost, or a replaced leader of that zone may reply first.
	maxMisses = 2
)

// Holds decides when a new consumer may use each lane: when no call of an earlier consumer runs in it, of this leader
// or another. It is not safe for concurrent use.
type Holds struct {
	began time.Time
	held  LaneSet
	// forwarded has the calls that other zones have reported, each with its misses. This zone forgets them after some
	// seconds, and never learns of their end.
	forwarded map[string]int
}

// NewHolds holds all lanes.
func NewHolds(now time.Time) *Holds {
	return &Holds{began: now, held: AllLanes, forwarded: map[string]int{}}
}

// Update takes the source's unfinished calls, each with "" or the other zone that has it. Unless complete, some nodes
// or zones have not reported yet. It returns the lanes for EvRelease, and the IDs of the forwarded calls that are new.
// The caller asks their zones about them, and passes the results to Replied.
func (h *Holds) Update(now time.Time, calls map[string]string, complete bool) (release LaneSet, forwarded []string) {
	if !complete && now.Sub(h.began) < reportTimeout {
		return 0, nil
	}
	var busy LaneSet
	for id, zone := range calls {
		if _, known := h.forwarded[id]; zone == "" {
			busy |= LaneOfCall(id)
		} else if !known {
			h.forwarded[id], forwarded = 0, append(forwarded, id)
		}
	}
	for id, misses := range h.forwarded {
		if misses < maxMisses {
			busy |= LaneOfCall(id)
		}
	}
	slices.Sort(forwarded)
	release, h.held = h.held&^busy, h.held&busy
	return release, forwarded
}

// Replied notes whether the other zone has said that it still has a forwarded call. It reports whether to ask again.
func (h *Holds) Replied(id string, running bool) (askAgain bool) {
	if h.forwarded[id]++; running {
		h.forwarded[id] = 0
	}
	return h.forwarded[id] < maxMisses
}

// Released reports whether Update has released all lanes.
func (h *Holds) Released() bool { return h.held == 0 }
