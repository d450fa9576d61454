package catalog

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/rubato-faas/rubato/api"
)

func setSource(change func(*api.EventSource)) Command {
	s := &api.EventSource{Broker: "plant", Topics: []string{"a/+"}, Function: "f", Zone: "core", ID: "aaaaaaaa"}
	change(s)
	return Command{Kind: SetResource, Resource: &api.Resource{Kind: api.KindSource, Tenant: "acme", Name: "s", Source: s}}
}

func TestAReplacedSourceKeepsItsIDAndItsPause(t *testing.T) {
	s := newScript(t)
	want := func(id, function string, paused bool) {
		t.Helper()
		e := s.restored(t).get(ResourceEntry, "source/acme/s")
		if got := e.Resource.Source; got.ID != id || got.Function != function || got.Paused != paused {
			t.Errorf("source %+v, want ID %s, function %s, paused %v", got, id, function, paused)
		}
	}
	pause := Command{Kind: PauseSource, Tenant: "acme", Name: "s"}
	resume := Command{Kind: ResumeSource, Tenant: "acme", Name: "s"}
	remove := Command{Kind: SetResource, Resource: &api.Resource{Kind: api.KindSource, Tenant: "acme", Name: "s"}}
	first := setSource(func(*api.EventSource) {})
	second := setSource(func(s *api.EventSource) { s.ID = "bbbbbbbb" })
	s.refused(api.CodeNotFound, pause)
	if rev, again := s.ok(first).Rev, s.ok(second).Rev; again != rev {
		t.Errorf("adding the same source with another ID moved the revision from %d to %d", rev, again)
	}
	s.ok(pause)
	s.ok(setSource(func(s *api.EventSource) { s.ID, s.Function = "cccccccc", "g" }))
	want("aaaaaaaa", "g", true)
	s.refused(api.CodeInvalid, setSource(func(s *api.EventSource) { s.Broker = "other" }))
	s.refused(api.CodeInvalid, setSource(func(s *api.EventSource) { s.Zone = api.AllZones }))
	s.ok(resume)
	want("aaaaaaaa", "g", false)
	if s.c.Usage("acme").Bytes == 0 {
		t.Error("the source does not count for its tenant")
	}
	s.ok(remove)
	if got := s.restored(t); got.Usage("").Bytes != 0 {
		t.Errorf("after the deletion: usage %+v", got.Usage(""))
	}
	s.ok(second)
	want("bbbbbbbb", "f", false)

}

func TestChangesOfSourcesAreAudited(t *testing.T) {
	s := newScript(t)
	s.stamped("op", setSource(func(s *api.EventSource) { s.Secret = "LOGIN" }))
	s.stamped("op", Command{Kind: PauseSource, Tenant: "acme", Name: "s"})
	s.stamped("op", Command{Kind: ResumeSource, Tenant: "acme", Name: "s"})
	s.stamped("op", Command{Kind: SetResource, Resource: &api.Resource{Kind: api.KindSource, Tenant: "acme", Name: "s"}})
	s.stamped("op", setSource(func(s *api.EventSource) { s.Zone = api.AllZones }))
	want := []string{
		"source.set acme/s 0 f from broker plant in zone core with secret LOGIN: a/+", "source.pause acme/s 0",
		"source.resume acme/s 0", "source.delete acme/s 0", "source.set acme/s 0 f from broker plant in all zones: a/+",
	}
	got := audited(t, s.c, AuditRequest{Limit: 4})
	if diff := cmp.Diff(want, auditLines(got)); diff != "" {
		t.Error(diff)
	}
}
