package zoned

import (
	"encoding/json"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/zonesched/admin"
)

// A standby decodes the leader's views and encodes them again for its gateway. That must not change them.
func TestViewsSurviveTheWayThroughAStandby(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		lead, follow := b.scheduler("a", nil), b.scheduler("b", nil)
		w := b.worker("n1", 1, lead, follow)
		b.learned(lead, 20)
		w.holdAll()
		b.ask(b.ctx, lead, invocation("runs"))
		b.ask(b.ctx, lead, invocation("waits"))
		synctest.Wait()
		views := func(c *admin.Client) (out []string) {
			add := func(v any, err error) {
				raw, jsonErr := json.Marshal(v)
				b.must(errors.Join(err, jsonErr))
				out = append(out, string(raw))
			}
			add(c.Zone(b.ctx, "z"))
			add(c.Nodes(b.ctx, "z"))
			add(c.LargestNodes(b.ctx, "z"))
			add(c.Explain(b.ctx, "z", "a19"))
			add(c.Decisions(b.ctx, "z", 0))
			add(c.Calls(b.ctx, "z", 0))
			add(c.Timeline(b.ctx, "z", 0, "t"))
			add(c.Hour(b.ctx, "z", "t/f"))
			add(c.Use(b.ctx, "z", "t/f"))
			add(c.Routes(b.ctx, "z", "t/f"))
			add(c.Model(b.ctx, "z", false))
			add(c.Modes(b.ctx, "z"))
			add(c.Prewarm(b.ctx, "z", "t/none", 1))
			add(c.Flush(b.ctx, "z"))
			add(c.HasCall(b.ctx, "z", "runs"))
			add(c.HeldCalls(b.ctx, "z", api.Epoch{}))
			add(c.ResendResults(b.ctx, "z"))
			return out
		}
		local, remote := views(lead.Admin), views(follow.Admin)
		for i := range local {
			if local[i] != remote[i] {
				t.Errorf("at the leader: %s\nat the standby: %s", local[i], remote[i])
			}
		}
	})
}
