package zoned

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

func TestCallHistoriesOutliveAllSchedulers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, key := newBed(t), objectstore.ZoneHistoriesKey("z")
		damaged, err := b.store.Put(b.ctx, key, strings.NewReader("damaged"))
		if err != nil {
			t.Fatal(err)
		}
		a := b.scheduler("a", nil)
		b.worker("n1", 4, a)
		b.mustRun(a, "i1")
		<-time.After(historiesInterval)
		polltest.Until(t, "the histories are stored", func() bool {
			info, err := b.store.Stat(b.ctx, key)
			return err == nil && info.Bytes != damaged.Bytes
		})
		a.Kill()
		a.wait()
		next := b.scheduler("b", nil)
		polltest.Until(t, "the next leader expects a call", func() bool {
			use, err := next.Admin.Use(b.ctx, "z", "t/f")
			return err == nil && use.Starts.NextChance > 0
		})
	})
}
