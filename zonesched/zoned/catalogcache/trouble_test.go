package catalogcache

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

func TestCopyThatDoesNotFollowIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c Cache
		reportedAfter := func(minutes int) bool {
			for range minutes {
				c.Announced(7)
				<-time.After(time.Minute)
			}
			return c.Remarks() != nil
		}
		if reportedAfter(9) || !reportedAfter(3) {
			t.Error("want a report after ten minutes")
		}
		<-time.After(time.Hour)
		if reportedAfter(0) || reportedAfter(1) {
			t.Error("the time without a link counts")
		}
		c.revision.Store(7)
		if reportedAfter(30) {
			t.Error("a current copy is reported")
		}
		c.trouble.replied(&wire.CatalogChanges{Code: api.CodeInvalid})
		if !reportedAfter(0) {
			t.Error("a rejection is not reported")
		}
	})
}
