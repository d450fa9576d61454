package catalog

import (
	"bytes"
	"reflect"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

// restored returns the catalog after a round trip through a snapshot.
func (s *script) restored(t *testing.T) *Catalog {
	t.Helper()
	var b bytes.Buffer
	if _, err := s.c.Snapshot().WriteTo(&b); err != nil {
		t.Fatal(err)
	}
	c, err := Restore(&b)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestControlsOutliveVersionsButNotTheFunction(t *testing.T) {
	s := newScript(t)
	put := Command{Kind: PutFunction, Function: function("acme", "f")}
	limit := Command{Kind: SetMaxRunning, Tenant: "acme", Name: "f", Controls: &api.Controls{MaxRunning: new(0)}}
	policy := api.AsyncPolicy{Retries: 2, OnFailure: "alert:live"}
	s.refused(api.CodeNotFound, limit)
	s.ok(put)
	s.ok(limit)
	s.ok(Command{Kind: SetAsync, Tenant: "acme", Name: "f", Controls: &api.Controls{Async: policy}})
	s.refused(api.CodeInvalid, Command{
		Kind: SetAsync, Tenant: "acme", Name: "f", Controls: &api.Controls{Async: api.AsyncPolicy{OnSuccess: "other/f"}},
	})
	s.ok(put)
	c := s.restored(t)
	if got := c.Function("acme", "f").Releases().Controls; got.MaxRunning == nil || *got.MaxRunning != 0 ||
		got.Async != policy {
		t.Errorf("controls %+v", got)
	}
	s.ok(Command{Kind: DeleteFunction, Tenant: "acme", Name: "f"})
	s.ok(put)
	if got := s.c.Function("acme", "f").Controls; got != (api.Controls{}) {
		t.Errorf("a new function has the controls %+v", got)
	}
}

func TestResourcesReachZonesAndCountForTheirTenant(t *testing.T) {
	s := newScript(t)
	gone := api.Resource{Kind: api.KindSchedule, Tenant: "acme", Name: "nightly"}
	r := gone
	r.Schedule = &api.Schedule{Cron: "0 3 * * *", Function: "f", Zone: "core"}
	set, remove := Command{Kind: SetResource, Resource: &r}, Command{Kind: SetResource, Resource: &gone}
	s.refused(api.CodeNotFound, remove)
	_, growth := s.c.Growth(&set)
	rev := s.ok(set).Rev
	if again := s.ok(set).Rev; again != rev {
		t.Errorf("setting the same value moved the revision from %d to %d", rev, again)
	}
	c := s.restored(t)
	r.Rev = rev
	if entries, _, _ := c.Changes(rev-1, 10); len(entries) != 1 || !reflect.DeepEqual(*entries[0].Resource, r) {
		t.Errorf("changes %+v", entries)
	}
	if got := c.Usage("acme"); got != growth || got.Names != 1 || got.Bytes == 0 {
		t.Errorf("usage %+v after a growth of %+v", got, growth)
	}
	s.ok(remove)
	c = s.restored(t)
	if entries, _, _ := c.Changes(rev,
		10); len(entries) != 1 || !entries[0].Resource.Deleted() || c.Usage("").Bytes != 0 {
		t.Errorf("after the deletion: changes %+v, usage %+v", entries, c.Usage(""))
	}
}

func TestOnlyResumeEndsAPause(t *testing.T) {
	s := newScript(t)
	set := func(payload string) Command {
		return Command{Kind: SetResource, Resource: &api.Resource{Kind: api.KindSchedule, Tenant: "acme", Name: "s",
			Schedule: &api.Schedule{Cron: "@daily", Function: "f", Zone: "core", Payload: payload, SinceMs: 1}}}
	}
	want := func(paused bool, sinceMs int64) {
		t.Helper()
		e := s.restored(t).get(ResourceEntry, "schedule/acme/s")
		if got := e.Resource.Schedule; got.Paused != paused || got.SinceMs != sinceMs {
			t.Errorf("schedule %+v", got)
		}
	}
	pause := Command{Kind: PauseSchedule, Tenant: "acme", Name: "s"}
	resume := Command{Kind: ResumeSchedule, Tenant: "acme", Name: "s", Target: 7}
	s.refused(api.CodeNotFound, pause)
	s.ok(set("a"))
	s.ok(resume)
	want(false, 1)
	s.ok(pause)
	s.ok(set("b"))
	want(true, 1)
	s.ok(resume)
	want(false, 7)

}
