package globald

import (
	"fmt"
	"slices"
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
	// Zones register concurrently, so the table can be too large before it has this one.
	var ch wire.CatalogChanges
	polltest.Until(t, "the table has rows for z7", func() bool {
		report()
		ch = request[wire.CatalogChanges](b, wire.SubjectCatalog, pull("z7", 0))
		return len(ch.Shares) >= 2
	})
	if len(ch.Shares) != 2 || ch.SharesRev == 0 {
		t.Errorf("z7 gets %v at revision %d, want one row from it and one to it", ch.Shares, ch.SharesRev)
	}
}

// Zones pull the links that the table has no space for, and lose those of a zone that turns home zones off.
func TestZonesPullUnstoredLinks(t *testing.T) {
	t.Parallel()
	const zones = 40
	b := newBed(t, 1, func(c *Config) { c.Planner.PlanInterval = 100 * time.Millisecond }, nil)
	var seq, since uint64
	for _, siblings := range []int{zones, zones - 1} {
		polltest.Until(t, "the last zone has all its links", func() bool {
			seq++
			for z := range zones {
				d := &api.Digest{Zone: fmt.Sprint("z", z), Region: "eu", HomeZones: z < siblings, Seq: seq, Slots: 4}
				raw, err := wire.Encode(d)
				if err == nil {
					err = b.bus.Publish(wire.SubjectDigest, raw)
				}
				if err != nil {
					t.Fatal(err)
				}
			}
			ch := request[wire.CatalogChanges](b, wire.SubjectCatalog, pull("z9", since))
			since = ch.Rev
			others := func(s api.Share) bool { return s.Class != api.SiblingsClass }
			return len(slices.DeleteFunc(ch.Shares, others)) == 2*(siblings-1)
		})
	}
}
