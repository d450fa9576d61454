package ticker

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/objectstore/memstore"
)

// zone is a catalog, a store, and a queue whose calls complete at once.
type zone struct {
	store *memstore.Store

	mu        sync.Mutex
	schedules []api.Resource
	calls     map[string]bool
}

func (z *zone) InvokeAsync(_ context.Context, inv *api.Invocation) error {
	z.locked(func() { z.calls[inv.ID] = true })
	return nil
}

func (z *zone) Result(_ context.Context, _, id string) (a *wire.Response, _ bool, err error) {
	err = api.ErrNotFound
	z.locked(func() {
		if z.calls[id] {
			a, err = &wire.Response{ID: id}, nil
		}
	})
	return a, false, err
}

func (z *zone) locked(f func()) {
	z.mu.Lock()
	defer z.mu.Unlock()
	f()
}

// lead runs a Ticker until stop is called.
func (z *zone) lead(t *testing.T, changed chan struct{}) (_ *Ticker, stop func()) {
	ticker := New("z", Deps{
		Log: slog.New(slog.DiscardHandler), Queue: z, Objects: z.store, Changed: changed,
		Expect:    func(*api.Invocation) {},
		Schedules: func() (all []api.Resource) { z.locked(func() { all = z.schedules }); return all },
	})
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { ticker.Run(ctx) })
	return ticker, func() { cancel(); running.Wait() }
}

func TestLeadersShareTicksAndRemoveTheirObject(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		z := &zone{store: memstore.New(1 << 20), calls: map[string]bool{}}
		for name, s := range map[string]api.Schedule{
			"here": {Zone: "z", Cron: "@every 1s"}, "elsewhere": {Zone: "y", Cron: "@every 1s"},
			"newer": {Zone: "z", Cron: "@sunrise"},
		} {
			s.Function, s.SinceMs = "f", time.Now().UnixMilli()
			z.schedules = append(z.schedules, api.Resource{Tenant: "t", Name: name, Schedule: &s})
		}
		_, stopFirst := z.lead(t, nil)
		tasks.Sleep(t.Context(), 2500*time.Millisecond)
		_, stopSecond := z.lead(t, nil)
		tasks.Sleep(t.Context(), 3*time.Second)
		stopFirst()
		stopSecond()
		if len(z.calls) != 5 {
			t.Errorf("two leaders at once queued %d calls, want 5", len(z.calls))
		}

		clear(z.calls) // only the stored state remains
		tasks.Sleep(t.Context(), 2*time.Second)
		changed := make(chan struct{})
		third, stop := z.lead(t, changed)
		defer stop()
		tasks.Sleep(t.Context(), 300*time.Millisecond)
		all, err := third.Statuses("t")
		if n, ticks := third.Stats(); err != nil || n != 2 || ticks["queued"] != 2 || all["newer"].Problem == "" {
			t.Errorf("%d schedules, ticks %v, statuses %+v: %v", n, ticks, all, err)
		}

		z.locked(func() { z.schedules = nil })
		changed <- struct{}{}
		tasks.Sleep(t.Context(), 3*time.Second)
		if _, err := z.store.Stat(t.Context(), objectstore.ZoneSchedulesKey("z")); !errors.Is(err, api.ErrNotFound) {
			t.Errorf("the object remains without schedules: %v", err)
		}
	})
}

func TestUnsavedTickOutlivesAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		z := &zone{store: memstore.New(0), calls: map[string]bool{}} // no write succeeds
		z.schedules = []api.Resource{{Tenant: "t", Name: "s", Schedule: &api.Schedule{
			Zone: "z", Cron: "@daily", Function: "f", SinceMs: time.Now().Add(-time.Second).UnixMilli(),
		}}}
		changed := make(chan struct{})
		ticker, stop := z.lead(t, changed)
		defer stop()
		synctest.Wait()
		schedules := ticker.deps.Schedules
		ticker.deps.Schedules = func() []api.Resource { // stalls the loop once, while the tick's record expires
			ticker.deps.Schedules = schedules
			tasks.Sleep(t.Context(), 2*time.Hour)
			z.locked(func() { clear(z.calls) })
			return schedules()
		}
		changed <- struct{}{}
		tasks.Sleep(t.Context(), 3*time.Hour)
		if _, ticks := ticker.Stats(); ticks["queued"] != 1 {
			t.Errorf("ticks: %v", ticks)
		}
	})
}

func TestOneTenantsChangeLeavesTheOthersSchedules(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		of := func(tenant, name string) api.Resource {
			return api.Resource{Tenant: tenant, Name: name, Schedule: &api.Schedule{Zone: "z", Cron: "@daily"}}
		}
		z := &zone{store: memstore.New(1 << 20), calls: map[string]bool{}}
		z.schedules = []api.Resource{of("t", "old"), of("u", "s"), of("v", "s")}
		changed := make(chan struct{})
		ticker, stop := z.lead(t, changed)
		defer stop()
		synctest.Wait()
		ticker.deps.Schedules = nil // it must not read all of them again
		ticker.deps.Changes = func() ([]string, []api.Resource) {
			return []string{"t", "v"}, []api.Resource{of("t", "new")}
		}
		changed <- struct{}{}
		synctest.Wait()
		own, _ := ticker.Statuses("t")
		other, _ := ticker.Statuses("u")
		_, hasNew := own["new"]
		if n, _ := ticker.Stats(); n != 2 || !hasNew || len(other) != 1 {
			t.Errorf("%d schedules: %v and %v", n, own, other)
		}
	})
}
