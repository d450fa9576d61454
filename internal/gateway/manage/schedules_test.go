package manage

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/zonesched/admin/admintest"
)

// scheduleMap is a ScheduleStore.
type scheduleMap map[string]api.Resource

func (m scheduleMap) Resource(kind api.ResourceKind, tenant, name string) (api.Resource, bool) {
	r, ok := m[api.ResourceKey(kind, tenant, name)]
	return r, ok
}

func (m scheduleMap) Resources(_ api.ResourceKind, tenant string) []api.Resource {
	return slices.DeleteFunc(slices.Collect(maps.Values(m)), func(r api.Resource) bool { return r.Tenant != tenant })
}

func (m scheduleMap) SetResource(_ context.Context, r api.Resource, _ string) error {
	m[r.Key()] = r
	return nil
}

func (scheduleMap) SetPaused(context.Context, string, string, bool, string) error {
	return api.ErrNotFound
}

func newScheduleFixture(t *testing.T) (*fixture, scheduleMap) {
	d, store := newFixture(t, "off"), scheduleMap{}
	d.deps.Schedules, d.admin = store, admintest.New("test", func(to, kind, _ string) (string, error) {
		switch to {
		case "coordinator":
			return `{"zones": [{"name": "far"}]}`, nil
		case "far":
			return "", fmt.Errorf("%w: no link", api.ErrUnavailable)
		}
		return `{}`, nil
	})
	d.rewire(t)
	return d, store
}

func TestSinceChangesOnlyWithTheTicksOrTheZone(t *testing.T) {
	t.Parallel()
	d, store := newScheduleFixture(t)
	for body, restarts := range map[string]bool{
		`"cron": "@daily"`: false, `"cron": "@daily", "payload": "x", "overlap": true, "since_ms": 5`: false,
		`"cron": "@hourly"`: true, `"cron": "@daily", "time_zone": "Asia/Tokyo"`: true,
		`"cron": "@daily", "zone": "far"`: true,
	} {
		const key = "schedule/default/s"
		store[key] = api.Resource{Schedule: &api.Schedule{Cron: "@daily", Function: "f", Zone: "test", SinceMs: 1}}
		d.want(d.do("PUT", "/v1/schedules/s", "", `{"function": "f", `+body+`}`), 200, `"next":["`)
		if since := store[key].Schedule.SinceMs; (since != 1) != restarts {
			t.Errorf("%s: since_ms is %d", body, since)
		}
	}
}

func TestSchedulesAreListedWithoutTheirZoneAndLimited(t *testing.T) {
	t.Parallel()
	d, store := newScheduleFixture(t)
	const body = `{"function": "f", "cron": "@daily", "zone": "far"}`
	d.want(d.do("PUT", "/v1/schedules/s", "", body), 200, `"warnings"`)
	d.want(d.do("GET", "/v1/schedules", "", ""), 200, `"state_error":"unavailable: no link"`)
	d.want(d.do("GET", "/v1/schedules/s", "", "", "X-Tenant: acme"), 404, "no schedule")
	for i := range MaxSchedules - 1 {
		store[fmt.Sprint(i)] = api.Resource{Tenant: "default"}
	}
	d.want(d.do("PUT", "/v1/schedules/more", "", body), 429, "1000 schedules")
	d.want(d.do("PUT", "/v1/schedules/s", "", body), 200, "")
	d.want(d.do("PUT", "/v1/schedules/more", "", body, "X-Tenant: acme"), 200, "")
}

func TestDeploymentsAndSchedulesStayWithinTheLimits(t *testing.T) {
	t.Parallel()
	d, store := newScheduleFixture(t)
	d.setAccount("default", api.TenantActive, api.TenantLimits{MemoryMB: 256, Zones: []string{"far", "farther"}})
	schedule := func(more string, status int, want string) {
		t.Helper()
		d.want(d.do("PUT", "/v1/schedules/s", "", `{"function": "f", "cron": "@daily"`+more+`}`), status, want)
	}
	schedule(`, "zone": "test"`, 403, "is limited to the zones far, farther")
	if schedule(``, 200, ""); store["schedule/default/s"].Schedule.Zone != "far" {
		t.Errorf("%+v", store["schedule/default/s"].Schedule)
	}

	digest := d.put(string(packed(t, nil)))
	deploy := func(more string, status int, want string) {
		t.Helper()
		body := fmt.Sprintf(`{"runtime":"process","artifact":%q%s}`, digest, more)
		d.want(d.do(http.MethodPut, "/v1/functions/g", "", body), status, want)
	}
	d.setAccount("default", api.TenantActive, api.TenantLimits{MemoryMB: 256, Zones: []string{"far"}})
	d.spread(map[string]string{"test": `[{"mem_mb":1000}]`, "far": `[{"mem_mb":200}]`})
	deploy(`,"memory_mb":257`, 403, "is limited to 256 MB per function")
	deploy(`,"sites":["test"]`, 403, "can run in no zone: it is pinned to test")
	deploy(`,"memory_mb":256`, 400, "the largest node in zone far has 200 MB")
	deploy(`,"sites":["test","far"]`, 200, "")
	if !slices.Equal(d.z.Deployed["default/g"].Sites, []string{"test", "far"}) {
		t.Errorf("the limit has changed the version: %v", d.z.Deployed["default/g"].Sites)
	}
}
