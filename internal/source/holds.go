package source

import (
	"slices"
	"time"
)

const (
	// HoldInterval is how often a new consumer asks its zone which calls of earlier ones still run, and ForwardedInterval
	// how often it asks another zone about one of them.
	HoldInterval      = 25 * time.Millisecond
	ForwardedInterval = 250 * time.Millisecond
	// reportTimeout limits its wait for the reports of nodes and zones, and ForwardedTimeout one question to another zone.
	// After them, a batch can run concurrently with its repetition.
	reportTimeout    = 5 * time.Second
	ForwardedTimeout = time.Second
)

// Holds decides when a new consumer may use each lane: when no call of an earlier consumer runs in it, of this leader
// or another. It is not safe for concurrent use.
type Holds struct {
	began time.Time
	held  LaneSet
	// forwarded has the calls that other zones have reported, with true until they are completed. This zone forgets them
	// after some seconds, and never learns of their end.
	forwarded map[string]bool
}

// NewHolds holds all lanes.
func NewHolds(now time.Time) *Holds {
	return &Holds{began: now, held: AllLanes, forwarded: map[string]bool{}}
}

// Update takes the source's unfinished calls, each with "" or the other zone that has it. Unless complete, some nodes
// or zones have not reported yet. It returns the lanes for EvRelease, and the IDs of the forwarded calls that are new.
// The caller asks their zones about them, until it calls Completed.
func (h *Holds) Update(now time.Time, calls map[string]string, complete bool) (release LaneSet, forwarded []string) {
	if !complete && now.Sub(h.began) < reportTimeout {
		return 0, nil
	}
	var busy LaneSet
	for id, zone := range calls {
		if _, known := h.forwarded[id]; zone == "" {
			busy |= LaneOfCall(id)
		} else if !known {
			h.forwarded[id], forwarded = true, append(forwarded, id)
		}
	}
	for id, running := range h.forwarded {
		if running {
			busy |= LaneOfCall(id)
		}
	}
	slices.Sort(forwarded)
	release, h.held = h.held&^busy, h.held&busy
	return release, forwarded
}

// Completed notes that the other zone no longer has a forwarded call, or does not reply.
func (h *Holds) Completed(id string) { h.forwarded[id] = false }

// Released reports whether Update has released all lanes.
func (h *Holds) Released() bool { return h.held == 0 }
