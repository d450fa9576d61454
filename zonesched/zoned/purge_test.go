package zoned

import (
	"errors"
	"log/slog"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/zonesched/activity"
)

// purgeBed has a coordinator with a real catalog, in which tenant t has the function f.
type purgeBed struct {
	*bed
	offline atomic.Bool // the coordinator does not reply

	mu      sync.Mutex
	catalog *catalog.Catalog
	index   uint64
}

func newPurgeBed(t *testing.T) *purgeBed {
	b := &purgeBed{bed: newBed(t), catalog: catalog.New()}
	b.quiet()
	b.commit(catalog.Command{Kind: catalog.PutZone, Zone: &catalog.Zone{Name: "z"}})
	b.create()
	conn := messaging.NewConn(b.ctx, b.bus, slog.New(slog.DiscardHandler))
	_, err := conn.Subscribe(
		messaging.OnRequest(conn, wire.SubjectControl, func(c *wire.Control, replyTo string) {
			cmd, err := catalog.DecodeCommand(c.Command)
			b.must(err)
			b.send(b.bus, replyTo, &wire.Reply{Revision: b.commit(cmd)})
		}),
		messaging.OnRequest(conn, wire.SubjectCatalog, func(p *wire.CatalogPull, replyTo string) {
			if !b.offline.Load() {
				b.send(b.bus, replyTo, b.changes(p.Since))
			}
		}))
	b.must(err)
	return b
}

// commit applies a command, and then the steps of the coordinators' leader.
func (b *purgeBed) commit(cmd catalog.Command) (revision uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for steps := []catalog.Command{cmd}; len(steps) > 0; steps = b.catalog.PurgeSteps(time.Now().UnixMilli(), 1) {
		b.index++
		if err := b.catalog.Apply(b.index, steps[0]).Err(); err != nil {
			b.t.Error(err)
			break
		}
	}
	return b.catalog.Revision()
}

func (b *purgeBed) changes(since uint64) *wire.CatalogChanges {
	b.mu.Lock()
	defer b.mu.Unlock()
	entries, rev, _ := b.catalog.Changes(since, math.MaxInt)
	ch := &wire.CatalogChanges{Rev: rev, Latest: b.catalog.Revision()}
	for _, e := range entries {
		switch {
		case e.Resource != nil:
			ch.Resources = append(ch.Resources, *e.Resource)
		case e.Function != nil && e.Deleted:
			ch.Deleted = append(ch.Deleted, e.Key)
		case e.Function != nil:
			ch.Functions = append(ch.Functions, *e.Function.Current())
		}
	}
	return ch
}

func (b *purgeBed) account() api.Resource {
	if all := b.changes(0).Resources; len(all) > 0 {
		return all[0]
	}
	return api.Resource{Kind: api.KindAccount, Tenant: "t", Name: "t"}
}

func (b *purgeBed) set(state api.TenantState) {
	r := b.account()
	r.Account = &api.Account{State: state, SinceMs: time.Now().UnixMilli()}
	b.commit(catalog.Command{Kind: catalog.SetAccess, Resource: &r})
}

func (b *purgeBed) create() {
	f := b.fn
	f.Version = 0
	b.set(api.TenantActive)
	b.commit(catalog.Command{Kind: catalog.PutTenant, Tenant: "t"})
	b.commit(catalog.Command{Kind: catalog.PutFunction, Function: &f})
}

// after checks the tenant's state and the objects of all tenants, when some time has passed.
func (b *purgeBed) after(d time.Duration, state api.TenantState, keys ...string) {
	b.t.Helper()
	tasks.Sleep(b.ctx, d)
	var found []string
	b.must(b.store.Each(b.ctx, "t/", func(o objectstore.Info) { found = append(found, o.Key) }))
	if slices.Sort(found); b.account().Account.State != state || !slices.Equal(found, keys) {
		b.t.Fatalf("account %+v, objects %q; want %s, %q", b.account().Account, found, state, keys)
	}
}

func (b *purgeBed) put(key, content string) {
	_, err := b.store.Put(b.ctx, key, strings.NewReader(content))
	b.must(err)
}

func slowPulls(c *Config, _ *Deps) { c.CatalogInterval = time.Second }

func TestDeletionOutlivesALeaderAndLeavesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newPurgeBed(t)
		b.put(objectstore.ZoneSchedulesKey("z"), `{"schedules": {"t/nightly": {"through_ms": 1}}}`)
		first, second := b.scheduler("a", slowPulls), b.scheduler("b", slowPulls)
		w := b.worker("n1", 2, first, second)
		var exited atomic.Bool
		w.on(wire.SubjectNode("z", "n1", "purge"), func(m *messaging.Msg) {
			r := &wire.Reply{}
			if !exited.Load() {
				r.Code = api.CodeUnavailable
			}
			b.send(w.bus, m.Reply, r)
		})
		keyed := func(payload string) *api.Invocation {
			return invocation(payload, func(i *api.Invocation) { i.IdemKey = "k" })
		}
		first.Sessions.Invoke(b.ctx, keyed("old"))
		first.Admin.Activity.Record(&wire.CallSummary{Tenant: "t", Function: "f", Status: wire.CallFailed})
		w.holdAll()
		running := b.ask(b.ctx, first, invocation("running"))
		for _, key := range []string{"t/t/o/x", "t/t/a/1", "t/t/d/2/f", "t/t2/o/x"} {
			b.put(key, "text")
		}
		tasks.Sleep(b.ctx, 2*time.Second)

		b.set(api.TenantDeleting)
		if a := b.answer(running); a.Code != api.CodeCanceled {
			t.Errorf("the running call: %+v", a)
		}
		b.after(10*time.Second, api.TenantDeleting, "t/t2/o/x") // it waits for the node
		if _, err := first.Admin.Explain(b.ctx, "z", "old"); !errors.Is(err, api.ErrNotFound) {
			t.Errorf("explain: %v", err)
		}
		first.stop()
		first.wait()
		b.put("t/t/o/late", "text")
		exited.Store(true)
		b.after(15*time.Second, api.TenantDeleted, "t/t2/o/x")
		if _, err := b.store.Stat(b.ctx, objectstore.ZoneSchedulesKey("z")); !errors.Is(err, api.ErrNotFound) {
			t.Errorf("the state of schedules: %v", err)
		}

		b.create()
		b.put("t/t/o/x", "new")
		b.after(5*time.Second, api.TenantActive, "t/t/o/x", "t/t2/o/x")
		if tallies := second.Admin.Activity.Tallies(activity.Scope{Minutes: 60}); len(tallies.Functions) > 0 {
			t.Errorf("the history has %+v", tallies.Functions)
		}
		w.holdNone()
		if a := second.Sessions.Invoke(b.ctx, keyed("new")); string(a.Result) != "did new" {
			t.Errorf("the same idempotency key: %+v", a)
		}
	})
}

// A leader whose copy of the catalog is old must not delete what a new tenant of the same name has stored.
func TestOldCatalogDeletesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newPurgeBed(t)
		first, second := b.scheduler("a", slowPulls), b.scheduler("b", slowPulls)
		b.set(api.TenantDeleting)
		b.after(10*time.Second, api.TenantDeleted)
		b.offline.Store(true)
		b.create()
		b.put("t/t/o/x", "new")
		first.stop()
		if b.after(30*time.Second, api.TenantActive, "t/t/o/x"); !second.leads() {
			t.Fatal("the standby does not lead")
		}
		b.offline.Store(false)
		b.after(30*time.Second, api.TenantActive, "t/t/o/x")
	})
}
