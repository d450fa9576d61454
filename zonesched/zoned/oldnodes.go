package zoned

import (
	"fmt"

	"github.com/rubato-faas/rubato/api/wire"
)

// rejectNode makes the heartbeat of a node of an unsupported release say that it drains, and why. So the node gets no
// calls, and "rubato doctor" names it.
func (s *scheduler) rejectNode(hb *wire.Heartbeat) {
	s.rejections.Do(func() {
		s.deps.Log.Error("node rejected", "err", wire.TooOldError(fmt.Sprintf("node %.80s", hb.Node)))
	})
	hb.Draining, hb.HealthCheck.Remarks = true, []wire.Remark{wire.TooOldRemark("")}
}
