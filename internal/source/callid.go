package source

import (
	"fmt"
	"strconv"

	"github.com/rubato-faas/rubato/api"
)

// The ID of a call is a ULID, the lane and the source's ID. So a new leader can tell from the nodes' reports which
// lanes are still busy.
const (
	laneFrom = 26
	laneLen  = 2
	idLen    = laneFrom + laneLen + api.SourceIDLen
)

// priority is in the lowest class: messages can wait at the broker, while the callers of other calls cannot.
const priority = 3

// Describe gives the call of a batch its ID, which it derives from a new ULID, its priority and its affinity key.
func (b *Batch) Describe(inv *api.Invocation, ulid string, s *api.EventSource) {
	inv.ID, inv.Priority, inv.Batch = CallID(ulid, s.ID, b.Lane), priority, true
	inv.Retry = b.repeats
	inv.Stalled = b.stalled
	if s.Order != api.OrderNone {
		inv.Affinity = fmt.Sprint(s.ID, "/", b.Lane)
	}
}

// CallID extends a new ULID. It needs all of it: a call whose ID has been used gets that call's result, and does not
// run.
func CallID(ulid, sourceID string, lane int) string {
	return fmt.Sprintf("%s%0*d%s", ulid, laneLen, lane, sourceID)
}

// LaneOfCall returns the lane of a call whose ID ends with the source's, or the empty set if CallID has not made it.
func LaneOfCall(id string) LaneSet {
	if len(id) != idLen {
		return 0
	}
	lane, err := strconv.ParseUint(id[laneFrom:laneFrom+laneLen], 10, 8)
	if err != nil {
		return 0
	}
	return 1 << lane
}
