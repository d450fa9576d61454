package zoned

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/zonesched/admin"
)

// The next leader knows the calls of the failed one.
func TestHourOutlivesTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		lead, follow := b.scheduler("a", nil), b.scheduler("b", nil)
		b.worker("n1", 2, lead, follow)
		b.mustRun(lead, "i1")
		b.mustRun(follow, "i2")
		polltest.Until(t, "the standby has received both calls", func() bool {
			return follow.Predictor.View().Stats.Usable == 2
		})
		lead.Kill()
		var v admin.HourView
		polltest.Until(t, "the standby leads", func() bool {
			var err error
			v, err = follow.Admin.Hour(b.ctx, "z", "t/f")
			if err != nil && !errors.Is(err, api.ErrUnavailable) {
				t.Fatal(err)
			}
			return err == nil
		})
		calls := uint32(0)
		for i := range v.Minutes { // two if the clock has just begun another one
			calls += v.Minutes[i].Calls
		}
		if calls != 2 || v.Zone != "z" || v.Since.IsZero() || v.Minutes[0].P50Ms <= 0 {
			t.Errorf("%+v", v)
		}
	})
}
