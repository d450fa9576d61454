package scenario

import (
	"strings"
	"testing"
)

func TestCallsLeaveASickNode(t *testing.T) {
	const text = `
name: sick
duration: 70s
warmup: 10s
functions:
  - {name: app, count: 4, run: 80ms, spread: .3, start: 200ms, timeout: 2s, calls: {per_s: 40}}
zones:
  - {name: z, nodes: [{class: a, count: 4, slots: 2, cores: 2}]}
changes:
  - {at: 10s, class: a, sick: {SICK, nodes: 1}}
`
	for _, sick := range []string{"fail: 1", "fail: .3", "hang: 1"} {
		r := compared(t, "all", strings.Replace(text, "SICK", sick, 1))
		if r.Failed == 0 || r.Failed > r.Calls/50 || r.Rejected > 0 {
			t.Errorf("%s: %d of %d calls have failed, and %d were rejected", sick, r.Failed, r.Calls, r.Rejected)
		}
	}
}
