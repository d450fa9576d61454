package globald

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/messaging"
)

func TestLargeTableIsNotAnnounced(t *testing.T) {
	t.Parallel()
	const zones = announcedShares + 4
	b := newBed(t, 1, func(c *Config) { c.Planner.PlanInterval = 100 * time.Millisecond }, nil)
	var last atomic.Pointer[wire.Announce]
	last.Store(&wire.Announce{})
	if _, err := b.bus.Subscribe(wire.SubjectAnnounce, "", func(m *messaging.Msg) {
		if a := new(wire.Announce); wire.Decode(m.Data, a) == nil {
			last.Store(a)
		}
	}); err != nil {
		t.Fatal(err)
	}
	seq := uint64(0)
	report := func() *wire.Announce {
		seq++
		for z := range zones {
			raw, err := wire.Encode(&api.Digest{Zone: fmt.Sprint("z", z), Seq: seq, Slots: 4})
			if err == nil {
				err = b.bus.Publish(wire.SubjectDigest, raw)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		return last.Load()
	}
	polltest.Until(t, "the table is left out", func() bool { a := report(); return len(a.Shares) == 0 && a.PullShares })
	ch := request[wire.CatalogChanges](b, wire.SubjectCatalog, pull("z7", 0))
	if len(ch.Shares) != 2 || ch.SharesRev == 0 {
		t.Errorf("z7 gets %v at revision %d, want one row from it and one to it", ch.Shares, ch.SharesRev)
	}
}
