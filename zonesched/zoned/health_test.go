package zoned

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator"
	"github.com/rubato-faas/rubato/internal/membership/memreg"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/messaging"
)

// listedStore counts one leader's listings.
type listedStore struct {
	objectstore.Store
	lists  atomic.Int32
	broken atomic.Bool
}

func (s *listedStore) Each(ctx context.Context, prefix string, f func(objectstore.Info)) error {
	if s.broken.Load() {
		return api.ErrUnavailable
	}
	if prefix == "t/" {
		s.lists.Add(1)
	}
	return s.Store.Each(ctx, prefix, f)
}

func TestOneLeaderOfAPlaceCountsDeadLetters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		reply := func(subject string, v any, failure error) {
			text, err := json.Marshal(v)
			b.must(err)
			_, err = b.bus.Subscribe(subject, "", func(m *messaging.Msg) {
				b.send(b.bus, m.Reply, wire.NewQueryReply(&wire.Query{}, text, failure))
			})
			b.must(err)
		}
		zones := []coordinator.ZoneStatus{
			{Name: "joined", Digest: api.Digest{Joined: true}},
			{Name: "region", Digest: api.Digest{Site: "eu", SiteRole: api.SiteRegion}},
			{Name: "unheard", Stale: true},
		}
		for _, z := range zones {
			reply(wire.SubjectLeader(z.Name, "query"), 99, nil)
		}
		reply(wire.SubjectLeader("old", "query"), nil, fmt.Errorf("%w: unknown query", api.ErrInvalid))
		zones = append(zones, coordinator.ZoneStatus{Name: "old"})
		var leaders []*instance
		var stores [3]listedStore
		for i, zone := range []string{"x", "y", "z"} {
			zones = append(zones, coordinator.ZoneStatus{Name: zone})
			stores[i].Store = b.store
			b.reg = memreg.New(1)
			leaders = append(leaders, b.scheduler("a", func(c *Config, d *Deps) {
				c.Zone = zone
				d.Objects = &stores[i]
			}))
		}
		reply(wire.SubjectStatus, map[string]any{"zones": zones}, nil)
		check := func(want string) {
			t.Helper()
			<-time.After(2 * lettersInterval)
			for i := range stores {
				stores[i].lists.Store(0)
			}
			<-time.After(lettersInterval)
			var got []string
			for i, l := range leaders {
				got = append(got, fmt.Sprint(l.health.letters.Load())+strings.Repeat(" lists", int(stores[i].lists.Load())))
			}
			if got := strings.Join(got, ", "); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		}
		key := objectstore.DeadLetterPrefix("t") + "id"
		_, err := b.store.Put(b.ctx, key, strings.NewReader("x"))
		b.must(err)
		check("1 lists, 1, 1")
		stores[0].broken.Store(true)
		b.must(b.store.Delete(b.ctx, key))
		check("1, 0 lists, 0")
		stores[0].broken.Store(false)
		check("0 lists, 0, 0")
		leaders[0].stop()
		check("0, 0 lists, 0")
	})
}
