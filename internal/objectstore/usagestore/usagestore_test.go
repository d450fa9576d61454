package usagestore

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/meter"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/objectstore/memstore"
)

// The clock of a bubble starts with this month.
const january = meter.Month("2000-01")

func pass(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newStore() objectstore.Store { return memstore.New(1 << 30) }

// zone has real keepers, and one node.
type zone struct {
	t       *testing.T
	deps    Deps
	offline atomic.Bool
	keeper  *Keeper
	kill    func()
	node    *meter.Outbox
}

func newZone(t *testing.T, name, site string, store, hub objectstore.Store) *zone {
	z := &zone{t: t, node: meter.NewOutbox("n/1", nil), keeper: &Keeper{}}
	z.deps = Deps{
		Zone: name, Site: site, Objects: store, Log: slog.New(slog.DiscardHandler),
		ObjectsAt: func(context.Context, string) (objectstore.Store, error) {
			if z.offline.Load() {
				return nil, api.ErrCutOff
			}
			return hub, nil
		},
	}
	z.elect()
	return z
}

// elect starts the next leader. The previous one continues unless it was killed.
func (z *zone) elect() {
	term, kill := context.WithCancel(z.t.Context())
	z.keeper, z.kill = NewKeeper(term, api.Epoch{Generation: 1, Revision: z.keeper.epoch.Revision + 1}, z.deps), kill
	go z.keeper.Run()
	synctest.Wait()
}

// run counts an execution of one second with 512 MB.
func (z *zone) run(tenant, function string) {
	var used meter.Tally
	c := meter.Ran(time.Second, 512)
	c.Calls = 1
	used.Add(meter.Name{Tenant: tenant, Function: function}, c)
	z.node.Add(time.Now(), used)
}

func (z *zone) send(r *meter.Report) (meter.Receipt, error) {
	r.Epoch = z.keeper.epoch
	return z.keeper.Receive(z.t.Context(), *r)
}

func (z *zone) flush() {
	z.t.Helper()
	must(z.t, z.node.Deliver(true, z.send))
}

func summary(t *testing.T, store objectstore.Store, month meter.Month, zones ...string) *meter.Summary {
	t.Helper()
	s, err := NewReader(store, func(context.Context) ([]string, error) { return zones, nil }).Summary(t.Context(), month)
	must(t, err)
	return s
}

func report(t *testing.T, store objectstore.Store, month meter.Month, zones ...string) api.UsageReport {
	t.Helper()
	r, err := summary(t, store, month, zones...).Page(meter.Query{Limit: math.MaxInt})
	must(t, err)
	return r
}

func calls(r api.UsageReport) (n int64) {
	for _, row := range r.Rows {
		n += row.Calls
	}
	return n
}

func want(t *testing.T, r api.UsageReport, n int64, gaps ...string) {
	t.Helper()
	if calls(r) != n || !slices.EqualFunc(r.Missing, gaps, func(g api.UsageGap, s string) bool {
		return strings.HasPrefix(g.Message, s)
	}) {
		t.Errorf("%d calls and the gaps %v, want %d and %q", calls(r), r.Missing, n, gaps)
	}
}

// Leaders are killed or linger, messages are lost or repeated, the node restarts, and the month ends.
func TestEachExecutionCountsOnce(t *testing.T) {
	for seed := range uint64(4) {
		synctest.Test(t, func(t *testing.T) {
			pass(time.Until(january.End()) - time.Minute)
			rng, store := rand.New(rand.NewPCG(seed, 0)), newStore()
			z, ran := newZone(t, "z", api.HubName, store, nil), map[meter.Month]int64{}
			unreliable := func(r *meter.Report) (meter.Receipt, error) {
				switch rng.IntN(8) {
				case 0:
					return meter.Receipt{}, errors.New("lost")
				case 1:
					_, _ = z.send(r)
					return meter.Receipt{}, errors.New("reply lost")
				case 2:
					_, _ = z.send(r)
				}
				return z.send(r)
			}
			for i := range 120 {
				z.run("acme", "f")
				ran[meter.MonthOf(time.Now())]++
				_ = z.node.Deliver(false, unreliable)
				switch rng.IntN(20) {
				case 0:
					z.kill()
					z.elect()
				case 1:
					time.AfterFunc(8*time.Second, z.kill)
					z.elect()
				case 2:
					var left []meter.Queue
					file, err := json.Marshal(z.node.Close())
					must(t, errors.Join(err, json.Unmarshal(file, &left)))
					z.node = meter.NewOutbox(fmt.Sprint("n/restart", i), left)
				}
				pass(time.Second)
			}
			z.flush()
			pass(time.Minute)
			for month, n := range ran {
				want(t, report(t, store, month, "z"), n)
			}
			if left := z.node.Close(); len(left) > 0 {
				t.Errorf("seed %d: the node still has %+v", seed, left)
			}
		})
	}
}

func TestLeaderRepairsALostLedger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, key := newStore(), keyAt(january, meter.Place{Zone: "z"}, live)
		z := newZone(t, "z", api.HubName, store, nil)
		z.run("acme", "f")
		z.flush()
		pass(time.Minute)
		_, err := store.Put(t.Context(), key, strings.NewReader("garbage"))
		must(t, err)
		want(t, report(t, store, january), 0, "object "+key+": not a usage ledger")
		pass(meter.SaveInterval)
		want(t, report(t, store, january), 1)
	})
}

func TestOfflineSiteIsNamedAndCatchesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pass(time.Until(january.End()) - 10*time.Minute)
		hub, shop := newStore(), newStore()
		z := newZone(t, "shop", "s", shop, hub)
		z.run("acme", "f")
		z.flush()
		pass(time.Minute)
		want(t, report(t, hub, january, "shop", "new"), 1, "zone new has no record of 2000-01")

		z.offline.Store(true)
		z.run("acme", "f")
		z.flush()
		z.kill()
		pass(7 * 24 * time.Hour)
		z.elect()
		z.run("acme", "f")
		z.flush()
		want(t, report(t, hub, january), 1, "zone shop is included only until 2000-01-31T23:50:")
		want(t, report(t, hub, january.Plus(1)), 0, "zone shop has no record", "the storage of site s has no record")

		z.offline.Store(false)
		pass(time.Minute)
		want(t, report(t, hub, january, "shop"), 2)
		want(t, report(t, hub, january.Plus(1), "shop"), 1)
	})
}

func TestStoredBytesCountOnceForEachSite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hub, shop := newStore(), newStore()
		for _, s := range []objectstore.Store{hub, shop} {
			sizes := map[string]int{objectstore.ObjectKey("acme", "k"): 1000, "t/acme/a/code": 20, "z/a/model": 5}
			for key, size := range sizes {
				_, err := s.Put(t.Context(), key, bytes.NewReader(make([]byte, size)))
				must(t, err)
			}
		}
		newZone(t, "a", api.HubName, hub, nil)
		newZone(t, "b", api.HubName, hub, nil)
		newZone(t, "shop", "s", shop, hub)
		pass(time.Minute)
		must(t, hub.Delete(t.Context(), objectstore.ObjectKey("acme", "k")))
		pass(meter.SampleInterval)
		rows := []api.UsageRow{
			{Tenant: "acme", Site: "hub", StoredBytes: 520, PeakStoredBytes: 1020},
			{Tenant: "acme", Site: "s", StoredBytes: 1000, PeakStoredBytes: 1000},
		}
		if r := report(t, hub, january); !slices.Equal(r.Rows, rows) || len(r.Missing) > 0 {
			t.Errorf("%+v, want the rows %+v", r, rows)
		}
	})
}

func TestOldMonthsAreDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newStore()
		for later := range meter.RetentionMonths + 2 {
			pass(time.Until(january.Plus(later).Start()))
			newZone(t, "z", api.HubName, store, nil).kill()
			kept, err := objectstore.List(t.Context(), store, monthPrefix(january), 10)
			if must(t, err); (len(kept) > 0) != (later <= meter.RetentionMonths) {
				t.Errorf("%d months later: %v", later, kept)
			}
		}
	})
}

func TestRestoreNeverCountsTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first, second, backup := newStore(), newStore(), map[string][]byte{}
		restore := func(to objectstore.Store) {
			for key, content := range backup {
				_, err := to.Put(t.Context(), key, bytes.NewReader(content))
				must(t, err)
			}
		}
		z := newZone(t, "z", api.HubName, first, nil)
		z.run("acme", "f")
		must(t, z.node.Deliver(false, z.send))
		pass(meter.SaveInterval) // the node does not learn that it is stored
		must(t, All(t.Context(), []objectstore.Store{first, first}, func(l *meter.Ledger) (err error) {
			backup[RestoredKey(l)], err = Encode(l)
			return err
		}))
		restore(first)
		want(t, report(t, first, january), 1)

		z.kill()
		z.deps.Objects = second
		z.elect()
		z.run("acme", "f")
		z.flush()
		want(t, report(t, second, january), 1)
		restore(second)
		restore(second)
		want(t, report(t, second, january), 2, "zone z has lost its record from 2000-01-01T00:00:02Z until")
	})
}

func TestManyTenantsFitMessagesAndPages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const tenants = 3000
		store := newStore()
		z := newZone(t, "z", api.HubName, store, nil)
		for i := range tenants {
			z.run(fmt.Sprint("t", i), "f")
			if i < 600 {
				z.run(fmt.Sprint("t", i), meter.ModelPrefix+"a/"+strings.Repeat("<", api.MaxModelName-2))
			}
		}
		must(t, z.node.Deliver(true, func(r *meter.Report) (meter.Receipt, error) {
			arg, err := json.Marshal(r)
			must(t, err)
			_, err = wire.Encode(&wire.Query{Arg: string(arg)})
			must(t, err)
			return z.send(r)
		}))
		s, n := summary(t, store, january), int64(0)
		for q, more := (meter.Query{Limit: 7}), true; more; {
			page, err := s.Page(q)
			must(t, err)
			n, q.After, more = n+calls(page), page.Next, page.Next != ""
		}
		if n != tenants+600 {
			t.Errorf("the pages have %d calls", n)
		}
		page, err := s.Page(meter.Query{Tenant: "t1", ByTenant: true, Limit: 7})
		if total := (api.UsageRow{Tenant: "t1", Calls: 2, RunSeconds: 2, GBSeconds: 1}); err != nil ||
			!slices.Equal(page.Rows, []api.UsageRow{total}) {
			t.Errorf("%+v, %v; want %+v", page.Rows, err, total)
		}
	})
}

func TestBadReportsAreRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		z := newZone(t, "z", api.HubName, newStore(), nil)
		for _, r := range []meter.Report{
			{Month: january}, {Epoch: z.keeper.epoch, Month: "../x"}, {Epoch: z.keeper.epoch, Month: "2000-02"},
			{Epoch: z.keeper.epoch, Month: "1970-01"},
			{Epoch: z.keeper.epoch, Month: january, Source: strings.Repeat("x", 200)},
		} {
			if _, err := z.keeper.Receive(t.Context(), r); err == nil {
				t.Errorf("accepted %+v", r)
			}
		}
	})
}

func TestFullTallyKeepsTheTenant(t *testing.T) {
	var all meter.Tally
	for i := range meter.MaxRows + 5 {
		all.Add(meter.Name{Tenant: "acme", Function: fmt.Sprint(i)}, meter.Counts{Calls: 1})
	}
	all.Add(meter.Name{Tenant: "late", Function: "f"}, meter.Counts{Calls: 1})
	if all.Len() != meter.MaxRows+2 {
		t.Errorf("%d rows, want one beyond the limit for each tenant", all.Len())
	}
}

func TestWrongYearDeletesNoBill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newStore()
		newZone(t, "z", api.HubName, store, nil).kill()
		pass(time.Until(january.Plus(48).Start()))
		newZone(t, "z", api.HubName, store, nil).kill()
		if kept, _ := objectstore.List(t.Context(), store, monthPrefix(january), 10); len(kept) == 0 {
			t.Error("one jump has deleted the bill")
		}
	})
}

func TestWinterCanBeBilledOnceTheShopIsBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hub := newStore()
		z := newZone(t, "z", "shop", newStore(), hub)
		z.run("acme", "f")
		z.flush()
		z.kill()
		pass(time.Until(january.Plus(4).Start()))
		z.deps.Clock = func() (time.Time, bool) { return time.Now(), true }
		z.elect()
		var used meter.Tally
		used.Add(meter.Name{Tenant: "acme", Function: "f"}, meter.Counts{Calls: 2})
		z.node.Add(time.Unix(20, 0), used) // before the node has the time
		z.run("acme", "f")
		z.flush()
		pass(time.Minute)
		for later, calls := range []int64{1, 0, 0, 0, 3} {
			want(t, report(t, hub, january.Plus(later), "z"), calls)
		}
	})
}
